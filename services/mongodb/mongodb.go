// Package mongodb offers FerretDB, which understands a subset of MongoDB and keeps
// its data in PostgreSQL: a server for each instance, as its users may read every
// database, and a user for each binding. [Mongod] offers MongoDB itself.
package mongodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/stackato/stackato/services/engine"
)

// Engine manages FerretDB servers.
type Engine struct{}

var _ engine.Engine = Engine{}

// Describe says what is offered.
func (Engine) Describe() engine.Offering {
	plan := func(name string, size, connections int) engine.Plan {
		return engine.Plan{
			ID: "stackato-mongodb-" + name, Name: name,
			Description: fmt.Sprintf("%d MB, kept in a database of PostgreSQL with %d connections", size, connections),
			Limits:      engine.Limits{MemoryMB: 192, SizeMB: size, Connections: connections},
		}
	}
	replicated := plan("replicated", 1024, 20)
	replicated.Replicas = 3
	replicated.Description = "1024 MB, kept in a database of PostgreSQL on three nodes: it outlives the loss of one"
	return engine.Offering{
		ID: "stackato-mongodb", Name: "mongodb", Role: "mongodb", Tags: []string{"mongodb", "document"}, Backend: "postgresql",
		Description: "FerretDB 1.24: a subset of MongoDB, without transactions, change streams, $lookup and TTL indexes", UID: 2104, Copies: true,
		Plans: []engine.Plan{plan("free", 1024, 20), plan("large", 10240, 60), replicated},
	}
}

// Databases in which users log in: apps, and the administrator.
const (
	admin = "admin"
	setup = "stackato"
)

// administrator is the user who manages a server, and the database in which it logs in.
type administrator struct{ user, database string }

var ferret = administrator{"stackato", setup}

// run connects for the time of f.
func (a administrator) run(ctx context.Context, s engine.Server, f func(*mongo.Client) error) error {
	c, err := mongo.Connect(options.Client().SetHosts([]string{net.JoinHostPort(s.Host, strconv.Itoa(s.Port))}).SetTLSConfig(s.Config()).
		SetAuth(options.Credential{Username: a.user, Password: s.AdminPassword, AuthSource: a.database}).SetDirect(true).SetMaxPoolSize(1))
	if err != nil {
		return fmt.Errorf("mongodb: %w", err)
	}
	if err := errors.Join(f(c), c.Disconnect(context.WithoutCancel(ctx))); err != nil {
		return fmt.Errorf("mongodb: %w", err)
	}
	return nil
}

// Check reports whether the server, and PostgreSQL behind it, answer.
func (Engine) Check(ctx context.Context, s engine.Server) error {
	if s.AdminPort != 0 {
		if err := s.Leads(ctx); err != nil {
			return err
		}
	}
	return ferret.run(ctx, s, func(c *mongo.Client) error {
		_, err := c.ListDatabaseNames(ctx, bson.D{})
		return err
	})
}

// Provision does nothing: the limits are those of the database behind it.
func (Engine) Provision(context.Context, engine.Server, engine.Instance) error { return nil }

// Deprovision does nothing: the instance is its server and the database behind it.
func (Engine) Deprovision(context.Context, engine.Server, engine.Instance) error { return nil }

// Bind makes a user, who may read and write all databases of the instance.
func (Engine) Bind(ctx context.Context, s engine.Server, i engine.Instance, b engine.Binding) (engine.Credentials, error) {
	return ferret.bind(ctx, s, i, b, bson.A{})
}

func (a administrator) bind(ctx context.Context, s engine.Server, i engine.Instance, b engine.Binding, roles bson.A) (engine.Credentials, error) {
	err := a.run(ctx, s, func(c *mongo.Client) error {
		err := drop(ctx, c, b)
		if err != nil {
			return err
		}
		return c.Database(admin).RunCommand(ctx, bson.D{{Key: "createUser", Value: b.User()}, {Key: "pwd", Value: b.Password}, {Key: "roles", Value: roles}}).Err()
	})
	return engine.Credentials{
		Scheme: "mongodb", Host: cmp.Or(s.Name, s.Host), Port: s.Port, Name: i.Name(), User: b.User(), Password: b.Password, Query: "authSource=" + admin + "&tls=true",
	}, err
}

// Unbind deletes the user. Connections that are open stay so until they end by themselves: FerretDB cannot end them.
func (Engine) Unbind(ctx context.Context, s engine.Server, _ engine.Instance, b engine.Binding) error {
	return ferret.run(ctx, s, func(c *mongo.Client) error { return drop(ctx, c, b) })
}

func drop(ctx context.Context, c *mongo.Client, b engine.Binding) error {
	const notFound = 11
	return ignore(notFound, c.Database(admin).RunCommand(ctx, bson.D{{Key: "dropUser", Value: b.User()}}).Err())
}

// ignore turns the error with a code of MongoDB into nil.
func ignore(code int32, err error) error {
	if e, ok := errors.AsType[mongo.CommandError](err); ok && e.Code == code {
		return nil
	}
	return err
}

// databases lists all but some.
func databases(ctx context.Context, c *mongo.Client, but ...string) ([]string, error) {
	return c.ListDatabaseNames(ctx, bson.M{"name": bson.M{"$nin": but}})
}

// Clear deletes all databases but those with the users.
func (Engine) Clear(ctx context.Context, s engine.Server) error {
	return ferret.dropAll(ctx, s)
}

func (a administrator) dropAll(ctx context.Context, s engine.Server) error {
	return a.run(ctx, s, func(c *mongo.Client) error {
		names, err := databases(ctx, c, admin, "config", a.database)
		for _, name := range names {
			err = errors.Join(err, c.Database(name).Drop(ctx))
		}
		return err
	})
}

// Enforce measures the databases. What refuses to grow is the database behind them.
func (Engine) Enforce(ctx context.Context, s engine.Server, i engine.Instance) (u engine.Usage, err error) {
	err = ferret.run(ctx, s, func(c *mongo.Client) error {
		all, err := c.ListDatabases(ctx, bson.D{})
		u.Bytes = all.TotalSize
		return err
	})
	u.Full, u.Copies = i.Plan.TooSmall(u.Bytes) != nil, i.Plan.Replicas // or it is said of PostgreSQL
	return u, err
}
