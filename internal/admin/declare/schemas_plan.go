package declare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"ottla/internal/admin/schemas"
	"ottla/internal/protocol/records"
	"ottla/internal/schema/registry/state"
)

// A schemaPlanner carries out the declared schemas on a model of the registry. That validates them,
// and tells the number that each version will have.
type schemaPlanner struct {
	*planner
	declared subjects
	actual   *schemas.Snapshot
	live     map[string][]schemas.Version // before the plan
	model    *schemas.Model

	numbers map[labeled]int32 // in the registry; 0 while the version is being planned
	added   map[string]bool   // the subjects that get a version
	kept    map[subjectID]bool
}

type labeled struct {
	subject string
	label   int32
}

type subjectID struct {
	subject string
	id      int32
}

func (s subjects) plan(ctx context.Context, p *planner) error {
	if len(s) == 0 {
		return nil
	}
	actual, err := p.registry.Snapshot(ctx, sortedKeys(s)...)
	if err != nil {
		return err
	}
	copies, err := p.mirrored(ctx)
	if err != nil {
		return err
	}
	if copies.copiesTopic(records.SchemasTopic) {
		p.notef("the schemas stay as they are while mirror %s copies them", copies.schemasMirror().Name)
		return nil
	}
	model, err := schemas.NewModel(actual)
	if err != nil {
		return err
	}
	sp := &schemaPlanner{p, s, actual, liveVersions(actual), model, map[labeled]int32{}, map[string]bool{}, map[subjectID]bool{}}
	for _, name := range sortedKeys(s) {
		if err := sp.planLevel(name); err != nil {
			return s[name].at.errorf("%s", err)
		}
	}
	for _, name := range sortedKeys(s) {
		if _, err := sp.planVersion(name, len(s[name].versions)-1); err != nil {
			return err
		}
	}
	if copies.schemasMirror() == nil {
		sp.planDeletions()
	}
	return nil
}

func (p *schemaPlanner) planLevel(name string) error {
	config, own := p.actual.Configs[name]
	s := Step{Action: Update, Resource: "subject " + name}
	if state.IsContext(name) {
		s.Resource = "schema context " + cmp.Or(name, defaultContextKey)
	}
	before, level := string(config.Level), p.declared[name].level
	if !own {
		before = notSet
	}
	switch {
	case own && p.onlyAdds():
	case level != "" && level != config.Level:
		s.extends = !own
		s.Details = []string{changed("compatibility", before, level)}
		s.run = unvalidated(func(ctx context.Context) error { return p.registry.SetConfig(ctx, name, schemas.Config{Level: level}) })
		p.add(s)
		return p.model.SetConfig(name, schemas.Config{Level: level})
	case level == "" && own && config == schemas.Config{Level: config.Level}: // files have no other settings
		s.Details, s.deletions = []string{changed("compatibility", before, notSet)}, 1
		s.run = unvalidated(func(ctx context.Context) error { return p.registry.ResetConfig(ctx, name) })
		p.add(s)
	}
	return nil
}

// planVersion plans a subject's versions up to the one at index i, each after those that it
// references. It returns the number of that one in the registry.
func (p *schemaPlanner) planVersion(name string, i int) (number int32, err error) {
	if i < 0 {
		return 0, nil
	}
	v := p.declared[name].versions[i]
	key := labeled{name, v.label}
	if number, seen := p.numbers[key]; seen {
		if number == 0 {
			return 0, v.at.errorf("version %d of %s references itself, directly or not", v.label, name)
		}
		return number, nil
	}
	p.numbers[key] = 0
	if _, err := p.planVersion(name, i-1); err != nil {
		return 0, err
	}
	content := v.content
	content.References = slices.Clone(content.References)
	for j, r := range content.References {
		target := state.Qualify(r.Subject, name)
		if k := slices.IndexFunc(p.declared[target].versions, func(v version) bool { return v.label == r.Version }); k >= 0 {
			if content.References[j].Version, err = p.planVersion(target, k); err != nil {
				return 0, err
			}
		}
	}
	if p.numbers[key], err = p.planContent(name, content); err != nil {
		return 0, v.at.errorf("%s: %s", name, err)
	}
	return p.numbers[key], nil
}

