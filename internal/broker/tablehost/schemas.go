package tablehost

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/schema"
	"ottla/internal/schema/budget"
	"ottla/internal/schema/registry"
	"ottla/internal/schema/registry/state"
	"ottla/internal/table"
)

// registryTimeout bounds a lookup, so that an unavailable registry holds up no other table.
const registryTimeout = 10 * time.Second

// schemas implements [table.Schemas].
type schemas struct{ registry *registry.Registry }

func (r schemas) Schema(ctx context.Context, id schema.ID, subject string) (schema.Schema, error) {
	parsed, _, err := r.parse(ctx, func(s *state.State) (*state.Version, error) {
		var versions []*state.Version
		if id.Number > 0 {
			versions = s.ByID(id.Number, subject)
		} else {
			versions = s.ByGUID(id.GUID)
		}
		if len(versions) == 0 {
			return nil, fmt.Errorf("schema %v is not in the registry", id)
		}
		return versions[0], nil
	})
	return parsed, err
}

func (r schemas) Latest(ctx context.Context, subject string) (schema.Schema, schema.Type, error) {
	return r.parse(ctx, func(s *state.State) (*state.Version, error) { return s.Version(subject, state.Latest, state.Live) })
}

// parse returns the schema of the version that pick chooses.
func (r schemas) parse(ctx context.Context, pick func(*state.State) (*state.Version, error)) (schema.Schema, schema.Type, error) {
	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	var source schema.Source
	err := r.find(ctx, func(s *state.State) error {
		v, err := pick(s)
		if err == nil {
			source, err = s.Source(v)
		}
		return err
	})
	if err != nil {
		return nil, source.Type, err
	}
	parsed, err := r.registry.Parse(ctx, source)
	if err != nil && !errors.Is(err, budget.ErrBusy) && ctx.Err() == nil {
		err = fmt.Errorf("%w: %w", table.ErrNoSchema, err)
	}
	return parsed, source.Type, err
}

// find calls read with the registry's state. A failure of read is final only once the state is the
// leader's: another broker may have registered the schema a moment ago.
func (r schemas) find(ctx context.Context, read func(*state.State) error) error {
	if r.registry.View(ctx, read) == nil {
		return nil
	}
	if err := r.registry.Sync(ctx); err != nil {
		return err
	}
	return r.registry.View(ctx, func(s *state.State) error {
		if err := read(s); err != nil {
			return fmt.Errorf("%w: %w", table.ErrNoSchema, err)
		}
		return nil
	})
}
