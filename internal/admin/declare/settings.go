package declare

import (
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"ottla/internal/admin"
	"ottla/internal/config"
)

// settings are the declared configuration of one resource, by key.
type settings map[string]setting

type setting struct {
	at   value
	text string // as brokers take it; of a secret, a reference, or "" to keep what is set
}

// operationalKeys are set and removed by reassignments, drains and the balancer. They are neither
// exported nor pruned.
var operationalKeys = []string{
	"leader.replication.throttled.replicas", "follower.replication.throttled.replicas",
	"leader.replication.throttled.rate", "follower.replication.throttled.rate",
	"cordoned.log.dirs", "ottla.balance.empty",
}

func isSecret(kind kmsg.ConfigResourceType, key string) bool {
	return kind == kmsg.ConfigResourceTypeBroker && config.IsSecret(key)
}

// needsReference reports whether a file must not have the value of a key itself. Outputs hide all
// unknown keys, but a file may set those whose name does not sound like a secret.
func needsReference(key string) bool {
	if k, known := config.Lookup(key); known {
		return k.Sensitive()
	}
	return secretName.MatchString(key)
}

var secretName = regexp.MustCompile(`(?i)password|secret|token|credential|jaas`)

func readSettings(kind kmsg.ConfigResourceType, v value) settings {
	all := settings{}
	for key, entry := range v.mapping().all() {
		s := setting{at: entry}
		switch {
		case config.IsPolicyKey(key):
			entry.fail("%s is the rule of a topic policy; declare it under policies", key)
		case isSecret(kind, key) && needsReference(key):
			s.text = readReference(entry)
		case entry.is(yaml.SequenceNode):
			s.text = commaSeparated(entry)
		case entry.isSet():
			var err error
			if s.text, err = admin.FromHuman(kind, key, entry.text()); err != nil {
				entry.fail("%s: %s", key, err)
			}
		case isUnknownBrokerKey(kind, key): // brokers hide its value, so export leaves it empty
		default:
			entry.fail(`%s has no value; write "" for an empty one, or remove the line`, key)
		}
		all[key] = s
	}
	return all
}

// commaSeparated returns a scalar, or the items of a list with commas between them.
func commaSeparated(v value) string {
	if !v.is(yaml.SequenceNode) {
		return v.text()
	}
	var items []string
	for _, item := range v.list() {
		items = append(items, item.required())
	}
	return strings.Join(items, ",")
}

func isUnknownBrokerKey(kind kmsg.ConfigResourceType, key string) bool {
	_, known := config.Lookup(key)
	return kind == kmsg.ConfigResourceTypeBroker && !known
}

// A described is the configuration of a resource in the cluster.
type described struct {
	admin.Resource
	entries admin.Entries
}

// own returns the value that is set on the resource itself, and whether there is one. The value of
// a secret is nil.
func (d described) own(key string) (*string, bool) {
	e, ok := d.entries[key]
	return e.Value, ok && e.Source == d.Source()
}

// ownKeys returns the keys that are set on the resource itself, sorted, without operationalKeys
// and the rules of policies, which have a section of their own.
func (d described) ownKeys() []string {
	return slices.DeleteFunc(sortedKeys(d.entries), func(key string) bool {
		_, set := d.own(key)
		return !set || slices.Contains(operationalKeys, key) || config.IsPolicyKey(key)
	})
}

// describe returns the configuration of resources, by name.
func (c *Cluster) describe(ctx context.Context, kind kmsg.ConfigResourceType, names []string) (map[string]described, error) {
	entries, err := c.admin.Describe(ctx, kind, names)
	if err != nil {
		return nil, err
	}
	all := map[string]described{}
	for name := range entries {
		all[name] = described{admin.Resource{Kind: kind, Name: name}, entries[name]}
	}
	return all, nil
}

