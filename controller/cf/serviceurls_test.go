package cf

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestServiceURLs(t *testing.T) {
	const (
		pg    = `{"credentials": {"uri": "postgres://u:p@h:1/a"}}`
		mysql = `{"credentials": {"uri": "mysql://u:p@h:2/b"}}`
		redis = `{"credentials": {"uri": "rediss://u:p@h:3"}}`
	)
	for services, want := range map[string]map[string]string{
		`{}`: {},
		`{"postgresql": [` + pg + `], "redis": [` + redis + `]}`: {
			"DATABASE_URL": "postgres://u:p@h:1/a", "POSTGRESQL_URL": "postgres://u:p@h:1/a", "REDIS_URL": "rediss://u:p@h:3",
			"JDBC_DATABASE_URL": "jdbc:postgresql://h:1/a?password=p&user=u",
		},
		`{"harbor": [{"name": "a-b", "credentials": {"int_port": 1}}, {"name": "c", "credentials": {"int_port": 2}}]}`: {
			"STACKATO_HARBOR_A_B": "1", "STACKATO_HARBOR_C": "2",
		},
		`{"odd": [{"credentials": {"servers": []}}], "memcached": [{"credentials": {"servers": "h:4"}}]}`: {
			"MEMCACHE_URL": "h:4",
		},
		// Which one is meant is for the app to say.
		`{"postgresql": [` + pg + `], "mysql": [` + mysql + `]}`:                           {"POSTGRESQL_URL": "postgres://u:p@h:1/a", "MYSQL_URL": "mysql://u:p@h:2/b"},
		`{"postgresql": [` + pg + `, ` + pg + `]}`:                                         {},
		`{"user-provided": [` + pg + `]}`:                                                  {},
		`{"p.cache": [` + redis + `]}`:                                                     {"P_CACHE_URL": "rediss://u:p@h:3"},
		`{"filesystem": [{"name": "up", "credentials": {"dir": "/home/stackato/fs/up"}}]}`: {"STACKATO_FILESYSTEM": "/home/stackato/fs/up", "STACKATO_FILESYSTEM_UP": "/home/stackato/fs/up"},
		`{"odd": [{"credentials": {"uri": 7}}]}`:                                           {},
	} {
		if diff := cmp.Diff(want, ServiceURLs(json.RawMessage(services))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", services, diff)
		}
	}
}
