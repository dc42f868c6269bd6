package schemas

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
)

// Records may name the ids of subjects that an import excludes, or that the source has deleted
// permanently. Another schema under such an id would decode them wrongly. So an import has each
// context continue behind the highest id that the source has assigned.

// lastIDs returns the highest id of each context that has versions, by its scope. A registry that
// does not tell it is taken to have assigned none beyond those of the versions.
func (r *Registry) lastIDs(ctx context.Context, versions []Version) (map[string]int32, error) {
	highest := map[string]Version{}
	for _, v := range versions {
		if scope := contextScope(v.Subject); v.ID > highest[scope].ID {
			highest[scope] = v
		}
	}
	ids := map[string]int32{}
	for scope, v := range highest {
		var response struct {
			MaxID int32 `json:"maxId"`
		}
		query := url.Values{"fetchMaxId": {"true"}}
		if scope != "" {
			query.Set("subject", v.Subject)
		}
		req := request{what: "get the highest id of " + describe(scope), method: http.MethodGet, path: fmt.Sprintf("/schemas/ids/%d", v.ID), query: query}
		if err := r.do(ctx, req, &response); err != nil && !IsNotFound(err) {
			return nil, err
		}
		ids[scope] = max(v.ID, response.MaxID)
	}
	return ids, nil
}

type lastIDBody struct {
	ID int32 `json:"id"`
}

const lastIDPath = "/ottla/last-id"

// planReservations notes the contexts that would not continue behind the source's last ids.
func (p *ImportPlan) planReservations(ctx context.Context, lastIDs map[string]int32) error {
	p.reservations = maps.Clone(lastIDs)
	for _, v := range p.versions {
		if scope := contextScope(v.Subject); v.ID == lastIDs[scope] {
			delete(p.reservations, scope)
		}
	}
	for _, scope := range slices.Sorted(maps.Keys(p.reservations)) {
		var own lastIDBody
		if err := p.to.do(ctx, request{what: "get the last id of " + describe(scope), method: http.MethodGet, path: settingPath(lastIDPath, scope)}, &own); err != nil {
			return err
		}
		if own.ID >= lastIDs[scope] {
			delete(p.reservations, scope)
			continue
		}
		if err := p.checkWritable(ctx, scope); err != nil {
			return err
		}
		p.notef("%s assigns no id up to %d, which the source has used", describe(scope), lastIDs[scope])
	}
	return nil
}

func (p *ImportPlan) reserve(ctx context.Context) error {
	for scope, id := range p.reservations {
		req := request{what: "reserve the ids of " + describe(scope), method: http.MethodPut, path: settingPath(lastIDPath, scope), body: lastIDBody{id}}
		if err := p.to.do(ctx, req, nil); err != nil {
			return err
		}
	}
	return nil
}
