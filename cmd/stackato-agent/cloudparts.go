package main

import (
	"context"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/stackato/stackato/agent/cluster"
	"github.com/stackato/stackato/agent/datadir"
	"github.com/stackato/stackato/agent/node"
	"github.com/stackato/stackato/console"
	"github.com/stackato/stackato/controller/api"
	"github.com/stackato/stackato/controller/deploy"
	"github.com/stackato/stackato/controller/health"
	"github.com/stackato/stackato/controller/logcache"
	"github.com/stackato/stackato/controller/osb"
	"github.com/stackato/stackato/controller/shell"
	"github.com/stackato/stackato/controller/staging"
	"github.com/stackato/stackato/controller/state"
	"github.com/stackato/stackato/controller/uaa"
	"github.com/stackato/stackato/jobs"
	"github.com/stackato/stackato/services/broker"
	"github.com/stackato/stackato/wire/dataservice"
	"github.com/stackato/stackato/wire/logs"
)

// parts are what answers developers and nodes.
type parts struct {
	uaa    *uaa.Server
	api    *api.API
	stager *staging.Stager
	specs  *deploy.Specs
	health *health.Manager
	// console serves people with browsers.
	console *console.Console
	// shell lets developers into the containers of their apps.
	shell *shell.Shell
	// services has brokers do what the state asks for.
	services *osb.Worker
	data     *broker.Broker // of the cluster's own services
	// deployer is nil before this node was Primary for the first time.
	deployer atomic.Pointer[deploy.Deployer]
}

// makeParts makes them and what is served for each system host.
func (c *cloud) makeParts() {
	env := c.env
	c.uaa = uaa.New(uaa.Config{
		State: c.store, Sealer: sealer{env.Ring}, Admin: env.Cluster,
		URL: c.url("uaa"), LoginURL: c.url("login"), Logger: env.Logger, Now: c.now,
		Redirects: map[string]string{uaa.ClientConsole: c.url("console") + console.CallbackPath},
	})
	c.stager = staging.New(staging.Config{
		State:  func(term uint64) staging.State { return c.asTerm(term) },
		Nomad:  c.nomad,
		Blobs:  c.blobs,
		Sealer: sealer{env.Ring}, Settings: c.stagingSettings,
		Say: c.say, Log: env.Logger, Now: c.now,
	})
	c.specs = deploy.NewSpecs(deploy.SpecConfig{
		State: c.store, Placement: c.nomad, Sealer: sealer{env.Ring}, Blobs: c.blobs,
		APIURL:       func() string { return c.url("api") },
		Certificates: c.settings.certificates,
		Server: func(v *state.View, instance string) string {
			row, _ := v.DataServerOf(instance)
			if row.Group != "" {
				return dataservice.AnyNode(row.Port)
			}
			n, err := c.nodes.find(row.Node)
			if err != nil || row.Role == string(node.Filesystem) {
				return "" // none of ours, its node is gone, or it has no server
			}
			return net.JoinHostPort(n.Address, strconv.Itoa(row.Port))
		},
	})
	c.data = c.newDataServices()
	brokers := osb.NewClient(noBroker, c.data.Transport())
	c.services = osb.New(osb.Config{State: c.store, Sealer: sealer{env.Ring}, Client: brokers, NewID: uuid.NewString, Now: c.now, Logger: env.Logger})
	c.api = api.New(api.Config{
		State: c.store, Verify: verifier{c.uaa}, Domain: env.Domain, ExternalURL: c.url("api"),
		Links: api.Links{
			Login: c.url("login"), UAA: c.url("uaa"), LogCache: c.url("log-cache"), LogStream: c.url("log-stream"),
			Logging: "wss://" + c.host("doppler") + ":443", // clients want the port
			AppSSH:  c.host("ssh") + ":443", SSHFingerprint: c.sshFingerprint,
		},
		BlobStore: c.blobs, Packages: c.packages, Sealer: sealer{env.Ring},
		Instances: c.instances, Brokers: brokers, Data: c.data.Access(), Logs: env.Logs, RateLimits: c.settings.rateLimits,
		Cluster:      newOperator(datadir.Dir(filepath.Dir(env.Dir)).Socket()),
		PushShowsLog: c.settings.pushShowsLog, Now: c.now, Logger: env.Logger,
		Unplaced: func(ctx context.Context, process, version string) (string, error) {
			return c.unplaced(ctx, jobs.AppID(process, version))
		},
	})
	c.health = health.New(health.Config{
		State:     func(term uint64) health.State { return c.asTerm(term) },
		Instances: c.instances, Resync: c.resync, Unplaced: c.unplaced, Log: env.Logger, Now: c.now,
	})
	c.instances.OnChange(c.health.Observe)
	logCache := logcache.Config{Nodes: c.nodes, Allowed: c.mayReadLogs, Tags: c.logTags, Log: env.Logger}
	logReads, streams := logcache.New(logCache), logcache.NewStreams(logCache)
	c.console = console.New(console.Config{
		URL: c.url("console"), LoginURL: c.url("login"), Login: c.uaa, API: c.api.Handler(), Logs: logReads,
		Sealer: sealer{env.Ring}, State: c.store, Instances: c.instances, Logger: env.Logger, Now: c.now,
	})
	c.shell = shell.New(shell.Config{HostKey: env.Cluster.SSHKey, Enter: c.enter, Log: env.Logger})
	c.web = c.byHost(map[string]http.Handler{
		"api": c.api.Handler(), "login": c.uaa, "uaa": c.uaa,
		"log-cache": logReads, "log-stream": streams, "doppler": streams,
		"console": c.console.Handler(), "ssh": c.shell,
	})
}

