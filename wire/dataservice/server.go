// Package dataservice holds what controllers and nodes say to each other about
// servers of data services: leaf types, JSON on the wire.
package dataservice

import "strconv"

// Ports that servers listen on, in their containers and published on their nodes.
// Each has one of its node for its whole life.
const (
	FirstPort = 12000
	LastPort  = 19999
)

// Server is a server as its node has to keep it: a folder of data, and what its
// container is started with.
type Server struct {
	ID   string `json:"id"`
	Role string `json:"role"`
	UID  int    `json:"uid"` // user and group of its process
	Port int    `json:"port"`
	// Group is set for one of several servers that have the same data. AdminPort, unless
	// it is 0, then tells who leads: GET https://ADDRESS/primary.
	Group     string `json:"group,omitempty"`
	AdminPort int    `json:"admin_port,omitempty"`
	// SizeMB is set for a directory that apps get attached. It has no process and no port.
	SizeMB int `json:"size_mb,omitempty"`
	// LimitMB bounds its files where the disk can do that; 0 is no bound.
	LimitMB int `json:"limit_mb,omitempty"`
	// Env is the container's environment, NAME=value. It holds secrets.
	Env []string `json:"env,omitempty"`
	// HasData says that the server has run before. A node never makes an empty folder
	// for such a one: its data lie on a disk that is not mounted.
	HasData bool `json:"has_data"`
}

// MachineKeys is an entry of an environment that the node replaces by the AWS credentials of its own machine. Those of a controller's
// machine must not leave it: they can read the join tokens of all roles.
const MachineKeys = "AWS_ACCESS_KEY_ID=of-this-machine"

// AnyNode is address:port for a port of all nodes. It is for servers of a group: their
// ports are nobody else's, and they may move.
func AnyNode(port int) string { return "0.0.0.0:" + strconv.Itoa(port) }

// Removal names a server whose data shall be deleted.
type Removal struct {
	ID   string `json:"id"`
	Role string `json:"role"`
}

// RoomRequest asks a node for the free space on the disk of a role.
type RoomRequest struct {
	Role string `json:"role"`
}

// Room is the answer.
type Room struct {
	FreeMB int `json:"free_mb"`
}

// Download asks a node for the output of a program that reads a backup.
type Download struct {
	ID string `json:"id"` // of the service instance
	// Local says that the backups are on this node: the program finds them at DataMount.
	Local   bool   `json:"local"`
	Image   string `json:"image"`
	Program string `json:"program"`
	UID     int    `json:"uid"`
	// Env is the program's environment, NAME=value. It holds secrets.
	Env []string `json:"env"`
}

// Paths inside of a server's container.
const (
	DataMount   = "/data"
	ConfigMount = "/etc/service"
	// EnvFile is a file for /bin/sh that exports Server.Env.
	EnvFile = ConfigMount + "/env"
)
