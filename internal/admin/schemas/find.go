package schemas

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"ottla/internal/schema"
	"ottla/internal/schema/registry/state"
)

// Names returns the names of the subjects of all contexts that the client may read, sorted, without
// deleted ones. Unlike [Registry.Subjects] it transfers no schema from any registry.
func (r *Registry) Names(ctx context.Context) ([]string, error) {
	names, err := list(ctx, r, request{what: "list subjects", path: "/subjects", query: url.Values{"limit": {strconv.Itoa(longPageSize)}}}, itself[string])
	slices.Sort(names)
	return names, err
}

// IDs returns the ids of the schemas of all contexts that the client may read, with softly deleted
// ones. The caller owns the map.
func (r *Registry) IDs(ctx context.Context) (map[int32]bool, error) {
	query := url.Values{"deleted": {"true"}, "summary": {"true"}, "subjectPrefix": {state.AnyContext}, "limit": {strconv.Itoa(longPageSize)}}
	versions, err := list(ctx, r, request{what: "list the schema ids", path: "/schemas", query: query}, Version.String)
	ids := make(map[int32]bool, len(versions))
	for _, v := range versions {
		ids[v.ID] = true
	}
	return ids, err
}

// A Use is a version that has a certain schema.
type Use struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// UsesOfID returns the versions with an id, including softly deleted ones. subject selects the
// context, and may be "". See [IsNotFound].
func (r *Registry) UsesOfID(ctx context.Context, id int32, subject string) ([]Use, error) {
	query := flag("deleted", true)
	if subject != "" {
		query.Set("subject", subject)
	}
	return list(ctx, r, request{what: fmt.Sprintf("find schema %d", id), path: fmt.Sprintf("/schemas/ids/%d/versions", id), query: query}, itself[Use])
}

// UsesOfGUID is [Registry.UsesOfID] for a GUID, in all contexts.
func (r *Registry) UsesOfGUID(ctx context.Context, guid schema.GUID) ([]Use, error) {
	var ids []struct {
		Context string `json:"context"`
		ID      int32  `json:"id"`
	}
	if err := r.do(ctx, request{what: "find schema " + guid.String(), method: http.MethodGet, path: "/schemas/guids/" + guid.String() + "/ids"}, &ids); err != nil {
		return nil, err
	}
	var all []Use
	for _, in := range ids {
		uses, err := r.UsesOfID(ctx, in.ID, schema.JoinSubject(in.Context, ""))
		if err != nil {
			return nil, err
		}
		all = append(all, uses...)
	}
	return all, nil
}