// resync makes the deployer put right what differs.
func (c *cloud) resync() {
	if d := c.deployer.Load(); d != nil {
		d.Resync()
	}
}

// unplaced says why instances of a job are nowhere, "" if that is not known.
func (c *cloud) unplaced(ctx context.Context, job string) (string, error) {
	return deploy.WhyDown(ctx, c.nomad, job, c.nodes.zones(), c.images())
}

// now is the node's clock, in UTC as the API shows times.
func (c *cloud) now() time.Time { return c.env.Now().UTC() }

// url is where clients see a system host.
func (c *cloud) url(label string) string { return "https://" + c.host(label) }

// asTerm returns a store for the Primary's work; term 0 is every controller's.
func (c *cloud) asTerm(term uint64) *state.Store {
	if term == 0 {
		return c.store
	}
	return c.store.AsTerm(term)
}

// say writes a line of staging into an app's log, tell one of the API.
func (c *cloud) say(app, line string)  { c.write(logs.SourceStaging, app, line) }
func (c *cloud) tell(app, line string) { c.write(logs.SourceAPI, app, line) }

func (c *cloud) write(source, app, line string) {
	c.env.Logs.Append(logs.Line{Time: c.now().UnixNano(), AppGUID: app, SourceType: source, InstanceID: "0", Message: []byte(line)})
}

func (c *cloud) stagingSettings() staging.Settings {
	return staging.Settings{
		Certificates: c.settings.certificates(),
		HTTPProxy:    c.settings.text(cluster.SettingStagingProxy), NoProxy: c.settings.text(cluster.SettingStagingNoProxy),
		APIURL: c.url("api"), Zones: c.nodes.zones(), Images: c.images(),
	}
}

// mayReadLogs implements logcache.Config.Allowed.
func (c *cloud) mayReadLogs(ctx context.Context, r *http.Request, appGUID string) error {
	return c.api.MayReadApp(ctx, r, appGUID)
}

// logTags implements logcache.Config.Tags with the names that Cloud Foundry gives
// them.
func (c *cloud) logTags(appGUID string) map[string]string {
	o, found := deploy.OwnerOf(c.store.Local(), appGUID)
	if !found {
		return nil
	}
	return map[string]string{
		"app_id": o.App.GUID, "app_name": o.App.Name, "space_id": o.Space.GUID, "space_name": o.Space.Name,
		"organization_id": o.Org.GUID, "organization_name": o.Org.Name,
	}
}

// verifier implements api.Verifier.
type verifier struct{ uaa *uaa.Server }

// Verify implements api.Verifier.
func (v verifier) Verify(ctx context.Context, bearer string) (api.Identity, error) {
	id, err := v.uaa.Verify(ctx, bearer)
	return identity(id), err
}

func identity(id uaa.Identity) api.Identity {
	return api.Identity{UserID: id.UserID, UserName: id.UserName, Origin: id.Origin, ClientID: id.ClientID, Scopes: id.Scopes}
}
