package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
	"github.com/stackato/stackato/jobs"
	"github.com/stackato/stackato/services/engine"
)

// wantedImage is the image that the settings name for a server. If an operator's own is not named any more, the server keeps it.
func (b *Broker) wantedImage(row cf.DataServer) string {
	if e, _ := b.engineOf(row.Service); e.Offering.Script != "" {
		return cmp.Or(e.Offering.Image, row.Image)
	}
	return b.Image()
}

// imageFor is what a server runs in: the image of the settings, unless the server did not start in that one with
// the data that it has.
func (b *Broker) imageFor(row cf.DataServer) string {
	if image := b.wantedImage(row); image != row.RefusedImage || row.Image == "" {
		return image
	}
	return row.Image
}

// start starts a server, or brings it in line. Servers of a group that has data change one after the other, so that one
// always leads. One that does not get along with a new image goes back to that in which it answered before.
func (k *Keeper) start(ctx context.Context, e Engine, row cf.DataServer, job jobs.DataServer) error {
	waits := job.Image != row.Image
	if row.Group != "" && row.HasData {
		stored, _ := k.turns.LoadOrStore(cmp.Or(e.Offering.Backend, row.Service), make(chan struct{}, 1))
		turn := stored.(chan struct{})
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
		case <-ctx.Done():
			return ctx.Err()
		}
		if now, _ := k.store.Local().DataServer(row.GUID); !now.UpdatedAt.Equal(row.UpdatedAt) {
			return nil // it has changed meanwhile: the next look is now
		}
		try, cancel := context.WithTimeout(ctx, checkWithin)
		_, _, err := k.leader(try, e, row)
		cancel()
		waits = err == nil // else there is nothing to keep up, and it may need the others to answer
	}
	if err := k.Scheduler.Run(ctx, job); err != nil || !row.HasData || !waits {
		return err
	}
	err := k.answers(ctx, e, row, job.Image)
	if job.Image == row.Image || errors.Is(err, errStarting) || err != nil && row.Image == "" {
		return err
	}
	change := state.DataServerChange{GUID: row.GUID, Image: job.Image, At: k.Now()}
	if err != nil {
		change.Image, change.RefusedImage = "", job.Image
		err = fmt.Errorf("it does not start in the image %s, and goes back to %s: %w", job.Image, row.Image, err)
	}
	_, failed := state.ChangeDataServer.Do(ctx, k.store, change)
	return errors.Join(err, failed)
}

// Waiting for a server that has started again.
const (
	rejoinsWithin   = time.Minute // or others have their turn
	convertedWithin = time.Hour   // in another image, while it runs: it may convert its data
	fails           = 5           // so often its program ends when it cannot do its work
)

// answers waits until a server answers, which was started in an image. An error is errStarting unless its program ends again
// and again, cannot be started, or is silent in a new image.
func (k *Keeper) answers(ctx context.Context, e Engine, row cf.DataServer, image string) error {
	var was string
	began := time.Now()
	for limit, ask := began.Add(rejoinsWithin), began.Add(askAfter); ; {
		runs, ends, err := k.Scheduler.Container(ctx, row.GUID)
		server, _, failed := k.address(row)
		if err = errors.Join(err, failed); err == nil && runs {
			try, end := context.WithTimeout(ctx, checkWithin)
			err = e.Check(try, server)
			end()
			if err == nil || errors.Is(err, engine.ErrFollows) {
				return nil
			}
			if row.Image != image {
				limit = time.Now().Add(rejoinsWithin)
				if time.Since(began) > convertedWithin {
					return fmt.Errorf("it does not answer: %w", err)
				}
			}
		}
		now, _ := k.store.Local().DataServer(row.GUID)
		if now.Leaving || !k.runs(row) || time.Now().After(limit) {
			return fmt.Errorf("%w: %w", errStarting, cmp.Or(err, errors.New("it has no container yet")))
		}
		if time.Now().After(ask) {
			why := k.Scheduler.Why(ctx, row.GUID)
			if ends >= fails {
				return fmt.Errorf("its program has ended %d times: %w", ends, err)
			} else if why != "" && why == was {
				return errors.New(why)
			}
			ask, was = time.Now().Add(askAfter), why
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", errStarting, ctx.Err())
		case <-time.After(checkPause):
		}
	}
}

// Troubles are sentences about servers that are not as they should be, at most so many. The Primary's broker knows them.
func (b *Broker) Troubles(v *state.View, most int) []string {
	var out []string
	for _, s := range v.DataServers() {
		n, _ := b.Nodes.Find(s.Node)
		what := fmt.Sprintf("%s on %s: ", s.Service, n.Name)
		if s.RefusedImage != "" && !s.Leaving && s.RefusedImage == b.wantedImage(s) {
			out = append(out, what+fmt.Sprintf("it does not start in the image %s, and runs on in %s", s.RefusedImage, s.Image))
		}
		if why, found := b.troubles.Load(s.GUID); found {
			out = append(out, what+why.(string))
		}
	}
	slices.Sort(out)
	return out[:min(len(out), most)]
}
