package platform

import (
	"math"
	"net"
	"time"

	"github.com/stackato/stackato/agent/cluster"
	"github.com/stackato/stackato/agent/inspect"
	"github.com/stackato/stackato/agent/node"
	"github.com/stackato/stackato/agent/rpc"
	"github.com/stackato/stackato/wire/dataservice"
	"github.com/stackato/stackato/wire/instance"
	"github.com/stackato/stackato/wire/logs"
	"github.com/stackato/stackato/wire/routing"
	"github.com/stackato/stackato/wire/rpcerr"
	"github.com/stackato/stackato/wire/staging"
)

// maxUpload bounds a droplet or build cache on its way to a controller.
const maxUpload = 4 << 30

// StatsRequest asks for what the instances of a process use.
type StatsRequest struct {
	Process string `json:"process"`
}

// PlacedRequest asks where allocations are.
type PlacedRequest struct {
	Allocations []string `json:"allocations"`
}

// PlacedResponse says where they are, by id.
type PlacedResponse struct {
	Allocations map[string]instance.Placement `json:"allocations"`
}

// ConfirmRequest asks whether an instance still has an address.
type ConfirmRequest struct {
	AllocID string `json:"alloc_id"`
	Address string `json:"address"`
}

// ShellRequest names the instance that somebody wants to be in.
type ShellRequest struct {
	AllocID string `json:"alloc_id"`
}

// What controllers answer to nodes.
var (
	MethodInstance = rpc.Method[InstanceRequest, instance.Spec]{Name: "cloud.instance", Callers: rpc.Member, Reads: true}
	MethodBuild    = rpc.Method[BuildRequest, staging.Spec]{Name: "cloud.build", Callers: rpc.Member}
	MethodBlob     = rpc.RawMethod[BlobRequest, BlobInfo]{Name: "cloud.blob", Callers: rpc.Member, Idle: 30 * time.Second}
	MethodDroplet  = rpc.RawMethod[UploadRequest, instance.Blob]{Name: "cloud.put-droplet", Callers: rpc.Member, Idle: 30 * time.Second, MaxBody: maxUpload}
	MethodCache    = rpc.RawMethod[UploadRequest, instance.Blob]{Name: "cloud.put-cache", Callers: rpc.Member, Idle: 30 * time.Second, MaxBody: maxUpload}
	MethodResult   = rpc.Method[ResultRequest, rpc.Empty]{Name: "cloud.result", Callers: rpc.Member}
	MethodRoutes   = rpc.StreamMethod[rpc.Empty, routing.Update]{Name: "cloud.routes", Callers: rpc.Member, MaxItem: 256 << 20}
	MethodApps     = rpc.Method[rpc.Empty, inspect.Apps]{Name: "cloud.differences", Callers: rpc.Member, Timeout: 3 * time.Second}
	MethodAppCert  = rpc.Method[cluster.AppCertificateRequest, cluster.AppCertificateResponse]{Name: "cluster.app-certificate", Callers: rpc.Member}
)

// What controllers answer to each other.
var (
	MethodPlaced   = rpc.Method[PlacedRequest, PlacedResponse]{Name: "cloud.placed", Callers: rpc.Controller, Timeout: 10 * time.Second, MaxResponse: 4 << 20}
	MethodHasBlob  = rpc.Method[BlobRequest, BlobInfo]{Name: "blob.has", Callers: rpc.Controller}
	MethodHeldBlob = rpc.RawMethod[BlobRequest, BlobInfo]{Name: "blob.held", Callers: rpc.Controller, Idle: 30 * time.Second}
	MethodHoldBlob = rpc.RawMethod[instance.Blob, rpc.Empty]{Name: "blob.hold", Callers: rpc.Controller, Idle: 30 * time.Second, MaxBody: maxUpload}
)

// What nodes answer.
var (
	MethodStates   = rpc.StreamMethod[rpc.Empty, instance.Report]{Name: "fence.states", Callers: rpc.Controller, MaxItem: 64 << 20}
	MethodStats    = rpc.Method[StatsRequest, instance.Report]{Name: "fence.stats", Callers: rpc.Controller, Timeout: 2 * time.Second}
	MethodConfirm  = rpc.Method[ConfirmRequest, rpc.Empty]{Name: "fence.confirm", Callers: rpc.Member, Timeout: 2 * time.Second}
	MethodShell    = rpc.RawMethod[ShellRequest, rpc.Empty]{Name: "fence.shell", Callers: rpc.Controller, Idle: -1, MaxBody: math.MaxInt64}
	MethodWithdraw = rpc.Method[routing.Withdrawal, rpc.Empty]{Name: "router.withdraw", Callers: rpc.Member, Timeout: 5 * time.Second}
	MethodReadLogs = rpc.Method[logs.ReadRequest, logs.ReadResponse]{Name: "logs.read", Callers: rpc.Controller, Timeout: 5 * time.Second, MaxResponse: 128 << 20}
)

// What nodes with a data role do for the Primary.
var (
	MethodPutServer    = rpc.Method[dataservice.Server, rpc.Empty]{Name: "services.put", Callers: rpc.Controller}
	MethodRemoveServer = rpc.Method[dataservice.Removal, rpc.Empty]{Name: "services.remove", Callers: rpc.Controller}
	MethodRoom         = rpc.Method[dataservice.RoomRequest, dataservice.Room]{Name: "services.room", Callers: rpc.Controller, Timeout: 2 * time.Second}
	MethodDownload     = rpc.RawMethod[dataservice.Download, rpc.Empty]{Name: "services.download", Callers: rpc.Controller, Idle: 2 * time.Minute}
)

// ErrNoRole says that this node cannot do what a role does.
func ErrNoRole(role node.Role) error {
	return rpcerr.New(rpcerr.Unavailable, "this node does not have the role %s (now)", role)
}

// FromRole refuses callers without a role: a router has no business with
// specifications, a DEA none with routes.
func FromRole(c rpc.Caller, role node.Role) error {
	if !c.Node.Roles.Has(role) {
		return rpcerr.New(rpcerr.Denied, "node %s does not have the role %s", c.Node.Name, role)
	}
	return nil
}

// SpeaksFor refuses a node that speaks of addresses of others.
func SpeaksFor(n node.Node, address string) error {
	if host, _, err := net.SplitHostPort(address); err != nil || host != n.Address {
		return rpcerr.New(rpcerr.Denied, "%q is not an address of node %s", address, n.Name)
	}
	return nil
}
