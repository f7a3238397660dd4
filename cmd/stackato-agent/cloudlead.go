package main

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/stackato/stackato/agent/cluster"
	"github.com/stackato/stackato/controller/blob"
	"github.com/stackato/stackato/controller/deploy"
	"github.com/stackato/stackato/wire/rpcerr"
)

// Times of what only the Primary does.
const (
	maintainEvery = time.Hour
	againAfter    = time.Second // something failed
)

// Lead implements platform.CloudController.
func (c *cloud) Lead(ctx context.Context, term uint64) {
	var all sync.WaitGroup // each goes on until leadership ends
	keep := func(name string, run func(ctx context.Context, term uint64) error) {
		all.Go(func() { c.again(ctx, name, func() error { return run(ctx, term) }) })
	}
	all.Go(func() { c.maintain(ctx) })
	keep("staging", c.stager.Run)
	keep("health", c.health.Run)
	keep("jobs of the API", c.api.RunJobs)
	keep("service operations", c.services.Run)
	keep("servers of data services", c.data.Keep)
	keep("offer of data services", c.data.Offer)
	keep("backups of data services", c.data.Backup)
	for _, err := c.nomadToken(); err != nil && ctx.Err() == nil; _, err = c.nomadToken() {
		pause(ctx, 100*time.Millisecond)
	}
	deployer := deploy.New(deploy.Config{
		State: func(term uint64) deploy.State { return c.asTerm(term) },
		Nomad: c.nomad, Instances: c.instances, Image: c.settings.image, Zones: c.nodes.zones, StackMeta: true, Images: c.images, Retiring: c.nodes.retiring,
		Say: c.tell, Log: c.env.Logger, Now: c.now,
	})
	c.deployer.Store(deployer)
	all.Go(func() { deploy.AnnounceStacks(ctx, c.nomad, c.instances.Images, c.env.Logger) })
	keep("deployments", deployer.Run)
	all.Wait()
}

// again runs a part anew when it fails, until ctx is done.
func (c *cloud) again(ctx context.Context, name string, run func() error) {
	for ctx.Err() == nil {
		if err := run(); err != nil && ctx.Err() == nil {
			c.env.Logger.Error("a part of the Primary's work failed; it is begun anew", "part", name, "err", err)
		}
		pause(ctx, againAfter)
	}
}

// maintain makes what a new cluster lacks and replaces signing keys that are
// old.
func (c *cloud) maintain(ctx context.Context) {
	for ctx.Err() == nil {
		if err := c.maintainOnce(ctx); err != nil && ctx.Err() == nil {
			c.env.Logger.Warn("make what a new cluster begins with; will go on trying", "err", err)
			pause(ctx, againAfter)
			continue
		}
		pause(ctx, maintainEvery)
	}
}

func (c *cloud) maintainOnce(ctx context.Context) error {
	for _, do := range []func(context.Context) error{c.store.AdoptRules, c.api.Seed, c.uaa.Maintain, c.pruneMatches} {
		if err := do(ctx); err != nil {
			return err
		}
	}
	return errors.Join(
		c.nameImage(ctx, cluster.SettingStackImage, "/usr/share/stackato/stack-image"),
		c.nameImage(ctx, cluster.SettingServicesImage, "/usr/share/stackato/services-image"))
}

// nameImage sets a setting to the image whose name a package has put into a file,
// unless the cluster uses another.
func (c *cloud) nameImage(ctx context.Context, setting, file string) error {
	name, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) || c.settings.text(setting) != "" {
		return nil
	}
	if err != nil {
		return err
	}
	value, err := json.Marshal(strings.TrimSpace(string(name)))
	if err != nil {
		return err
	}
	unset := uint64(0)
	_, err = c.env.Cluster.PutSetting(ctx, setting, value, false, &unset)
	if errors.Is(err, rpcerr.Conflict) {
		return nil // an operator was faster
	}
	return err
}

// pruneMatches forgets which large files packages hold whose space or blob is
// gone.
func (c *cloud) pruneMatches(ctx context.Context) error {
	v, err := c.store.Read(ctx)
	if err != nil {
		return err
	}
	return blob.StateIndex{State: c.store}.Prune(ctx, c.blobs, func(guid string) bool { _, ok := v.Space(guid); return ok })
}

// pause waits for about d, or until ctx is done.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d*3/4 + rand.N(d/2)):
	}
}
