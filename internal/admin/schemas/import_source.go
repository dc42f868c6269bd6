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
}

func (o *ImportOptions) excludes(subject string) bool {
	return slices.ContainsFunc(o.Exclude, func(pattern string) bool {
		matches, _ := path.Match(pattern, subject) // an invalid pattern is a name
		return matches || pattern == subject
	})
}

// readSource returns what an import is to copy, with the hidden versions among the others, and the
// versions that it excludes.
func (p *ImportPlan) readSource(ctx context.Context, from *Registry, o *ImportOptions) (source *Snapshot, excluded []Version, err error) {
	aliases, err := from.aliases(ctx)
	if err != nil { // not every registry has or allows the request
		p.notef("aliases without versions are copied only with --config-of, since the source does not list them (%v)", err)
	}
	if source, err = from.Snapshot(ctx, slices.Concat(aliases, o.Configs)...); err != nil {
		return nil, nil, err
	}
	for _, subject := range o.Configs {
		if _, own := source.Configs[subject]; !own {
			return nil, nil, fmt.Errorf("it has no config for %s", subject)
		}
	}
	all := slices.Concat(source.Versions, source.Hidden)
	source.Versions = slices.DeleteFunc(slices.Clone(all), func(v Version) bool { return o.excludes(v.Subject) })
	for _, scope := range slices.Sorted(maps.Keys(source.Configs)) {
		alias := source.Configs[scope].Alias
		switch {
		case o.excludes(scope):
			delete(source.Configs, scope)
		case alias != "" && o.excludes(state.Qualify(alias, scope)):
			p.notef("the config of %s is left out, since it is an alias of the excluded %s", scope, alias)
			delete(source.Configs, scope)
		}
	}
	return source, slices.DeleteFunc(all, func(v Version) bool { return !o.excludes(v.Subject) }), nil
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
