// Package postgresql offers PostgreSQL: a database for each instance in a server
// that they share, with a role that owns all that is in it and a user, member of
// that role, for each binding.
package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stackato/stackato/services/engine"
)

// Engine manages PostgreSQL servers.
type Engine struct{}

var _ engine.Engine = Engine{}

// Describe says what is offered.
func (Engine) Describe() engine.Offering {
	plan := func(name string, size, connections int) engine.Plan {
		return engine.Plan{
			ID: "stackato-postgresql-" + name, Name: name,
			Description: fmt.Sprintf("a database of %d MB with %d connections, in a shared server", size, connections),
			Limits:      engine.Limits{SizeMB: size, Connections: connections},
		}
	}
	replicated := plan("replicated", 1024, 20)
	replicated.Replicas = 3
	replicated.Description = "a database of 1024 MB with 20 connections, on three nodes: it outlives the loss of one"
	return engine.Offering{
		ID: "stackato-postgresql", Name: "postgresql", Role: "postgresql", Tags: []string{"postgresql", "postgres", "relational"},
		Description: "PostgreSQL 15: relational database", UID: 2101,
		Copies: true, Shared: true, Server: engine.Limits{MemoryMB: 512, Connections: 200},
		Plans: []engine.Plan{plan("free", 1024, 20), plan("large", 10240, 60), replicated},
	}
}

// connect logs in to a database as the administrator, who may write to one that is full, too.
func connect(ctx context.Context, s engine.Server, database string) (*pgconn.PgConn, error) {
	c, err := pgconn.ParseConfig("sslmode=disable") // TLS is set below
	if err != nil {
		return nil, err
	}
	c.Host, c.Port, c.Database, c.User, c.Password = s.Host, uint16(s.Port), database, "stackato", s.AdminPassword
	c.TLSConfig, c.Fallbacks = s.Config(), nil
	c.RuntimeParams = map[string]string{"application_name": "stackato", "default_transaction_read_only": "off"}
	return pgconn.ConnectConfig(ctx, c)
}

// run sends statements to a database in turn. What exists already, or does not
// exist any more, is as it should be. What stands in quotes in them is made of letters and
// digits: names that the engine gives, and passwords.
func run(ctx context.Context, s engine.Server, database string, statements ...string) (err error) {
	c, err := connect(ctx, s, database)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close(context.WithoutCancel(ctx))) }()
	for _, st := range statements {
		if err := execute(ctx, c, st); err != nil && !isCode(err, duplicateObject, duplicateDatabase) {
			return fmt.Errorf("postgresql: %w", err)
		}
	}
	return nil
}

// execute runs a statement, and repeats it after a conflict: of two sessions that change the same role or database,
// PostgreSQL fails one. A lock of ours would let a tenant's open transaction hold up all other instances.
func execute(ctx context.Context, c *pgconn.PgConn, statement string) error {
	for try := 1; ; try++ {
		_, err := c.Exec(ctx, statement).ReadAll()
		if try == 10 || !isCode(err, internalError, uniqueViolation) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(rand.N(time.Duration(try) * 50 * time.Millisecond)):
		}
	}
}

// Codes of errors.
const (
	internalError     = "XX000" // also "tuple concurrently updated"
	uniqueViolation   = "23505"
	duplicateObject   = "42710"
	duplicateDatabase = "42P04"
	noDatabase        = "3D000"
)

func isCode(err error, codes ...string) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return false
	}
	for _, c := range codes {
		if e.Code == c {
			return true
		}
	}
	return false
}

// Check reports whether the server answers and follows no other.
func (Engine) Check(ctx context.Context, s engine.Server) error {
	follows, err := query(ctx, s, "SELECT pg_is_in_recovery()")
	if err == nil && follows[0] == "t" {
		err = engine.ErrFollows
	}
	return err
}

