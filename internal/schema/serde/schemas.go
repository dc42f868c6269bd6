package serde

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/schema"
	"ottla/internal/schema/budget"
	"ottla/internal/schema/registry/state"
)

const (
	// fetchTimeout is how long the registry may take for a schema and all that it refers to.
	fetchTimeout = 2 * time.Second
	// builtInTimeout is fetchTimeout for the cluster's own registry, which reports its failures
	// after five seconds.
	builtInTimeout = 6 * time.Second
	// silence is how long a registry is left alone that did not answer. Whoever shows records waits
	// at most fetchTimeout in each silence.
	silence = 15 * time.Second
	// retryAfter is when a schema is asked for again that could not be had.
	retryAfter = time.Minute
	// maxFailures is how many such schemas are remembered. If there are more, the records are
	// hardly from serialisers, and the registry gets a silence too.
	maxFailures = 1000
	// maxCached is the memory for parsed schemas without a budget, in bytes.
	maxCached = 128 << 20
)

// A Registry reads records by the schemas of one schema registry. Many goroutines may use it.
type Registry struct {
	client     *sr.Client
	timeout    time.Duration
	builtIn    bool          // see Over
	discovered bool          // see Discover
	responded  atomic.Bool   // at least once, so it exists
	budget     budget.Budget // see SetBudget

	mu struct {
		sync.Mutex
		schemas map[reference]cached
		size    int64 // of the schemas, in bytes
		failed  map[reference]failure
		silent  failure // of the registry as a whole
	}
}

// A reference is what a schema is looked up by. If topic is set, its subject selects the context.
type reference struct {
	id            schema.ID
	topic, suffix string // suffix is -key or -value
	guessed       bool   // the bytes may only resemble an id, so a subject must belong to the topic
}

// A cached schema is a parsed one.
type cached struct {
	schema.Schema
	size int64 // in bytes of memory
}

// A failure is the reason why there is no schema. It counts until a time.
type failure struct {
	err   error
	until time.Time
}

// Open returns the registry at an address such as https://user:password@registry:8081. It is first
// asked when a record names a schema. For an empty address Open returns nil.
func Open(address string) (*Registry, error) {
	if address == "" {
		return nil, nil
	}
	if err := CheckAddress(address); err != nil {
		return nil, err
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.DisableKeepAlives = true // each schema is asked for once
	return open(address, transport, fetchTimeout), nil
}

// CheckAddress fails unless an address is an HTTP or HTTPS URL. The error does not quote it, since
// it may have a password.
func CheckAddress(address string) error {
	if u, err := url.Parse(address); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return errors.New("the schema registry's address is not like http://registry:8081 or https://user:password@registry")
	}
	return nil
}

// BuiltInAddress stands for the registry of a cluster, in requests to a transport that needs no
// address.
const BuiltInAddress = "http://built-in"

// Over returns the registry of a cluster, which a transport reaches. Like one from [Open], it takes
// all bytes that start like an id for one.
func Over(transport http.RoundTripper) *Registry {
	r := open(BuiltInAddress, transport, builtInTimeout)
	r.builtIn = true
	return r
}

// Discover is [Over] for a user who has not asked for decoding, so it reports no schema unless
// there is evidence of one. If the transport fails with [ErrNoRegistry], no record has a schema.
// An id in front of the bytes counts only if one of its subjects belongs to the record's topic: a
// big-endian number also starts with a zero.
func Discover(transport http.RoundTripper) *Registry {
	r := Over(transport)
	r.discovered = true
	return r
}

func open(address string, transport http.RoundTripper, timeout time.Duration) *Registry {
	r := &Registry{client: NewClient(address, transport, 2*state.MaxRecordBytes), timeout: timeout}
	r.mu.schemas, r.mu.failed = map[reference]cached{}, map[reference]failure{}
	return r
}

// SetBudget has the registry parse and cache schemas within a node's budget. It must precede all
// other calls.
func (r *Registry) SetBudget(b budget.Budget) { r.budget = b }

// NewClient returns a client of the registry at an address. A response of more than maxBytes fails
// with an *[http.MaxBytesError].
func NewClient(address string, transport http.RoundTripper, maxBytes int64) *sr.Client {
	client, err := sr.NewClient(sr.URLs(address), sr.UserAgent("ottla"), sr.HTTPClient(&http.Client{Transport: limited{transport, maxBytes}}))
	if err != nil {
		panic(fmt.Sprintf("serde: make a client: %v", err)) // only other options can be invalid
	}
	return client
}

// limited ends a response that is too long.
type limited struct {
	http.RoundTripper
	maxBytes int64
}

func (l limited) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := l.RoundTripper.RoundTrip(req)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, l.maxBytes)
	}
	return resp, err
}

// lookup returns a schema. It asks the registry if the schema is new.
func (r *Registry) lookup(ctx context.Context, ref reference) (schema.Schema, error) {
	if d, err := r.known(ref); d != nil || err != nil {
		return d, err
	}
	limit, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	s, err := r.fetch(limit, ref)
	if err != nil && ctx.Err() != nil { // the caller has gone, which says nothing about the registry
		return nil, errSilent
	}
	r.remember(ref, s, err)
	return s.Schema, err
}

// known returns a schema that is remembered, or why there is none; nil and nil if that is not
// known.
func (r *Registry) known(ref reference) (schema.Schema, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s, ok := r.mu.schemas[ref]; ok {
		return s.Schema, nil
	}
	now := time.Now()
	if f := r.mu.failed[ref]; now.Before(f.until) {
		return nil, f.err
	}
	if now.Before(r.mu.silent.until) {
		return nil, r.mu.silent.err
	}
	return nil, nil
}

func (r *Registry) remember(ref reference, s cached, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if err == nil {
		if old, ok := r.mu.schemas[ref]; ok { // another goroutine was quicker
			r.mu.size -= old.size
			delete(r.mu.schemas, ref)
		}
		for other, old := range r.mu.schemas { // any will do: it can be asked for again
			if r.mu.size+s.size <= cmp.Or(r.budget.ConsoleCache, maxCached) || len(r.mu.schemas) == 1 { // a key and a value need two
				break
			}
			delete(r.mu.schemas, other)
			r.mu.size -= old.size
		}
		r.mu.schemas[ref] = s
		r.mu.size += s.size
		delete(r.mu.failed, ref)
		return
	}
	if errors.Is(err, ErrNoRegistry) || errors.Is(err, budget.ErrBusy) {
		r.mu.silent = failure{err, now.Add(silence)}
		return
	}
	if errors.Is(err, errSilent) {
		r.mu.silent = failure{err, now.Add(silence)}
	}
	if len(r.mu.failed) >= maxFailures {
		maps.DeleteFunc(r.mu.failed, func(_ reference, f failure) bool { return now.After(f.until) })
	}
	if len(r.mu.failed) >= maxFailures {
		r.mu.silent = failure{errUnknown, now.Add(silence)}
		return
	}
	r.mu.failed[ref] = failure{err, now.Add(retryAfter)}
}
