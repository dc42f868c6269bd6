package schemas

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
)

// A registry can truncate a list without saying so: Apicurio lists 1,000 subjects, and before 3.2
// ignores paging. Ids are assigned in sequence, so the ids near the listed ones reveal the rest.

const (
	// probeDistance is how far from an id in use the others are requested. Not all can be: ids may
	// start at 100,001, and jump by millions.
	probeDistance = 50
	// maxUnlisted ends the search in a server that has a schema for every id.
	maxUnlisted = 100_000
	// roundCount divides the limits of lists that people configure.
	roundCount = 500
)

// An idKey is an id in the context with a scope.
type idKey struct {
	scope string
	id    int32
}

func (v Version) idKey() idKey { return idKey{contextScope(v.Subject), v.ID} }

func (k idKey) compare(other idKey) int {
	return cmp.Or(cmp.Compare(k.scope, other.scope), cmp.Compare(k.id, other.id))
}

func (k idKey) String() string {
	if k.scope == "" {
		return fmt.Sprint("id ", k.id)
	}
	return fmt.Sprintf("id %d in %s", k.id, k.scope)
}

func (k idKey) request(suffix string, query url.Values) request {
	if k.scope != "" {
		query.Set("subject", k.scope)
	}
	return request{what: "get " + k.String(), method: http.MethodGet, path: fmt.Sprintf("/schemas/ids/%d%s", k.id, suffix), query: query}
}

// A probe is what a registry says about an id.
type probe struct {
	idKey
	exists  bool
	refusal error     // why it does not say whether the id exists
	uses    []Version // that have the id; only their subjects and numbers are set
	hasUses bool      // it has told them, even if there are none
}

func (r *Registry) probe(ctx context.Context, key idKey) (probe, error) {
	p := probe{idKey: key}
	switch err := r.do(ctx, key.request("", url.Values{}), new(Content)); {
	case IsNotFound(err):
		return p, nil
	case isTransient(err):
		return p, err
	case err != nil:
		p.refusal = err
		return p, nil
	}
	err := r.do(ctx, key.request("/versions", flag("deleted", true)), &p.uses)
	if p.hasUses = err == nil; isUnsupported(err) {
		err = nil
	}
	// Confluent's registry searches the other contexts for an id that the default one lacks.
	p.exists = len(p.uses) == 0 || contextScope(p.uses[0].Subject) == key.scope
	return p, err
}

// probeAround returns the ids that exist besides those of the listed versions, sorted. If the
// number of subjects looks like a limit it returns the listed ids too, which unlisted subjects may
// share.
func (r *Registry) probeAround(ctx context.Context, listed []Version, n *notes) ([]probe, error) {
	seen, subjects := map[idKey]bool{}, map[string]bool{}
	for _, v := range listed {
		seen[v.idKey()], subjects[v.Subject] = true, true
	}
	var next []idKey
	used := slices.Collect(maps.Keys(seen))
	if len(subjects)%roundCount == 0 {
		next = slices.Clone(used)
	}
	for _, key := range append(used, idKey{}) {
		next = appendNeighbours(next, key, seen)
	}
	var found []probe
	var refusal error
	for len(next) > 0 {
		probes, err := RequestEach(ctx, parallelRequests, next, r.probe)
		if err != nil {
			return nil, err
		}
		next = nil
		for _, p := range probes {
			if refusal = cmp.Or(refusal, p.refusal); p.exists {
				found, next = append(found, p), appendNeighbours(next, p.idKey, seen)
			}
		}
		if len(found) > len(used)+maxUnlisted {
			return nil, fmt.Errorf("it has more than %d ids that it does not list; %s", maxUnlisted, unlistedRemedy)
		}
	}
	if refusal != nil {
		n.notef("the source may have schemas that it does not list to this user (%v)", refusal)
	}
	slices.SortFunc(found, func(a, b probe) int { return a.compare(b.idKey) })
	return found, nil
}

const unlistedRemedy = "raise the source's limit for lists, which in Apicurio is ccompat.max-subjects, or use an account that sees all subjects"

// appendNeighbours appends the ids near one that are not yet seen, and marks them.
func appendNeighbours(keys []idKey, of idKey, seen map[idKey]bool) []idKey {
	for d := int32(-probeDistance); d <= probeDistance; d++ {
		if key := (idKey{of.scope, of.id + d}); key.id > 0 && !seen[key] { // an overflow is negative
			seen[key], keys = true, append(keys, key)
		}
	}
	return keys
}

// unlisted describes the probed ids and versions that are neither listed nor excluded. Orphans are
// the ids without a version, which some registries keep after a permanent deletion.
func unlisted(probes []probe, listed []Version, o *ImportOptions) (missing, orphans []string) {
	versions, ids := indexed(listed), byID(listed)
	for _, p := range probes {
		_, isListed := ids[p.idKey]
		switch {
		case !isListed && !p.hasUses:
			missing = append(missing, p.String())
		case !isListed && len(p.uses) == 0:
			orphans = append(orphans, p.String())
		}
		for _, v := range p.uses {
			if _, ok := versions[versionKey{v.Subject, v.Number}]; !ok && !o.excludes(v.Subject) {
				missing = append(missing, v.String())
			}
		}
	}
	return missing, orphans
}

func byID(versions []Version) map[idKey]Version {
	index := make(map[idKey]Version, len(versions))
	for _, v := range versions {
		index[v.idKey()] = v
	}
	return index
}
