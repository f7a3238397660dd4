package engine

import (
	"errors"
	"fmt"
	"strconv"
	"time"
)

// Copy is the environment of a container of the services image that runs [Backup],
// [Restore] or [Forget]: as any user, with a read-only root and a tmpfs on /tmp. They
// read and write a restic repository that nobody else uses meanwhile, and end with 0
// only if all of it went well, see [CopyError].
type Copy struct {
	// Offering is the name of one with Copies.
	Offering string
	// Credentials are those of the administrator to make a copy, see Server.Admin, and
	// those of a binding to restore one: what the copy defines acts in that user's name.
	Credentials Credentials
	CA          string // PEM text, verifies the server
	// Repository is for this instance alone: a directory, or whatever else restic takes,
	// with the variables of Store. It is encrypted with Password.
	Repository, Password string
	Store                []string
	// From is the instance that the copy was made of.
	From Instance
	// At names the copy that is made or restored.
	At time.Time
	// Keep is how many copies stay; 14 if it is 0.
	Keep int
}

// Programs of a Copy. Forget deletes all copies. Download writes one to standard output, and may run beside the others.
const (
	Backup   = "/usr/lib/stackato/services/backup"
	Restore  = "/usr/lib/stackato/services/restore"
	Forget   = "/usr/lib/stackato/services/forget"
	Download = "/usr/lib/stackato/services/download"
)

// UserOfCopies runs them.
const UserOfCopies = 2100

// Env returns the environment as NAME=value. It holds secrets.
func (c Copy) Env() []string {
	env := []string{
		"SERVICE_ENGINE=" + c.Offering, "SERVICE_HOST=" + c.Credentials.Host, "SERVICE_PORT=" + strconv.Itoa(c.Credentials.Port),
		"SERVICE_USER=" + c.Credentials.User, "SERVICE_PASSWORD=" + c.Credentials.Password, "SERVICE_NAME=" + c.Credentials.Name,
		"SERVICE_FROM=" + c.From.Name(), "SERVICE_CA=" + c.CA, "SERVICE_COPY=" + c.At.UTC().Format("20060102T150405.000Z"),
		"RESTIC_REPOSITORY=" + c.Repository, "RESTIC_PASSWORD=" + c.Password,
	}
	if c.Keep > 0 {
		env = append(env, "SERVICE_COPIES="+strconv.Itoa(c.Keep))
	}
	return append(env, c.Store...)
}

// ErrUnreadable says that a server did not give the data that were to be copied.
var ErrUnreadable = errors.New("the data could not be read from the server")

// CopyError says what the status means that a program of a Copy has ended with.
func CopyError(status int) error {
	switch status {
	case 0:
		return nil
	case 10:
		return errors.New("the place for backups cannot be used")
	case 11:
		return ErrUnreadable
	case 12:
		return errors.New("the copy could not be stored: is the place for backups full?")
	case 13:
		return errors.New("the copy could not be read back: it is damaged or gone")
	case 14:
		return errors.New("the server did not take the data")
	case 137:
		return errors.New("it was killed, perhaps because it ran out of memory")
	}
	return fmt.Errorf("it ended with status %d", status)
}

// Admin returns the credentials with which an instance is copied.
func (s Server) Admin(i Instance) Credentials {
	return Credentials{Host: s.Host, Port: s.Port, Name: i.Name(), User: "stackato", Password: s.AdminPassword}
}