// Provision makes the database and the role that owns what is in it. The database itself belongs to the administrator: its owner
// could lift its limits.
func (e Engine) Provision(ctx context.Context, s engine.Server, i engine.Instance) error {
	u, err := measure(ctx, s, i)
	if err != nil && !isCode(err, noDatabase) {
		return err
	}
	if err := i.Plan.TooSmall(u.bytes); err != nil {
		return err
	}
	name := i.Name()
	err = run(ctx, s, "postgres",
		"REVOKE ALL ON DATABASE postgres, template1 FROM PUBLIC",
		"CREATE ROLE "+name,
		"CREATE DATABASE "+name,
		"REVOKE ALL ON DATABASE "+name+" FROM PUBLIC",
		"GRANT ALL ON DATABASE "+name+" TO "+name,
		fmt.Sprintf("ALTER DATABASE %s CONNECTION LIMIT %d", name, i.Plan.Connections))
	if err != nil {
		return err
	}
	if err := run(ctx, s, name, "ALTER SCHEMA public OWNER TO "+name); err != nil {
		return err
	}
	_, err = e.Enforce(ctx, s, i)
	return err
}

// Deprovision drops the database and its users.
func (Engine) Deprovision(ctx context.Context, s engine.Server, i engine.Instance) error {
	name := i.Name()
	if err := run(ctx, s, "postgres", "DROP DATABASE IF EXISTS "+name+" WITH (FORCE)"); err != nil {
		return err
	}
	return run(ctx, s, "postgres", `DO $$ DECLARE r text; BEGIN
		FOR r IN SELECT member::regrole FROM pg_auth_members WHERE roleid = to_regrole('`+name+`') LOOP
			EXECUTE 'DROP ROLE ' || r;
		END LOOP;
		DROP ROLE IF EXISTS `+name+`;
	END $$`)
}

// Bind makes a user who acts as the role of the instance: what one binding makes, all may change.
func (Engine) Bind(ctx context.Context, s engine.Server, i engine.Instance, b engine.Binding) (engine.Credentials, error) {
	name, user := i.Name(), b.User()
	err := run(ctx, s, "postgres",
		"CREATE ROLE "+user+" IN ROLE "+name, // without the password: a failed statement is logged
		"ALTER ROLE "+user+" IN DATABASE "+name+" SET role = "+name,
		"ALTER ROLE "+user+" LOGIN PASSWORD '"+b.Password+"'")
	host := cmp.Or(s.Name, s.Host)
	c := engine.Credentials{
		Scheme: "postgres", Host: host, Port: s.Port, Name: name, User: user, Password: b.Password, Query: "sslmode=require",
	}
	jdbc := url.Values{"user": {user}, "password": {b.Password}, "sslmode": {"require"}}
	c.Extra = map[string]any{"jdbcUrl": fmt.Sprintf("jdbc:postgresql://%s:%d/%s?%s", host, s.Port, name, jdbc.Encode())}
	return c, err
}

// Unbind drops the user. What it owns, if it has left its role, goes to the instance.
func (Engine) Unbind(ctx context.Context, s engine.Server, i engine.Instance, b engine.Binding) error {
	name, user := i.Name(), b.User()
	exists, err := query(ctx, s, "SELECT 1 FROM pg_roles WHERE rolname = '"+user+"'")
	if err != nil || exists == nil {
		return err
	}
	err = run(ctx, s, "postgres",
		"ALTER ROLE "+user+" NOLOGIN",
		"SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = '"+user+"'")
	if err != nil {
		return err
	}
	err = run(ctx, s, name, "REASSIGN OWNED BY "+user+" TO "+name, "DROP OWNED BY "+user)
	if err != nil && !isCode(err, noDatabase) {
		return err
	}
	return run(ctx, s, "postgres", "DROP ROLE IF EXISTS "+user)
}

// query returns the first row of the answer as text, nil if there is none.
func query(ctx context.Context, s engine.Server, text string) (row []string, err error) {
	c, err := connect(ctx, s, "postgres")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, c.Close(context.WithoutCancel(ctx))) }()
	answer, err := c.Exec(ctx, text).ReadAll()
	if err != nil {
		return nil, fmt.Errorf("postgresql: %w", err)
	}
	if len(answer[0].Rows) == 0 {
		return nil, nil
	}
	for _, value := range answer[0].Rows[0] {
		row = append(row, string(value))
	}
	return row, nil
}
