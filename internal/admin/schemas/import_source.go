package schemas

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"

	"ottla/internal/schema/registry/state"
)

// ImportOptions say which subjects an import copies.
type ImportOptions struct {
	Exclude []string // patterns of the subjects to leave out
	// Configs names subjects that have only a config. No request lists those, except the aliases.
	Configs []string
	// AllowUnlisted imports from a source that has versions which it does not list, without those.
	AllowUnlisted bool
}

func (o *ImportOptions) excludes(subject string) bool {
	return slices.ContainsFunc(o.Exclude, func(pattern string) bool {
		matches, _ := path.Match(pattern, subject) // an invalid pattern is a name
		return matches || pattern == subject
	})
}

// A sourceSnapshot is what an import is to copy, with the hidden versions among the others.
type sourceSnapshot struct {
	*Snapshot
	excluded []Version
	probes   []probe  // of the ids that exist, and may not be listed
	missing  []string // the ids and versions that it has, and does not list
}

// readListed reads what a registry lists, and looks for what it does not.
func readListed(ctx context.Context, from *Registry, o *ImportOptions, n *notes) (*sourceSnapshot, error) {
	aliases, err := from.aliases(ctx)
	if isUnsupported(err) {
		n.notef("aliases without versions are copied only with --config-of, since the source does not list them (%v)", err)
	} else if err != nil {
		return nil, err
	}
	source := new(sourceSnapshot)
	read := func() (err error) {
		if source.Snapshot, err = from.bulkSnapshot(ctx, slices.Concat(aliases, o.Configs)); err == nil {
			source.Versions = slices.Concat(source.Versions, source.Hidden)
		}
		return err
	}
	if err := read(); err != nil {
		return nil, err
	}
	if source.probes, err = from.probeAround(ctx, source.Versions, n); err != nil {
		return nil, err
	}
	if missing, _ := unlisted(source.probes, source.Versions, o); len(missing) > 0 { // clients may have registered them meanwhile
		if err := read(); err != nil {
			return nil, err
		}
	}
	var orphans []string
	if source.missing, orphans = unlisted(source.probes, source.Versions, o); len(orphans) > 0 {
		n.notef("the source serves %s without a subject; an import does not copy such a schema, so its records cannot be decoded here", some(orphans))
	}
	return source, nil
}

func readSource(ctx context.Context, from *Registry, o *ImportOptions, n *notes) (*sourceSnapshot, error) {
	source, err := readListed(ctx, from, o, n)
	if err != nil {
		return nil, err
	}
	for _, subject := range o.Configs {
		if _, own := source.Configs[subject]; !own {
			return nil, fmt.Errorf("it has no config for %s", subject)
		}
	}
	all := source.Versions
	source.Versions = slices.DeleteFunc(slices.Clone(all), func(v Version) bool { return o.excludes(v.Subject) })
	for _, scope := range slices.Sorted(maps.Keys(source.Configs)) {
		alias := source.Configs[scope].Alias
		switch {
		case o.excludes(scope):
			delete(source.Configs, scope)
		case alias != "" && o.excludes(state.Qualify(alias, scope)):
			n.notef("the config of %s is left out, since it is an alias of the excluded %s", scope, alias)
			delete(source.Configs, scope)
		}
	}
	source.excluded = slices.DeleteFunc(all, func(v Version) bool { return !o.excludes(v.Subject) })
	n.noteSecrets(source.Snapshot)
	return source, source.dropInheritedLevels(ctx, from, n)
}

// dropInheritedLevels removes the level NONE that Apicurio reports for a subject which inherits the
// global one. Later releases tell the level in force with defaultToGlobal; 2.6 does not.
func (s *sourceSnapshot) dropInheritedLevels(ctx context.Context, from *Registry, n *notes) error {
	const none Level = "NONE"
	subjects := slices.DeleteFunc(slices.Sorted(maps.Keys(s.Configs)), func(scope string) bool {
		return scope == contextScope(scope) || s.Configs[scope].Level != none
	})
	inForce, err := RequestEach(ctx, parallelRequests, subjects, from.configInForce)
	if err != nil {
		return err
	}
	for i, subject := range subjects {
		if level := inForce[i].Level; level == none || level == "" {
			continue
		}
		c := s.Configs[subject]
		c.Level = ""
		if s.Configs[subject] = c; c == (Config{}) {
			delete(s.Configs, subject)
		}
	}
	tellsInherited := slices.ContainsFunc(s.Versions, func(v Version) bool { return s.Configs[v.Subject].Level == "" })
	if global := s.Configs[""].Level; len(subjects) > 0 && !tellsInherited && global != none && global != "" {
		n.notef("the source reports the compatibility NONE for %s, as Apicurio 2 also does if a subject inherits %s; to have one inherit here: ottla schema config --reset SUBJECT", some(subjects), global)
	}
	return nil
}

// aliases returns the aliases of the subjects that have versions. Unlike the list of subjects, it
// has those without versions of their own. It is empty for a registry that ignores the parameter.
func (r *Registry) aliases(ctx context.Context) (names []string, err error) {
	type listed struct {
		Subject string   `json:"subject"`
		Aliases []string `json:"aliases"`
	}
	query := url.Values{"aliases": {"true"}, "deleted": {"true"}, "latestOnly": {"true"}, "subjectPrefix": {state.AnyContext}}
	all, err := list(ctx, r, request{what: "list the aliases", path: "/schemas", query: query}, func(l listed) string { return l.Subject })
	for _, l := range all {
		names = append(names, l.Aliases...)
	}
	return names, err
}

// checkAliases fails if an alias of the source would hide a version that only the destination has.
// Its producers would register under another subject.
func checkAliases(source, destination *Snapshot) error {
	copied := indexed(source.Versions)
	for _, v := range destination.Versions {
		alias := source.Configs[v.Subject].Alias
		if _, both := copied[versionKey{v.Subject, v.Number}]; alias != "" && !both && !v.Deleted {
			return fmt.Errorf("nothing is imported, because %s is an alias of %s in the source, which would hide %s here (--exclude leaves out a subject)", v.Subject, alias, v)
		}
	}
	return nil
}
