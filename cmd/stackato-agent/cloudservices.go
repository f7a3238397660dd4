package main

import (
	"context"
	"io"
	"strings"

	"github.com/google/uuid"

	"github.com/stackato/stackato/agent/children"
	"github.com/stackato/stackato/agent/cluster"
	"github.com/stackato/stackato/agent/node"
	"github.com/stackato/stackato/agent/platform"
	"github.com/stackato/stackato/agent/supervise/consul"
	"github.com/stackato/stackato/controller/deploy"
	"github.com/stackato/stackato/services"
	"github.com/stackato/stackato/services/broker"
	"github.com/stackato/stackato/wire/dataservice"
	"github.com/stackato/stackato/wire/rpcerr"
)

// newDataServices makes the broker of the cluster's own data services.
func (c *cloud) newDataServices() *broker.Broker {
	return broker.New(broker.Config{
		Engines: c.engines, State: c.store, Sealer: sealer{c.env.Ring}, Nodes: dataNodes{c.nodes}, Scheduler: deploy.Servers{Client: c.nomad}, Consul: dataConsul{c.env.Cluster},
		Image:       func() string { return c.settings.text(cluster.SettingServicesImage) },
		Certificate: c.env.Cluster.IssueServerCertificate, Authorities: c.env.Cluster.RouterAuthorities,
		BackupPolicy: func() broker.BackupPolicy {
			return broker.ParseBackupPolicy(c.env.Cluster.Setting(cluster.SettingServicesBackups))
		},
		BackupStore: c.backupStore, Domain: c.env.Domain,
		NewID: uuid.NewString, Now: c.now, Logger: c.env.Logger,
	})
}

// backupStore is the S3 store of packages and droplets, if there is one.
func (c *cloud) backupStore(instance string) (string, []string, error) {
	stores, err := c.stores.read()
	if err != nil || stores.New == nil {
		return "", nil, err
	}
	url, env := stores.New.Repository("backups/" + instance)
	return "s3:" + url, env, nil
}

// engines are the data services with the plans of the settings.
func (c *cloud) engines() []broker.Engine {
	var out []broker.Engine
	plans := broker.ParsePlans(c.env.Cluster.Setting(cluster.SettingServicesPlans))
	for _, e := range services.Engines(c.settings.text(cluster.SettingMongodImage)) {
		out = append(out, broker.Engine{Engine: e, Offering: plans.Apply(e.Describe())})
	}
	return out
}

// MayLose implements platform.CloudController.
func (c *cloud) MayLose(ctx context.Context, n node.Node, roles node.RoleSet) error {
	all, err := c.data.On(ctx, string(n.ID), roles.Strings())
	if err != nil || len(all) == 0 {
		return err
	}
	return rpcerr.New(rpcerr.Precondition, "%s holds the data of these services: %s", n.Name, strings.Join(all, ", ")).
		WithHint("delete them first, with what is bound to them (cf delete-service); kato stop ROLE only stops their servers")
}

// dataNodes implements broker.Nodes.
type dataNodes struct{ cloudNodes }

func dataNode(n node.Node) broker.Node {
	return broker.Node{ID: string(n.ID), Name: n.Name, Address: n.Address}
}

// With implements broker.Nodes.
func (d dataNodes) With(role string) []broker.Node {
	var out []broker.Node
	for _, n := range d.with(node.NewRoleSet(node.Role(role))) {
		out = append(out, dataNode(n))
	}
	return out
}

// Find implements broker.Nodes.
func (d dataNodes) Find(id string) (broker.Node, bool) {
	n, err := d.find(id)
	return dataNode(n), err == nil
}

// Has implements broker.Nodes.
func (d dataNodes) Has(id, role string) bool {
	n, err := d.find(id)
	return err == nil && n.Roles.Has(node.Role(role))
}

// Changed implements broker.Nodes.
func (d dataNodes) Changed() <-chan struct{} {
	_, changed := d.peers.Watch()
	return changed
}

// PutServer implements broker.Nodes.
func (d dataNodes) PutServer(ctx context.Context, id string, s dataservice.Server) error {
	_, err := ask(ctx, d.cloudNodes, id, platform.MethodPutServer, s)
	return err
}

// RemoveServer implements broker.Nodes.
func (d dataNodes) RemoveServer(ctx context.Context, id string, r dataservice.Removal) error {
	_, err := ask(ctx, d.cloudNodes, id, platform.MethodRemoveServer, r)
	return err
}

// FreeMB implements broker.Nodes.
func (d dataNodes) FreeMB(ctx context.Context, id, role string) (int, error) {
	room, err := ask(ctx, d.cloudNodes, id, platform.MethodRoom, dataservice.RoomRequest{Role: role})
	if err != nil {
		return 0, err
	}
	return room.FreeMB, nil
}

// Download implements broker.Nodes.
func (d dataNodes) Download(ctx context.Context, id string, r dataservice.Download) (io.ReadCloser, error) {
	return askRaw(ctx, d.cloudNodes, id, platform.MethodDownload, r, nil)
}

// dataConsul implements broker.Consul.
type dataConsul struct{ cluster *cluster.Controller }

func (d dataConsul) client() (*consul.Client, error) {
	token, _, err := d.cluster.ManagementTokens()
	return consul.NewClient(children.ConsulHTTP, token), err
}

// Grant implements broker.Consul.
func (d dataConsul) Grant(ctx context.Context, group, token string, nodes []string) error {
	c, err := d.client()
	if err != nil {
		return err
	}
	return c.GrantGroup(ctx, group, token, nodes)
}

// Revoke implements broker.Consul.
func (d dataConsul) Revoke(ctx context.Context, group string) error {
	c, err := d.client()
	if err != nil {
		return err
	}
	return c.RevokeGroup(ctx, group)
}
