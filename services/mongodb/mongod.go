package mongodb

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"strconv"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/stackato/stackato/services/engine"
)

// Mongod manages servers of MongoDB itself, one for each instance. Its licence keeps it out of the services
// image, so it is offered only when an operator names an Image.
type Mongod struct{ Image string }

//go:embed mongod.sh
var mongodScript string

var system = administrator{"__system", "local"}

// appRole is the role of all bindings. Enforce changes what it allows.
const appRole = "app"

// Describe says what is offered.
func (m Mongod) Describe() engine.Offering {
	plan := func(name string, memory, size, connections int) engine.Plan {
		return engine.Plan{
			ID: "stackato-mongod-" + name, Name: name, Description: fmt.Sprintf("a server for %d MB with %d connections", size, connections),
			Limits: engine.Limits{MemoryMB: memory, SizeMB: size, Connections: connections},
		}
	}
	return engine.Offering{
		ID: "stackato-mongod", Name: "mongod", Role: "mongodb", Tags: []string{"mongodb", "document"},
		Description: "MongoDB: document database, with transactions and change streams", UID: 2104, Copies: true, Image: m.Image, Script: mongodScript,
		Plans: []engine.Plan{plan("free", 768, 1024, 100), plan("large", 2048, 10240, 500)},
	}
}

// Check reports whether the server takes writes. A new one is first made a replica set of one member, which transactions need.
func (Mongod) Check(ctx context.Context, s engine.Server) error {
	return system.run(ctx, s, func(c *mongo.Client) error {
		var hello struct {
			Writable bool `bson:"isWritablePrimary"`
		}
		if err := c.Database(admin).RunCommand(ctx, bson.M{"hello": 1}).Decode(&hello); err != nil || hello.Writable {
			return err
		}
		const alreadyInitialized = 23
		set := bson.M{"_id": "stackato", "members": bson.A{bson.M{"_id": 0, "host": "127.0.0.1:" + strconv.Itoa(s.Port)}}}
		err := c.Database(admin).RunCommand(ctx, bson.M{"replSetInitiate": set}).Err()
		return errors.Join(errors.New("it takes no writes yet"), ignore(alreadyInitialized, err))
	})
}

// Provision creates the role of bindings.
func (Mongod) Provision(ctx context.Context, s engine.Server, i engine.Instance) error {
	return system.run(ctx, s, func(c *mongo.Client) error {
		used, err := size(ctx, c)
		if err = cmp.Or(err, i.Plan.TooSmall(used)); err != nil {
			return err
		}
		const exists = 51002
		return errors.Join(ignore(exists, setRole(ctx, c, "createRole", false)), setRole(ctx, c, "updateRole", false))
	})
}

// Deprovision does nothing: the instance is its server.
func (Mongod) Deprovision(context.Context, engine.Server, engine.Instance) error { return nil }

// Bind makes a user, who may read and write all databases of the instance.
func (Mongod) Bind(ctx context.Context, s engine.Server, i engine.Instance, b engine.Binding) (engine.Credentials, error) {
	c, err := system.bind(ctx, s, i, b, bson.A{appRole})
	c.Query += "&directConnection=true" // the set knows its member by an address that only the member reaches
	return c, err
}

// Unbind deletes the user; its connections lose their rights.
func (Mongod) Unbind(ctx context.Context, s engine.Server, _ engine.Instance, b engine.Binding) error {
	return system.run(ctx, s, func(c *mongo.Client) error { return drop(ctx, c, b) })
}

// Clear deletes the databases of apps.
func (Mongod) Clear(ctx context.Context, s engine.Server) error { return system.dropAll(ctx, s) }

// Enforce lets the users of a full instance only read and delete.
func (Mongod) Enforce(ctx context.Context, s engine.Server, i engine.Instance) (u engine.Usage, err error) {
	err = system.run(ctx, s, func(c *mongo.Client) (err error) {
		if u.Bytes, err = size(ctx, c); err != nil {
			return err
		}
		u.Full = i.Plan.TooSmall(u.Bytes) != nil
		return setRole(ctx, c, "updateRole", u.Full)
	})
	return u, err
}

func setRole(ctx context.Context, c *mongo.Client, command string, full bool) error {
	roles := bson.A{"readWriteAnyDatabase", "dbAdminAnyDatabase"}
	if full {
		roles = bson.A{"readAnyDatabase"}
	}
	deleting := bson.M{"resource": bson.M{"db": "", "collection": ""}, "actions": bson.A{"remove", "dropCollection", "dropIndex", "dropDatabase"}}
	return c.Database(admin).RunCommand(ctx, bson.D{{Key: command, Value: appRole}, {Key: "roles", Value: roles}, {Key: "privileges", Value: bson.A{deleting}}}).Err()
}

// size counts documents and indexes. The files would not shrink when data are deleted.
func size(ctx context.Context, c *mongo.Client) (bytes int64, err error) {
	names, err := databases(ctx, c, "config", system.database)
	for _, name := range names {
		var stats struct {
			Data    float64 `bson:"dataSize"`
			Indexes float64 `bson:"indexSize"`
		}
		err = errors.Join(err, c.Database(name).RunCommand(ctx, bson.M{"dbStats": 1}).Decode(&stats))
		bytes += int64(stats.Data + stats.Indexes)
	}
	return bytes, err
}
