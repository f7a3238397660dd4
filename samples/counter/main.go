// Command counter is an app that counts requests in the data services that it is
// bound to, with the drivers that apps use.
package main

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/redis/go-redis/v9"
)

func main() {
	answer := func(path string, count func(*http.Request) (any, error)) {
		http.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			n, err := count(r)
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadGateway)
				return
			}
			fmt.Fprintf(w, "count %v\n", n)
		})
	}
	answer("/postgresql", func(r *http.Request) (n any, err error) {
		c, err := pgx.Connect(r.Context(), os.Getenv("POSTGRESQL_URL"))
		if err != nil {
			return nil, err
		}
		defer c.Close(r.Context())
		if _, err := c.Exec(r.Context(), "CREATE TABLE IF NOT EXISTS visits (at timestamptz)"); err != nil {
			return nil, err
		}
		if _, err := c.Exec(r.Context(), "INSERT INTO visits VALUES (now())"); err != nil {
			return nil, err
		}
		return n, c.QueryRow(r.Context(), "SELECT count(*) FROM visits").Scan(&n)
	})
	answer("/write/{service}", write)
	answer("/redis", func(r *http.Request) (any, error) {
		o, err := redis.ParseURL(os.Getenv("REDIS_URL"))
		if err != nil {
			return nil, err
		}
		c := redis.NewClient(o)
		defer c.Close()
		return c.Incr(r.Context(), "visits").Result()
	})
	answer("/filesystem", func(*http.Request) (any, error) {
		dir := os.Getenv("STACKATO_FILESYSTEM")
		f, err := os.CreateTemp(dir, "visit")
		if err != nil {
			return nil, err
		}
		_, err = f.WriteString("x")
		files, err2 := os.ReadDir(dir)
		err = errors.Join(err, f.Close(), err2)
		visits := 0
		for _, file := range files {
			text, err1 := os.ReadFile(filepath.Join(dir, file.Name()))
			visits, err = visits+len(text), errors.Join(err, err1)
		}
		return visits, err
	})
	// What an app reaches, bound or not; if nothing is named, whether Redis is there, without counting.
	answer("/dial", func(r *http.Request) (any, error) {
		to, err := url.Parse(cmp.Or(r.FormValue("uri"), os.Getenv("REDIS_URL")))
		if err != nil {
			return nil, err
		}
		c, err := net.DialTimeout("tcp", to.Host, 2*time.Second)
		if err != nil {
			return nil, err
		}
		return "reached", c.Close()
	})
	datagrams, err := net.ListenPacket("udp", ":"+os.Getenv("PORT"))
	if err != nil {
		panic(err)
	}
	go func() {
		for buffer := make([]byte, 1500); ; {
			if n, from, err := datagrams.ReadFrom(buffer); err == nil {
				_, _ = datagrams.WriteTo(buffer[:n], from)
			}
		}
	}()
	http.HandleFunc("/", func(http.ResponseWriter, *http.Request) {})
	if err := http.ListenAndServe(":"+os.Getenv("PORT"), nil); err != nil {
		panic(err)
	}
}
