package cf

import (
	"cmp"
	"encoding/json"
	"net/url"
	"strings"
)

// typeURLs are the variables of services whose name is not that of the variable.
var typeURLs = map[string]string{"memcached": "MEMCACHE_URL", "mongod": "MONGODB_URL", "rabbit": "RABBITMQ_URL"}

// ServiceURLs makes the variables that frameworks look for from VCAP_SERVICES:
// DATABASE_URL if there is one relational database, POSTGRESQL_URL, REDIS_URL and so
// on if there is one service of that name. With two of them the app has to choose by
// itself, and so it has with what users provide. Directories and ports also get a
// variable with the name of their service: STACKATO_HARBOR_CHAT.
func ServiceURLs(services json.RawMessage) map[string]string {
	var all map[string][]struct {
		Name        string `json:"name"`
		Credentials struct {
			URI     string      `json:"uri"`
			Servers string      `json:"servers"`  // of memcached
			Dir     string      `json:"dir"`      // of filesystem
			Port    json.Number `json:"int_port"` // of harbor
		} `json:"credentials"`
	}
	_ = json.Unmarshal(services, &all) // a value of another type is skipped, the others are read
	delete(all, ServiceUserProvided)
	values := map[string][]string{}
	add := func(name, value string) {
		if value != "" {
			values[name] = append(values[name], value)
		}
	}
	for label, list := range all {
		for _, s := range list {
			c := s.Credentials
			if label == "filesystem" || label == "harbor" {
				add(variable("stackato_"+label), c.Dir+c.Port.String())
				add(variable("stackato_"+label+"_"+s.Name), c.Dir+c.Port.String())
			}
			add(cmp.Or(typeURLs[label], variable(label+"_url")), cmp.Or(c.URI, c.Servers))
			if strings.HasPrefix(c.URI, "postgres") || strings.HasPrefix(c.URI, "mysql") {
				add("DATABASE_URL", c.URI)
				add("JDBC_DATABASE_URL", jdbcURL(c.URI))
			}
		}
	}
	out := map[string]string{}
	for name, list := range values {
		if len(list) == 1 {
			out[name] = list[0]
		}
	}
	return out
}

// jdbcURL is the URI of a database as Java's drivers take it, "" if it is malformed.
func jdbcURL(uri string) string {
	u, err := url.Parse(uri)
	if err != nil {
		return ""
	}
	query := u.Query()
	password, _ := u.User.Password()
	query.Set("user", u.User.Username())
	query.Set("password", password)
	u.Scheme, u.User, u.RawQuery = "mysql", nil, query.Encode()
	if strings.HasPrefix(uri, "postgres") {
		u.Scheme = "postgresql"
	}
	return "jdbc:" + u.String()
}

// ServiceDirectories returns the directories that VCAP_SERVICES names, by the GUID of the service instance.
func ServiceDirectories(services json.RawMessage) map[string]string {
	var all map[string][]struct {
		Instance    string `json:"instance_guid"`
		Credentials struct {
			Dir string `json:"dir"`
		} `json:"credentials"`
	}
	out := map[string]string{}
	_ = json.Unmarshal(services, &all) // credentials of another form name none
	for _, list := range all {
		for _, s := range list {
			if s.Credentials.Dir != "" {
				out[s.Instance] = s.Credentials.Dir
			}
		}
	}
	return out
}

// variable turns a text into the name of an environment variable.
func variable(text string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, strings.ToUpper(text))
}
