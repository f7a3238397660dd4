package main

import (
	"context"
	"crypto/tls"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path"
	"sync"
	"time"

	memcached "github.com/couchbase/gomemcached/client"
	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

// numbers keep what they are given in a data service, through a connection that stays open until it fails, as pools do.
type numbers struct {
	// open connects and returns how to add a number, which tells how many there are, and how to end.
	open func(context.Context) (add func(context.Context, string) (int64, error), end func(), err error)

	mu  sync.Mutex
	add func(context.Context, string) (int64, error)
	end func()
}

var stores = map[string]*numbers{
	"postgresql": {open: openPostgreSQL}, "mysql": {open: openMySQL}, "redis": {open: openRedis}, "rabbit": {open: openRabbit},
	"mongodb": {open: openMongoDB}, "memcached": {open: openMemcached},
}

// write answers /write/SERVICE?n=NUMBER; with &new= it connects anew.
func write(r *http.Request) (any, error) {
	s := stores[r.PathValue("service")]
	if s == nil {
		return nil, errors.New("no such service")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	ctx, cancel := context.WithTimeout(r.Context(), 2*time.Second)
	defer cancel()
	if s.add != nil && r.URL.Query().Has("new") {
		go s.end()
		s.add = nil
	}
	if s.add == nil {
		var err error
		if s.add, s.end, err = s.open(ctx); err != nil {
			return nil, err
		}
	}
	n, err := s.add(ctx, r.FormValue("n"))
	if err != nil {
		go s.end() // it may wait for a server that is gone
		s.add = nil
	}
	return n, err
}

func openPostgreSQL(ctx context.Context) (func(context.Context, string) (int64, error), func(), error) {
	c, err := pgx.Connect(ctx, os.Getenv("POSTGRESQL_URL"))
	if err != nil {
		return nil, nil, err
	}
	return func(ctx context.Context, number string) (n int64, err error) {
		if _, err = c.Exec(ctx, "CREATE TABLE IF NOT EXISTS numbers (n text PRIMARY KEY)"); err != nil {
			return 0, err
		}
		if _, err = c.Exec(ctx, "INSERT INTO numbers VALUES ($1) ON CONFLICT DO NOTHING", number); err != nil {
			return 0, err
		}
		return n, c.QueryRow(ctx, "SELECT count(*) FROM numbers").Scan(&n)
	}, func() { _ = c.Close(context.Background()) }, nil
}

func openMySQL(context.Context) (func(context.Context, string) (int64, error), func(), error) {
	u, err := url.Parse(os.Getenv("MYSQL_URL"))
	if err != nil {
		return nil, nil, err
	}
	db, err := sql.Open("mysql", fmt.Sprintf("%s@tcp(%s)%s?tls=true", u.User, u.Host, u.Path))
	if err != nil {
		return nil, nil, err
	}
	return func(ctx context.Context, number string) (n int64, err error) {
		if _, err = db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS numbers (n varchar(20) PRIMARY KEY)"); err != nil {
			return 0, err
		}
		if _, err = db.ExecContext(ctx, "INSERT IGNORE INTO numbers VALUES (?)", number); err != nil {
			return 0, err
		}
		return n, db.QueryRowContext(ctx, "SELECT count(*) FROM numbers").Scan(&n)
	}, func() { _ = db.Close() }, nil
}

func openRedis(context.Context) (func(context.Context, string) (int64, error), func(), error) {
	o, err := redis.ParseURL(os.Getenv("REDIS_URL"))
	if err != nil {
		return nil, nil, err
	}
	o.MaxRetries = -1
	c := redis.NewClient(o)
	return func(ctx context.Context, number string) (int64, error) {
		if err := c.SAdd(ctx, "numbers", number).Err(); err != nil {
			return 0, err
		}
		return c.SCard(ctx, "numbers").Result()
	}, func() { _ = c.Close() }, nil
}

func openMongoDB(context.Context) (func(context.Context, string) (int64, error), func(), error) {
	u, err := url.Parse(os.Getenv("MONGODB_URL"))
	if err != nil {
		return nil, nil, err
	}
	c, err := mongo.Connect(options.Client().ApplyURI(u.String()).SetRetryWrites(false))
	if err != nil {
		return nil, nil, err
	}
	numbers := c.Database(path.Base(u.Path)).Collection("numbers")
	return func(ctx context.Context, number string) (int64, error) {
		_, err := numbers.ReplaceOne(ctx, bson.D{{Key: "_id", Value: number}}, bson.D{}, options.Replace().SetUpsert(true))
		if err != nil {
			return 0, err
		}
		return numbers.CountDocuments(ctx, bson.D{})
	}, func() { _ = c.Disconnect(context.Background()) }, nil
}

// openRabbit counts messages that wait. A number whose publishing was not confirmed may be there twice.
func openRabbit(ctx context.Context) (func(context.Context, string) (int64, error), func(), error) {
	c, err := amqp.DialConfig(os.Getenv("RABBITMQ_URL"), amqp.Config{Dial: amqp.DefaultDial(2 * time.Second)})
	if err != nil {
		return nil, nil, err
	}
	end := func() { _ = c.CloseDeadline(time.Now().Add(2 * time.Second)) }
	ch, err := c.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	if err == nil {
		_, err = ch.QueueDeclare("numbers", true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
	}
	if err != nil {
		go end()
		return nil, nil, err
	}
	return func(ctx context.Context, number string) (int64, error) {
		confirmed, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", "numbers", true, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(number)})
		if err != nil {
			return 0, err
		}
		if ok, err := confirmed.WaitContext(ctx); err != nil || !ok {
			return 0, fmt.Errorf("not confirmed: %w", err)
		}
		q, err := ch.QueueDeclarePassive("numbers", true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
		return int64(q.Messages), err
	}, end, nil
}

// openMemcached counts calls. The count begins anew when the server restarts.
func openMemcached(ctx context.Context) (func(context.Context, string) (int64, error), func(), error) {
	var services struct {
		Memcached [1]struct {
			Credentials struct{ User, Password string }
		}
	}
	if err := json.Unmarshal([]byte(os.Getenv("VCAP_SERVICES")), &services); err != nil {
		return nil, nil, err
	}
	conn, err := new(tls.Dialer).DialContext(ctx, "tcp", os.Getenv("MEMCACHE_URL"))
	if err != nil {
		return nil, nil, err
	}
	c, err := memcached.Wrap(conn)
	if err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	login := services.Memcached[0].Credentials
	if _, err := c.AuthPlain(login.User, login.Password); err != nil {
		return nil, nil, errors.Join(err, c.Close())
	}
	return func(context.Context, string) (int64, error) {
		n, err := c.Incr(0, "numbers", 1, 1, 0)
		return int64(n), err
	}, func() { _ = c.Close() }, nil
}
