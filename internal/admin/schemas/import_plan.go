package schemas

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/schema"
	"ottla/internal/schema/registry/state"
)

// An import copies a registry into another, with its ids and version numbers. It only adds:
//
//   - [PlanImport] carries it out on a [Model], so a conflict is found before the first write.
//   - A version is deleted, softly, only if the source has deleted it and an import has added it.
//     A destination that is still in the mode IMPORT shows that the earlier import was killed.
//   - An import has no state of its own. What the destination lacks is what remains to be done.
//   - It requests the ids that the source does not list, and reads the destination at the end.

// Imported counts what an import copies.
type Imported struct {
	Subjects int      `json:"subjects" doc:"of the source"`
	Versions int      `json:"versions" doc:"that are copied; with --dry-run, would be"`
	Deleted  int      `json:"deleted" doc:"copies that are softly deleted, as in the source"`
	Existing int      `json:"existing" doc:"versions that the destination has already"`
	Configs  []string `json:"configs" doc:"the scopes whose settings change; empty text is the default context"`
}

// An ImportPlan says what a registry lacks of another.
type ImportPlan struct {
	Imported
	Notes []string // each a sentence without a full stop

	to       *Registry
	source   []Version // all that the destination must have in the end
	versions []Version // to add, each behind those that it references
	leftover []Version // that a killed import has added, and not yet deleted
	configs  map[string]Config
	modes    map[string]ownMode // of the scopes that are checked
	// reservations are the ids behind which contexts are to continue, by scope.
	reservations map[string]int32
}

// An ownMode is the mode in force for a scope, and whether it is stored for that scope.
type ownMode struct {
	mode Mode
	own  bool
}

// Complete reports whether there is nothing to import.
func (p *ImportPlan) Complete() bool {
	return len(p.versions)+len(p.leftover)+len(p.configs)+len(p.reservations) == 0
}

// maxConflicts is how many conflicts an error lists.
const maxConflicts = 10

// PlanImport compares two registries, and changes nothing. It fails if the destination has another
// schema under an id or version of the source, or is read-only, or a schema exceeds a limit. It
// also fails if the source has versions that it does not list. Transient failures are retried,
// also by Apply.
func PlanImport(ctx context.Context, from, to *Registry, o ImportOptions) (*ImportPlan, error) {
	from, to = from.retrying(), to.retrying()
	p := &ImportPlan{to: to, configs: map[string]Config{}, modes: map[string]ownMode{}, reservations: map[string]int32{}}
	read, err := readSource(ctx, from, &o, (*notes)(&p.Notes))
	if err != nil {
		return nil, fmt.Errorf("read the source: %w", err)
	}
	if len(read.missing) > 0 {
		if !o.AllowUnlisted {
			return nil, fmt.Errorf("nothing is imported, because the source has schemas that it does not list: %s; %s (--allow-unlisted imports the rest)", some(read.missing), unlistedRemedy)
		}
		p.notef("the import leaves out what the source does not list: %s", some(read.missing))
	}
	source := read.Snapshot
	p.source = source.Versions
	destination, err := to.bulkSnapshot(ctx, nil)
	if err != nil {
		return nil, err
	}
	if err := checkAliases(source, destination); err != nil {
		return nil, err
	}
	p.noteClashes(read.excluded, destination)
	p.Subjects = len(slices.CompactFunc(slices.Clone(source.Versions), func(a, b Version) bool { return a.Subject == b.Subject }))
	model, err := newImportModel(destination)
	if err != nil {
		return nil, err
	}
	if err := p.planVersions(ctx, model, source, destination); err != nil {
		return nil, err
	}
	(*notes)(&p.Notes).noteUnparsable(model, p.versions)
	p.planDeletions(model)
	if err := p.planConfigs(ctx, model, source); err != nil {
		return nil, err
	}
	if err := p.planReservations(ctx, from, read); err != nil {
		return nil, err
	}
	return p, p.noteImportModes(ctx, source)
}

type versionKey struct {
	subject string
	number  int32
}

func indexed(versions []Version) map[versionKey]Version {
	index := make(map[versionKey]Version, len(versions))
	for _, v := range versions {
		index[versionKey{v.Subject, v.Number}] = v
	}
	return index
}

// referencedFirst returns the versions so that each follows those that it references.
func referencedFirst(versions []Version) (ordered []Version) {
	left := indexed(versions)
	var visit func(versionKey)
	visit = func(key versionKey) {
		v, ok := left[key]
		if !ok {
			return
		}
		delete(left, key)
		for _, r := range v.References {
			visit(versionKey{state.Qualify(r.Subject, v.Subject), r.Version})
		}
		ordered = append(ordered, v)
	}
	for _, v := range versions {
		visit(versionKey{v.Subject, v.Number})
	}
	return ordered
}

