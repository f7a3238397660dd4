package mongodb

import (
	"context"
	"crypto/tls"
	"errors"
	"os"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/stackato/stackato/services/engine"
	"github.com/stackato/stackato/services/engine/enginetest"
	"github.com/stackato/stackato/services/postgresql"
)

type client struct{ texts *mongo.Collection }

func open(ctx context.Context, c engine.Credentials, t *tls.Config) (enginetest.Client, error) {
	m, err := mongo.Connect(options.Client().ApplyURI(c.URI()).SetTLSConfig(t).SetDirect(true).SetMaxPoolSize(1))
	if err != nil {
		return nil, err
	}
	return client{m.Database(c.Name).Collection("texts")}, m.Ping(ctx, nil)
}

func (c client) Put(ctx context.Context, key int, text string) error {
	_, err := c.texts.ReplaceOne(ctx, bson.D{{Key: "_id", Value: key}}, bson.D{{Key: "text", Value: text}}, options.Replace().SetUpsert(true))
	return err
}

func (c client) Count(ctx context.Context) (int, error) {
	n, err := c.texts.CountDocuments(ctx, bson.D{})
	return int(n), err
}

func (c client) Texts(ctx context.Context) (map[int]string, error) {
	texts := map[int]string{}
	found, err := c.texts.Find(ctx, bson.D{})
	if err != nil {
		return nil, err
	}
	var all []struct {
		ID   int `bson:"_id"`
		Text string
	}
	err = found.All(ctx, &all)
	for _, one := range all {
		texts[one.ID] = one.Text
	}
	return texts, err
}

func (c client) Clear(ctx context.Context) error { return c.texts.Drop(ctx) }
func (c client) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second) // its server may be gone
	defer cancel()
	_ = c.texts.Database().Client().Disconnect(ctx)
}

// backed is the engine with the database behind its instance, as the platform keeps them together.
type backed struct {
	Engine
	server *enginetest.Server
	behind engine.Instance
}

func (b backed) Provision(ctx context.Context, s engine.Server, i engine.Instance) error {
	b.behind.Plan = i.Plan
	return errors.Join(postgresql.Engine{}.Provision(ctx, b.server.Server, b.behind), b.Engine.Provision(ctx, s, i))
}

func (b backed) Enforce(ctx context.Context, _ engine.Server, i engine.Instance) (engine.Usage, error) {
	b.behind.Plan = i.Plan
	return postgresql.Engine{}.Enforce(ctx, b.server.Server, b.behind)
}

// start starts a server of PostgreSQL and returns the engine with the URI of the binding that it needs there.
func start(t *testing.T) (backed, string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	pg := postgresql.Engine{}
	b := backed{
		server: enginetest.Start(t, pg, pg.Describe().Server, ""),
		behind: engine.Instance{ID: "00000000-0000-4000-8000-000000000001", Plan: Engine{}.Describe().Plans[0]},
	}
	if err := pg.Provision(ctx, b.server.Server, b.behind); err != nil {
		t.Fatal(err)
	}
	creds, err := pg.Bind(ctx, b.server.Server, b.behind, engine.Binding{ID: "00000000-0000-4000-8000-000000000002", Password: "behind1234567890a"})
	if err != nil {
		t.Fatal(err)
	}
	return b, creds.URI()
}

func TestMongoDB(t *testing.T) {
	t.Parallel()
	b, uri := start(t)
	enginetest.Run(t, enginetest.Case{
		Engine: b, Open: open, Backend: uri, Lingers: true,
		WrongPassword: "auth",
	})
}

func TestReplicated(t *testing.T) {
	b, uri := start(t)
	enginetest.RunGroup(t, enginetest.Case{Engine: b.Engine, Open: open, Backend: uri})
}

func TestMongod(t *testing.T) {
	dir := os.Getenv("STACKATO_TEST_MONGODB")
	if dir == "" {
		t.Skip("needs MongoDB: run make test-services where there is micromamba")
	}
	t.Parallel()
	enginetest.Run(t, enginetest.Case{
		Engine: Mongod{}, Open: open, Size: 8, WrongPassword: "auth", Full: "not authorized",
		Volumes: []string{dir + ":/usr/local:ro", t.TempDir() + ":/usr/lib/stackato"}, // an image with mongod and nothing of ours
	})
}
