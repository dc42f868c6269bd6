package registry

import (
	"context"
	"fmt"
	"time"

	"ottla/internal/base/quote"
	"ottla/internal/base/sleep"
	"ottla/internal/capacity"
	"ottla/internal/schema"
	"ottla/internal/schema/budget"
	"ottla/internal/schema/formats"
	"ottla/internal/schema/registry/state"
)

const (
	// auditInterval is how often the leader looks for versions that it has not audited.
	auditInterval = 5 * time.Second
	// auditPause is how many times as long as it has parsed the audit then pauses.
	auditPause = 4
)

// Findings name the versions that another registry has stored, and that do not fully work here.
// Deleted versions are left out. The names are safe to print.
type Findings struct {
	Unparsable []string
	Encrypted  []string // see [state.Metadata.IsEncrypted]
}

// Findings returns the result of the last audit, which the caller must not change. Only the leader
// of _schemas has one.
func (r *Registry) Findings() Findings {
	if f := r.status.findings.Load(); f != nil {
		return *f
	}
	return Findings{}
}

// An auditor parses the stored versions in the background, since a replay parses none.
type auditor struct {
	registry   *Registry
	generation uint64                  // of the state at the last complete audit
	parsable   map[*state.Version]bool // the versions that need not be parsed again
}

func (a *auditor) run(ctx context.Context) {
	r := a.registry
	for sleep.For(ctx, auditInterval) == nil {
		if _, leads := r.log.Leadership(); !leads {
			a.generation, a.parsable = 0, nil
			r.status.findings.Store(nil)
		} else if generation := r.generation.Load(); generation != a.generation {
			if findings, err := a.audit(ctx); err == nil { // it fails only when ctx ends
				a.generation = generation
				r.status.findings.Store(&findings)
			}
		}
	}
}

func (a *auditor) audit(ctx context.Context) (Findings, error) {
	var versions []*state.Version
	if err := a.registry.View(ctx, func(s *state.State) error {
		for _, subject := range s.Subjects(state.AnyContext, state.Live) {
			live, _ := s.Versions(subject, state.Live) // the subject has some
			versions = append(versions, live...)
		}
		return nil
	}); err != nil {
		return Findings{}, err
	}
	name := func(v *state.Version) string { return fmt.Sprintf("%s version %d", quote.Text(v.Subject), v.Number) }
	var f Findings
	parsable := make(map[*state.Version]bool, len(versions))
	for _, v := range versions {
		if parsable[v] = a.parsable[v] || a.parse(ctx, v) == nil; !parsable[v] {
			f.Unparsable = append(f.Unparsable, name(v))
		}
		if v.Metadata.IsEncrypted() {
			f.Encrypted = append(f.Encrypted, name(v))
		}
		if err := ctx.Err(); err != nil {
			return Findings{}, err
		}
	}
	a.parsable = parsable
	return f, nil
}

// parse bypasses the cache, so that it evicts no schema that is in use. It skips a version that
// needs more memory than a new schema may.
func (a *auditor) parse(ctx context.Context, v *state.Version) error {
	var source schema.Source
	if err := a.registry.View(ctx, func(s *state.State) (err error) {
		source, err = s.Source(v)
		return err
	}); err != nil {
		return err
	}
	var took time.Duration
	err := a.registry.Budget().Parsing.Do(ctx, capacity.Unowned, func(lease *budget.Lease) error {
		if cost := formats.Cost(source); cost > lease.Ceiling() || lease.Reserve(cost) != nil {
			return lease.Err()
		}
		began := time.Now()
		_, err := formats.Parse(source)
		took = time.Since(began)
		return err
	})
	_ = sleep.For(ctx, auditPause*took) // the caller checks ctx
	return err
}
