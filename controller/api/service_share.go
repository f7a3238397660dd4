package api

import (
	"context"
	"slices"
	"time"

	"github.com/stackato/stackato/controller/auth"
	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
)

func (r *request) spacesWithInstance(i cf.ServiceInstance) related {
	return related{toMany(i.SharedSpaces).Data, links{"self": {Href: r.link("/v3/service_instances/", i.GUID, "/relationships/shared_spaces")}}}
}

func listServiceSpaces(r *request, i cf.ServiceInstance) (response, error) {
	return ok(struct {
		related
		Included map[string]any `json:"included,omitempty"`
	}{r.spacesWithInstance(i), r.includedSpacesOf(r.query.Has("fields[space]"), r.query.Has("fields[space.organization]"), i.SharedSpaces)})
}

func shareServiceInstance(r *request, i cf.ServiceInstance) (response, error) {
	var body relations
	if err := r.decode(&body); err != nil {
		return response{}, err
	}
	if f, _ := r.view.FeatureFlag("service_instance_sharing"); !f.Enabled {
		return response{}, featureDisabled(f)
	}
	p, _ := r.view.ServicePlan(i.PlanGUID)
	if o, _ := r.view.ServiceOffering(p.OfferingGUID); !o.Shareable {
		return response{}, cf.ErrUnprocessable.With("The service instance could not be shared as the service offering does not support it: %s", i.Name)
	}
	for _, guid := range body.guids() {
		if r.inSpace(guid, auth.SpaceRead, auth.ServiceWrite, "Space") != nil {
			return response{}, cf.ErrUnprocessable.With("Unable to share service instance '%s' with spaces ['%s']. Ensure the spaces exist and that you have access to them.", i.Name, guid)
		}
	}
	e := r.event("audit.service_instance.share", serviceParty(i), i.SpaceGUID, map[string]any{"target_space_guids": body.guids()})
	i, err := state.ShareServiceInstance.Do(state.WithEvent(r.Context(), e), r.store(), state.ServiceSharing{GUID: i.GUID, Add: body.guids(), At: r.now})
	if err != nil {
		return response{}, err
	}
	return ok(r.spacesWithInstance(i))
}

func unshareServiceInstance(r *request, i cf.ServiceInstance) (response, error) {
	space := r.PathValue("space")
	if slices.Contains(i.SharedSpaces, space) {
		if err := r.unbindShare(i, space); err != nil {
			return response{}, err
		}
	}
	e := r.event("audit.service_instance.unshare", serviceParty(i), i.SpaceGUID, map[string]any{"target_space_guid": space})
	if _, err := state.ShareServiceInstance.Do(state.WithEvent(r.Context(), e), r.store(), state.ServiceSharing{GUID: i.GUID, Remove: space, At: r.now}); err != nil {
		return response{}, err
	}
	return noContent()
}

// unbindWithin is how long the end of a share waits for the broker: this call has no job.
const unbindWithin = 30 * time.Second

// unbindShare ends the bindings of a space's apps to an instance that is shared with it.
func (r *request) unbindShare(i cf.ServiceInstance, space string) error {
	ctx, cancel := context.WithTimeout(r.Context(), unbindWithin)
	defer cancel()
	for v := r.view; ; v = r.store().Local() {
		bound := v.BrokeredOfShare(i.GUID, space)
		if len(bound) == 0 {
			return nil
		}
		if err := r.store().Release(r.Context(), bound, r.now, r.api.NewGUID, r.now); err != nil {
			return err
		}
		if r.store().Await(ctx, func(v *state.View) bool { return !v.Releasing(v.BrokeredOfShare(i.GUID, space)) }) != nil || ctx.Err() != nil {
			return cf.ErrUnprocessable.With("The service broker is still unbinding the apps of that space from %s. Unshare it again when that is done.", i.Name)
		}
	}
}

func listServiceSharing(r *request, i cf.ServiceInstance) (response, error) {
	type usage struct {
		Space     relationData `json:"space"`
		BoundApps int          `json:"bound_app_count"`
	}
	out := []usage{}
	for _, space := range i.SharedSpaces {
		out = append(out, usage{relationData{space}, len(r.view.BrokeredOfShare(i.GUID, space))})
	}
	return ok(map[string]any{"usage_summary": out})
}
