package schemas

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sync/errgroup"

	"ottla/internal/schema"
)

// GlobalScope has the settings that all contexts inherit.
const GlobalScope = ":.__GLOBAL:"

// parallelRequests is how many subjects are read at a time.
const parallelRequests = 8

// A Snapshot has all of a registry that the client may read. It is not of a single moment.
type Snapshot struct {
	Versions []Version         // by subject and number, with the softly deleted ones
	Configs  map[string]Config // by scope, of those that have their own
}

// Snapshot reads all contexts of a registry, with the requests that all implementations have.
func (r *Registry) Snapshot(ctx context.Context) (*Snapshot, error) {
	contexts, subjects, err := r.scopes(ctx)
	if err != nil {
		return nil, err
	}
	s := &Snapshot{Configs: map[string]Config{}}
	var mu sync.Mutex // of s.Configs
	reading, ctx := errgroup.WithContext(ctx)
	reading.SetLimit(parallelRequests)
	for _, scope := range slices.Concat(contexts, subjects) {
		reading.Go(func() error {
			config, own, err := r.OwnConfig(ctx, scope)
			if own {
				mu.Lock()
				defer mu.Unlock()
				s.Configs[scope] = config
			}
			if scope == GlobalScope && hasStatus(err, http.StatusUnprocessableEntity) { // a registry without that context
				return nil
			}
			return err
		})
	}
	versions := make([][]Version, len(subjects))
	for i, subject := range subjects {
		reading.Go(func() (err error) {
			versions[i], err = r.Versions(ctx, subject, true)
			// An alias responds with the versions of its target.
			versions[i] = slices.DeleteFunc(versions[i], func(v Version) bool { return v.Subject != subject })
			return err
		})
	}
	if err := reading.Wait(); err != nil {
		return nil, err
	}
	s.Versions = slices.Concat(versions...)
	return s, nil
}

// scopes returns the contexts of a registry as scopes, and its subjects, sorted.
func (r *Registry) scopes(ctx context.Context) (contexts, subjects []string, err error) {
	names, err := list(ctx, r, request{what: "list contexts", path: "/contexts"}, itself[string])
	if err != nil && !IsNotFound(err) { // Karapace has no contexts
		return nil, nil, err
	}
	for _, name := range append(names, schema.DefaultContext) {
		scope := schema.JoinSubject(name, "")
		if slices.Contains(contexts, scope) {
			continue
		}
		query := url.Values{"deleted": {"true"}, "limit": {strconv.Itoa(longPageSize)}}
		if scope != "" {
			query.Set("subjectPrefix", scope)
		}
		listed, err := list(ctx, r, request{what: "list subjects", path: "/subjects", query: query}, itself[string])
		if err != nil {
			return nil, nil, err
		}
		contexts, subjects = append(contexts, scope), append(subjects, listed...)
	}
	slices.Sort(subjects)
	return append(contexts, GlobalScope), slices.Compact(subjects), nil
}

// Running reports whether a cluster runs its registry. An error means that this is not known.
func (r *Registry) Running(ctx context.Context) (bool, error) {
	err := r.do(ctx, request{what: "find the schema registry", method: http.MethodGet, path: "/v1/metadata/version"}, nil)
	if errors.Is(err, ErrOff) {
		return false, nil
	}
	return err == nil, err
}