func (p *ImportPlan) planVersions(ctx context.Context, model *Model, source, destination *Snapshot) error {
	existing := indexed(slices.Concat(destination.Versions, destination.Hidden))
	var conflicts []error
	for _, v := range referencedFirst(source.Versions) {
		have, exists := existing[versionKey{v.Subject, v.Number}]
		if !exists || have.ID != v.ID || !reflect.DeepEqual(have.Content, v.Content) {
			if err := model.importVersion(v, exists); err != nil {
				conflicts = append(conflicts, fmt.Errorf("%s, id %d: %w", v, v.ID, err))
				continue
			}
		}
		if exists {
			p.Existing++
			if err := p.compareDeleted(ctx, v, have); err != nil {
				return err
			}
			continue
		}
		p.versions = append(p.versions, v)
	}
	if n := len(conflicts); n > 0 {
		return errors.Join(append(conflicts[:min(n, maxConflicts)], fmt.Errorf("nothing is imported, because %s refused (--exclude leaves out a subject)",
			humanize.PluralOf(n, "version is", "versions are")))...)
	}
	p.Versions = len(p.versions)
	for _, v := range p.versions {
		if _, checked := p.modes[v.Subject]; checked {
			continue
		}
		if err := p.to.RefuseAlias(ctx, v.Subject); err != nil { // a snapshot lacks an alias without versions
			return fmt.Errorf("nothing is imported: %w", err)
		}
		if err := p.checkWritable(ctx, v.Subject); err != nil {
			return err
		}
		if err := p.checkWritable(ctx, contextScope(v.Subject)); err != nil {
			return err
		}
	}
	return nil
}

// compareDeleted handles a version that both registries have, and only one may have deleted.
func (p *ImportPlan) compareDeleted(ctx context.Context, v, have Version) error {
	if v.Deleted == have.Deleted {
		return nil
	}
	if have.Deleted {
		p.notef("%s is deleted only here, and stays deleted", v)
		return nil
	}
	mode, _, err := p.to.Mode(ctx, v.Subject)
	if mode == state.Import {
		p.leftover = append(p.leftover, v)
	} else {
		p.notef("%s is deleted only in the source, and stays; to delete it: %s", v, quote.Command("ottla schema delete", fmt.Sprint("--version ", v.Number), v.Subject))
	}
	return err
}

// planDeletions keeps those versions undeleted that others still reference.
func (p *ImportPlan) planDeletions(model *Model) {
	for _, versions := range [][]Version{p.versions, p.leftover} {
		for i, v := range slices.Backward(versions) {
			if !v.Deleted {
				continue
			}
			if model.Delete(v.Subject, v.Number) == nil {
				p.Deleted++
				continue
			}
			versions[i].Deleted = false
			p.notef("%s is deleted in the source, and not here, because another version references it", v)
		}
	}
	p.leftover = slices.DeleteFunc(p.leftover, func(v Version) bool { return !v.Deleted })
}

func (p *ImportPlan) planConfigs(ctx context.Context, model *Model, source *Snapshot) error {
	p.Configs = []string{}
	for _, scope := range slices.Sorted(maps.Keys(source.Configs)) {
		have, own, err := p.to.OwnConfig(ctx, scope)
		if err != nil {
			return err
		}
		before, after := Fields(have), Fields(have)
		maps.Copy(after, Fields(source.Configs[scope]))
		if own && maps.EqualFunc(before, after, func(a, b json.RawMessage) bool { return bytes.Equal(a, b) }) {
			continue
		}
		if err := model.SetConfig(scope, source.Configs[scope]); err != nil {
			return fmt.Errorf("nothing is imported, because the config of %s is refused: %w", describe(scope), err)
		}
		if err := p.checkWritable(ctx, scope); err != nil {
			return err
		}
		if level := source.Configs[scope].Level; own && level != "" && level != have.Level {
			p.notef("the compatibility of %s changes from %s to %s", describe(scope), have.Level, level)
		}
		p.Configs, p.configs[scope] = append(p.Configs, scope), source.Configs[scope]
	}
	return nil
}

// checkWritable fails if a scope is read-only, and otherwise notes its mode.
func (p *ImportPlan) checkWritable(ctx context.Context, scope string) error {
	if _, checked := p.modes[scope]; checked {
		return nil
	}
	mode, own, err := p.to.Mode(ctx, scope)
	if strings.HasPrefix(string(mode), string(state.ReadOnly)) {
		return fmt.Errorf("nothing is imported, because the mode of %s is %s (see: ottla schema mode --help)", describe(scope), mode)
	}
	p.modes[scope] = ownMode{mode, own}
	return err
}

// noteImportModes tells of the contexts that an earlier import may have left in its mode. An
// administrator may have set it too, so it stays.
func (p *ImportPlan) noteImportModes(ctx context.Context, source *Snapshot) error {
	contexts := map[string]bool{}
	for _, v := range source.Versions {
		contexts[contextScope(v.Subject)] = true
	}
	for _, scope := range slices.Sorted(maps.Keys(contexts)) {
		mode, _, err := p.to.Mode(ctx, scope)
		if err != nil {
			return err
		}
		if mode == state.Import {
			p.notef("%s was in the mode IMPORT before, and stays so; to accept new schemas: %s", describe(scope), modeCommand(scope, state.ReadWrite))
		}
	}
	return nil
}

func (p *ImportPlan) notef(format string, args ...any) {
	(*notes)(&p.Notes).notef(format, args...)
}

// contextScope returns the scope of a subject's context.
func contextScope(subject string) string {
	name, _ := schema.SplitSubject(subject)
	return schema.JoinSubject(name, "")
}

func modeCommand(scope string, mode Mode) string {
	if scope == "" {
		return "ottla schema mode --set " + string(mode)
	}
	return quote.Command("ottla schema mode", "--set "+string(mode), scope)
}
