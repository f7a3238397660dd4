package redis

import (
	"context"
	"crypto/tls"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/stackato/stackato/services/engine"
	"github.com/stackato/stackato/services/engine/enginetest"
)

type client struct{ *redis.Client }

func open(ctx context.Context, c engine.Credentials, t *tls.Config) (enginetest.Client, error) {
	o, err := redis.ParseURL(c.URI())
	if err != nil {
		return nil, err
	}
	o.TLSConfig, o.MaxRetries = t, -1
	r := client{redis.NewClient(o)}
	return r, r.Ping(ctx).Err()
}

func (c client) Put(ctx context.Context, key int, text string) error {
	return c.Set(ctx, strconv.Itoa(key), text, 0).Err()
}

func (c client) Count(ctx context.Context) (int, error) {
	n, err := c.DBSize(ctx).Result()
	return int(n), err
}

func (c client) Texts(ctx context.Context) (map[int]string, error) {
	keys, err := c.Keys(ctx, "*").Result()
	texts := map[int]string{}
	for _, key := range keys {
		n, _ := strconv.Atoi(key)
		text, failed := c.Get(ctx, key).Result()
		texts[n], err = text, errors.Join(err, failed)
	}
	return texts, err
}

func (c client) Clear(ctx context.Context) error { return c.FlushAll(ctx).Err() }
func (c client) Close()                          { _ = c.Client.Close() }

func TestRedis(t *testing.T) {
	enginetest.Run(t, enginetest.Case{
		Engine: Engine{}, Open: open, Size: 8,
		WrongPassword: "WRONGPASS", Full: "used memory > 'maxmemory'", Bucket: true,
	})
}

func TestRedisGroup(t *testing.T) {
	enginetest.RunGroup(t, enginetest.Case{Engine: Engine{}, Open: open, Loses: true})
}

// TestStartDuringFailover: a server that comes back in the middle of a fail-over learns the new epoch with the new leader.
func TestStartDuringFailover(t *testing.T) {
	if got := enginetest.Script(t, "testdata/failover.sh"); !strings.HasPrefix(got, "1 127.0.0.2 ") || !strings.Contains(got, "failover_in_progress") {
		t.Errorf("the server sees %q", got)
	}
}

// TestUsersOfGroups: a follower gets the users of its leader, and none of them can tell Sentinels who leads.
func TestUsersOfGroups(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	e := Engine{}
	i := engine.Instance{Plan: e.Describe().Plans[2]}
	leader, follower := enginetest.Start(t, e, i.Plan.Limits, ""), enginetest.Start(t, e, i.Plan.Limits, "")
	c := connect(leader.Server)
	defer c.Close()
	b := engine.Binding{ID: "a1b7e0d4-42a5-4a80-90b7-8f9f1ff6f001", Password: "first1234567890ab"}
	creds, err := e.Bind(ctx, leader.Server, i, b)
	if err != nil {
		t.Fatal(err)
	}
	creds.Port = follower.Port
	if err := equal(ctx, c, follower.Server); err != nil {
		t.Fatal(err)
	}
	app, err := open(ctx, creds, follower.Config())
	if err != nil {
		t.Fatal(err)
	}
	defer app.Close()
	for channel, allowed := range map[string]bool{"news": true, "_": true, "_news": true, "__": true, "__keyspace@0__:a": true, "__sentinel__:hello": false} {
		if err := app.(client).Publish(ctx, channel, "text").Err(); (err == nil) != allowed {
			t.Errorf("publish to %s: %v", channel, err)
		}
	}
	if err := app.(client).PSubscribe(ctx, "*").Ping(ctx); err != nil {
		t.Errorf("subscribe: %v", err)
	}

	if err := e.Unbind(ctx, leader.Server, i, b); err != nil {
		t.Fatal(err)
	}
	if err := equal(ctx, c, follower.Server); err != nil {
		t.Fatal(err)
	}
	if _, err := open(ctx, creds, follower.Config()); err == nil {
		t.Error("a follower lets in who is not bound any more")
	}
}