// planContent returns the number of a schema in a subject, and plans to register it if it is new.
func (p *schemaPlanner) planContent(name string, c schemas.Content) (int32, error) {
	number, id, err := p.model.Lookup(name, c)
	if err == nil && number == 0 && c.Metadata.Property(versionProperty) != "" {
		c.Metadata = new(*c.Metadata)
		c.Metadata.Properties = maps.Clone(c.Metadata.Properties)
		c.Metadata.Properties[versionProperty] = "0" // which stands for any number
		number, id, err = p.model.Lookup(name, c)
	}
	switch {
	case err != nil:
		return 0, err
	case number == 0:
		return p.planRegistration(name, c)
	case p.added[name] && slices.ContainsFunc(p.live[name], func(v schemas.Version) bool { return v.Number == number }):
		return 0, fmt.Errorf("the registry has this schema as version %d, but lacks one that is listed before it, which would become the latest; add new versions at the end", number)
	}
	p.kept[subjectID{name, id}] = true
	return number, nil
}

// versionProperty is the metadata property in which a schema may have its own version number.
const versionProperty = "confluent:version"

func (p *schemaPlanner) planRegistration(name string, c schemas.Content) (int32, error) {
	s := Step{Action: Update, Resource: "subject " + name, extends: true}
	isNew := len(p.live[name]) == 0
	if isNew {
		s.Action = Create
	}
	number, err := p.model.Register(name, c)
	// An export may have a history that today's level refuses. A new subject has no readers yet.
	unchecked, level := isNew && schemas.IsIncompatible(err), p.model.Level(name)
	if unchecked && p.onlyAdds() { // of two that lift the level at once, one would restore NONE
		return 0, fmt.Errorf("%w; register this history with ottla apply", err)
	}
	if unchecked {
		err = p.model.SetConfig(name, schemas.Config{Level: "NONE"})
		if err == nil {
			number, err = p.model.Register(name, c)
		}
		err = cmp.Or(err, p.model.SetConfig(name, schemas.Config{Level: level}))
		s.Warnings = []string{fmt.Sprintf("version %d is not %s compatible, and is registered only because the subject is new", number, level)}
	}
	if err != nil {
		return 0, err
	}
	s.Details = []string{fmt.Sprintf("version %d: %s", number, c.Type)}
	register := func(ctx context.Context) error {
		v, err := p.registry.Register(ctx, name, c, false)
		if err == nil && v.Number != number { // later steps may reference the number
			return fmt.Errorf("register %s: a client has just changed the subject; apply again", name)
		}
		return err
	}
	if s.run = unvalidated(register); unchecked {
		s.run = unvalidated(func(ctx context.Context) error { return p.withoutChecks(ctx, name, register) })
	}
	p.added[name] = true
	p.add(s)
	return number, nil
}

// withoutChecks calls f while a subject has the level NONE.
func (p *schemaPlanner) withoutChecks(ctx context.Context, name string, f func(context.Context) error) error {
	before, own, err := p.registry.OwnConfig(ctx, name)
	if err != nil {
		return err
	}
	if err = p.registry.SetConfig(ctx, name, schemas.Config{Level: "NONE"}); err == nil {
		err = f(ctx)
	}
	if ctx = context.WithoutCancel(ctx); own {
		return errors.Join(err, p.registry.SetConfig(ctx, name, before))
	}
	return errors.Join(err, p.registry.ResetConfig(ctx, name))
}

// planDeletions softly deletes the versions that are not declared, each before those that it
// references. A subject that is declared without versions keeps those that it has.
func (p *schemaPlanner) planDeletions() {
	var undeclared []schemas.Version
	gone := 0
	for _, name := range sortedKeys(p.live) {
		declared, ok := p.declared[name]
		if !ok {
			gone++
		}
		for _, v := range p.live[name] {
			if !ok || len(declared.versions) > 0 && !p.kept[subjectID{name, v.ID}] {
				undeclared = append(undeclared, v)
			}
		}
	}
	p.weigh("subjects", gone, len(p.live))
	for before := -1; len(undeclared) != before; {
		before = len(undeclared)
		undeclared = slices.DeleteFunc(undeclared, p.planDeletion)
	}
	for _, v := range undeclared {
		if p.opts.Prune {
			p.notef("%s stays, because a declared schema references it", v)
		}
	}
}

// planDeletion plans to delete a version, and reports whether nothing references it any more.
func (p *schemaPlanner) planDeletion(v schemas.Version) bool {
	if p.model.Delete(v.Subject, v.Number) != nil {
		return false
	}
	s := Step{Action: Update, Resource: "subject " + v.Subject, deletions: 1}
	if _, ok := p.declared[v.Subject]; !ok {
		s.Action = Delete
	}
	s.Details = []string{fmt.Sprintf("version %d: deleted softly, so its records can still be decoded", v.Number)}
	s.run = unvalidated(func(ctx context.Context) error { return p.registry.Delete(ctx, v.Subject, v.Number, false) })
	p.add(s)
	return true
}
