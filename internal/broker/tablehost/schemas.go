package tablehost

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ottla/internal/config"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/schema"
	"ottla/internal/schema/budget"
	"ottla/internal/schema/registry"
	"ottla/internal/schema/registry/state"
	"ottla/internal/table"
)

// registryTimeout bounds a lookup, so that an unavailable registry holds up no other table.
const registryTimeout = 10 * time.Second

// schemas implements [table.Schemas].
type schemas struct {
	registry *registry.Registry
	view     *view.View
}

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
		if id.Number > 0 && !r.belongs(s, versions, subject) {
			return nil, fmt.Errorf("no subject of the topic has or references it; if it is meant, register it under %s", subject)
		}
		return versions[0], nil
	})
	return parsed, err
}

// belongs reports whether a subject of the same topic as own has or references one of versions. If
// the topic's settings name its subjects after their records, any subject without a topic counts.
func (r schemas) belongs(s *state.State, versions []*state.Version, own string) bool {
	_, own = schema.SplitSubject(own)
	topic, subjects := schema.SubjectTopic(own), s.Dependents(versions)
	for _, v := range versions {
		subjects = append(subjects, v.Subject)
	}
	settings := r.view.Config().Topic(r.view.Image().Config(metadata.TopicResource(topic)))
	byRecord := settings.String("confluent.value.subject.name.strategy") == config.RecordNameStrategy ||
		settings.String("confluent.key.subject.name.strategy") == config.RecordNameStrategy
	return slices.ContainsFunc(subjects, func(subject string) bool {
		_, name := schema.SplitSubject(subject)
		prefix, _, isOfRecord := schema.SplitRecordSubject(name)
		return schema.SubjectTopic(name) == topic || isOfRecord && prefix == topic || byRecord && !strings.Contains(name, "-")
	})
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
