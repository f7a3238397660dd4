// Package services lists the data services that the platform brings with it.
package services

import (
	"github.com/stackato/stackato/services/engine"
	"github.com/stackato/stackato/services/filesystem"
	"github.com/stackato/stackato/services/harbor"
	"github.com/stackato/stackato/services/memcached"
	"github.com/stackato/stackato/services/mongodb"
	"github.com/stackato/stackato/services/mysql"
	"github.com/stackato/stackato/services/postgresql"
	"github.com/stackato/stackato/services/rabbit"
	"github.com/stackato/stackato/services/redis"
)

// Engines returns one of each kind. mongodImage is the operator's image of MongoDB, "" for none.
func Engines(mongodImage string) []engine.Engine {
	return []engine.Engine{
		postgresql.Engine{},
		mysql.Engine{},
		redis.Engine{},
		mongodb.Engine{},
		mongodb.Mongod{Image: mongodImage},
		rabbit.Engine{},
		memcached.Engine{},
		filesystem.Engine{},
		harbor.Engine{},
	}
}
