package schemas

import (
	"fmt"
	"slices"
	"strings"

	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/schema/registry/state"
)

// notes tell the user what a job leaves out or cannot know. Each is a sentence without a full stop.
type notes []string

func (n *notes) notef(format string, args ...any) { *n = append(*n, fmt.Sprintf(format, args...)) }

// some names the first few items.
func some(items []string) string { return humanize.Few(items, 3) }

// noteSecrets tells of the rules and metadata that depend on keys which only the source has.
func (n *notes) noteSecrets(source *Snapshot) {
	var encrypting, sensitive, encoded []string
	check := func(scope string, rules *state.RuleSet, metadata *state.Metadata) {
		if slices.ContainsFunc(rules.Rules(), func(r state.Rule) bool { return strings.HasPrefix(r.Type, "ENCRYPT") }) {
			encrypting = append(encrypting, scope)
		}
		if metadata.IsEncrypted() {
			encoded = append(encoded, scope)
		} else if metadata != nil && len(metadata.Sensitive) > 0 {
			sensitive = append(sensitive, scope)
		}
	}
	for _, v := range source.Versions {
		check(v.Subject, v.RuleSet, v.Metadata)
	}
	for scope, c := range source.Configs {
		check(describe(scope), c.DefaultRuleSet, c.DefaultMetadata)
		check(describe(scope), c.OverrideRuleSet, c.OverrideMetadata)
	}
	note := func(scopes []string, format string) {
		if slices.Sort(scopes); len(scopes) > 0 {
			n.notef(format, some(slices.Compact(scopes)))
		}
	}
	note(encrypting, "the encryption rules of %s need data keys that only the source has: keep it for their clients, or their records can no longer be decrypted")
	note(sensitive, "the sensitive properties of %s are not encrypted here")
	note(encoded, "the sensitive properties of %s are encrypted with a metadata.encoder.secret, and are served so; import them from the registry that has the secret")
}

// noteUnparsable tells of the versions that a model has imported, and cannot parse.
func (n *notes) noteUnparsable(model *Model, versions []Version) {
	var unparsable []string
	for _, v := range versions {
		if err := model.parseError(v); err != nil {
			unparsable = append(unparsable, fmt.Sprintf("%s (%s)", v, quote.Text(err.Error())))
		}
	}
	if len(unparsable) > 0 {
		n.notef("ottla cannot parse %s: it stores and serves such a text, but cannot validate or decode records by it", some(unparsable))
	}
}