// export returns the settings of the resource itself. A secret has no value.
func (d described) export() *yaml.Node {
	node := newMapping()
	for _, key := range d.ownKeys() {
		if text, _ := d.own(key); text != nil && !isSecret(d.Kind, key) {
			put(node, key, plainNode(admin.ForPeople(d.Kind, key, *text)))
		} else {
			put(node, key, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null", LineComment: "hidden; stays as it is"})
		}
	}
	return node
}

// planSettings adds the steps for the settings of one resource: one that sets the declared values,
// and one that prunes the others.
func (p *planner) planSettings(ctx context.Context, actual described, declared settings) error {
	declared, extends := p.translateFor(actual, declared), false
	if p.onlyAdds() {
		declared, extends = addable(actual, declared)
	}
	set, details, err := p.differingSettings(actual, declared)
	if err != nil {
		return err
	}
	alter := func(e admin.Edit) func(context.Context, *Step) {
		return planned(func(ctx context.Context) (*admin.Plan[[]admin.Change], error) { return p.changes.Settings(ctx, e) })
	}
	if e := (admin.Edit{Resource: actual.Resource, Set: set}); len(set) > 0 {
		p.add(Step{Action: Update, Resource: actual.String(), Details: details, extends: extends, scope: scopeOf(actual.Resource), endangers: p.changes.Endangers(ctx, e), plan: alter(e)})
	}
	drop := slices.DeleteFunc(actual.ownKeys(), func(key string) bool {
		_, wanted := declared[key]
		// The controller sets these two when a group names a dead-letter topic.
		isCopyKey := key == admin.DeadLetterCopyRecordKey || key == admin.DeadLetterCopyHeadersKey
		if _, namesTopic := declared[admin.DeadLetterTopicKey]; namesTopic && isCopyKey {
			text, _ := actual.own(key)
			wanted = wanted || text != nil && *text == "true"
		}
		// The controller sets the cluster's min.insync.replicas, and refuses to remove it.
		return wanted || actual.Resource == wholeCluster && key == "min.insync.replicas"
	})
	if len(drop) == 0 {
		return nil
	}
	// The request repeats the new values, since the cluster validates it before they are set.
	prune := Step{Action: Update, Resource: actual.String(), deletions: len(drop), plan: alter(admin.Edit{Resource: actual.Resource, Set: set, Drop: drop})}
	for _, key := range drop {
		prune.Details = append(prune.Details, changed(key, actual.shown(key), notSet))
	}
	p.add(prune)
	return nil
}

// hidden stands for a secret in [Step.Details].
const hidden = "****"

// shown returns the resource's own value of a key for [Step.Details].
func (d described) shown(key string) string {
	switch text, set := d.own(key); {
	case !set:
		return notSet
	case text == nil || isSecret(d.Kind, key):
		return hidden
	default:
		return admin.ForPeople(d.Kind, key, *text)
	}
}

// differingSettings returns the declared values that the resource lacks, and a line about each.
func (p *planner) differingSettings(actual described, declared settings) (set map[string]string, details []string, err error) {
	set = map[string]string{}
	for _, key := range sortedKeys(declared) {
		want := declared[key]
		have, isSet := actual.own(key)
		switch {
		case !want.at.isSet():
			if !isSet {
				err = errors.Join(err, want.at.errorf("%s has no value, and %s has none to keep; write ${env:NAME} or ${dir:PATH:FILE} for a secret", key, actual))
			}
		case isSet && have == nil && !p.opts.ResetSecrets:
			p.uncompared++
		case isSecret(actual.Kind, key):
			set[key] = want.text
			if needsReference(key) {
				secret, unresolved := p.resolve(want.at, want.text)
				set[key], err = secret, errors.Join(err, unresolved)
			}
			details = append(details, changed(key, actual.shown(key), hidden))
		case !isSet || have == nil || !sameValue(actual.Kind, key, *have, want.text):
			set[key] = want.text
			details = append(details, changed(key, actual.shown(key), admin.ForPeople(actual.Kind, key, want.text)))
		}
	}
	return set, details, err
}

func sameValue(kind kmsg.ConfigResourceType, key, a, b string) bool {
	k := config.Find(kind, key)
	return a == b || k != nil && k.SameValue(a, b)
}

var wholeCluster = admin.Resource{Kind: kmsg.ConfigResourceTypeBroker}

// clusterSettings is the section of the dynamic settings that hold for all brokers. Several files
// may each declare some.
type clusterSettings struct{ declared settings }

func (s *clusterSettings) read(v value) {
	more := readSettings(wholeCluster.Kind, v)
	for _, key := range sortedKeys(more) {
		if first, ok := s.declared[key]; ok {
			more[key].at.failTwice(key, first.at)
		}
	}
	maps.Copy(more, s.declared)
	s.declared = more
}

func (s *clusterSettings) plan(ctx context.Context, p *planner) error {
	if len(s.declared) == 0 {
		return nil
	}
	actual, err := p.describe(ctx, wholeCluster.Kind, []string{""})
	if err != nil {
		return err
	}
	return p.planSettings(ctx, actual[""], s.declared)
}

func (*clusterSettings) export(ctx context.Context, c *Cluster) (*yaml.Node, error) {
	actual, err := c.describe(ctx, wholeCluster.Kind, []string{""})
	// Apache Kafka's controller stores a 1 by itself (KIP-966). In a file it would be a choice.
	if text, _ := actual[""].own(config.MinISRKey); !c.apis.IsOttla() && text != nil && *text == "1" {
		delete(actual[""].entries, config.MinISRKey)
	}
	return actual[""].export(), err
}
