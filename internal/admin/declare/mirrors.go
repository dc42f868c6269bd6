package declare

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"ottla/internal/admin"
	"ottla/internal/admin/mirrors"
	"ottla/internal/base/humanize"
	"ottla/internal/protocol"
)

// declaredMirrors is the section of mirrors, by name. Files say what a mirror copies, and never in
// which state it is: a pause, a promotion or a failover is an operator's decision.
type declaredMirrors map[string]mirror

type mirror struct {
	at           value
	spec         protocol.MirrorSpec // without SourceConfig and TopicConfig
	sourceConfig sourceConfig
	config       map[string]string
	// defaultFollow says that the file lacks follow, so that the cluster decides about schemas.
	defaultFollow bool
}

func (s declaredMirrors) read(v value) {
	for name, entry := range v.mapping().all() {
		if first, ok := s[name]; ok {
			entry.failTwice("mirror "+name, first.at)
		}
		s[name] = readMirror(name, entry)
	}
}

func readMirror(name string, v value) mirror {
	f := v.fields("source", "sourceConfig", "topics", "exclude", "follow", "replicationFactor", "throttle", "fetchers", "syncInterval", "config")
	m := mirror{at: v, sourceConfig: readSourceConfig(f.get("sourceConfig")), config: map[string]string{}, spec: protocol.MirrorSpec{
		Name: name, Source: f.get("source").required(), Topics: f.get("topics").required(), Exclude: f.get("exclude").textOr(""),
		ReplicationFactor: int16(f.get("replicationFactor").count(16)), Fetchers: int32(f.get("fetchers").count(32)),
		Rate: readQuantity(f.get("throttle"), "bytes per second, such as 50M", admin.ParseRate), SyncMs: readQuantity(f.get("syncInterval"), "a time, such as 5s", parseMillis),
	}}
	for _, pattern := range []mirrorField{{"topics", m.spec.Topics}, {"exclude", m.spec.Exclude}} {
		if err := mirrors.CheckPattern(pattern.text); err != nil {
			f.get(pattern.key).fail("%s: %s", pattern.key, err)
		}
	}
	switch follow := f.get("follow"); {
	case follow.node == nil:
		m.spec.Settings, m.spec.Offsets, m.defaultFollow = true, true, true
	case !follow.isSet():
		follow.fail("follow has no value; write [] for records only, or remove the line")
	default:
		var names []string
		for _, word := range follow.list() {
			names = append(names, word.oneOf("", mirrors.Followable...))
		}
		mirrors.SetFollowed(&m.spec, names)
	}
	for key, s := range readSettings(kmsg.ConfigResourceTypeTopic, f.get("config")) {
		m.config[key] = s.text
	}
	return m
}

// readQuantity returns a positive number that may have a unit, or 0 if the key is missing.
func readQuantity(v value, wanted string, parse func(string) (int64, error)) int64 {
	text := v.textOr("")
	if text == "" {
		return 0
	}
	n, err := parse(text)
	if err != nil || n < 1 {
		v.fail("%s must be %s, not %q", v.name, wanted, text)
	}
	return n
}

// parseMillis reads a time as a topic's settings have it.
func parseMillis(text string) (int64, error) {
	ms, err := admin.FromHuman(kmsg.ConfigResourceTypeTopic, "retention.ms", text)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(ms, 10, 64)
}

// A mirrorField is a key of a mirror with its value as a file has it; "" for the default.
type mirrorField struct{ key, text string }

// mirrorFields returns all of a spec but its settings and client properties, in a fixed order.
func mirrorFields(s *protocol.MirrorSpec) []mirrorField {
	decimal := func(n int64) string { return strconv.FormatInt(n, 10) }
	optional := func(n, otherwise int64, format func(int64) string) string {
		if n == 0 || n == otherwise {
			return ""
		}
		return format(n)
	}
	return []mirrorField{
		{"source", s.Source}, {"topics", s.Topics}, {"exclude", s.Exclude}, {"follow", "[" + strings.Join(mirrors.Followed(s), ", ") + "]"},
		{"replicationFactor", optional(int64(s.ReplicationFactor), 0, decimal)}, {"throttle", optional(s.Rate, 0, decimal)},
		{"fetchers", optional(int64(s.Fetchers), 0, decimal)},
		{"syncInterval", optional(s.SyncMs, protocol.DefaultMirrorSyncMs, humanize.ExactMillis)},
	}
}

func (s declaredMirrors) plan(ctx context.Context, p *planner) error {
	if len(s) == 0 {
		return nil
	}
	existing, err := p.mirrors.List(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, name := range sortedKeys(s) {
		switch i := slices.IndexFunc(existing, func(m mirrors.Mirror) bool { return m.Name == name }); {
		case i < 0:
			errs = append(errs, s[name].planCreation(p))
		case existing[i].State.IsStopped():
			p.notef("mirror %s is %s, and stays as it is; remove it from the files before you delete it, or it is created again", name, existing[i].State)
		default:
			errs = append(errs, s[name].planUpdate(p, &existing[i]))
		}
	}
	for _, m := range existing {
		if _, declared := s[m.Name]; !declared && p.opts.Prune && !m.State.IsStopped() {
			p.notef("the undeclared mirror %s stays, because ending it makes its topics writable (see: ottla mirror promote --help)", m.Name)
		}
	}
	return errors.Join(errs...)
}

func (m mirror) planCreation(p *planner) (err error) {
	spec := withTopicConfig(m.spec, m.config)
	if spec.SourceConfig, err = m.sourceConfig.resolve(p, spec.Source); err != nil {
		return err
	}
	create := p.mirrors.Create
	if m.defaultFollow {
		create = p.mirrors.CreateWithSchemas
	}
	s := Step{Action: Create, Resource: "mirror " + spec.Name, run: func(ctx context.Context, dryRun bool) error { return create(ctx, spec, dryRun) }}
	for _, f := range mirrorFields(&spec) {
		if f.text != "" {
			s.Details = append(s.Details, f.key+": "+f.text)
		}
	}
	for _, key := range sortedKeys(m.config) {
		s.Details = append(s.Details, key+": "+shownTopicSetting(m.config, key))
	}
	p.add(s)
	return nil
}

// planUpdate adds one step that sets what is declared, and one that prunes the other settings of
// the mirror's topics.
func (m mirror) planUpdate(p *planner, actual *mirrors.Mirror) (err error) {
	have := mirrors.SettingsMap(actual.Spec.TopicConfig)
	set := maps.Clone(have)
	for key, text := range m.config {
		if old, ok := have[key]; !ok || !sameValue(kmsg.ConfigResourceTypeTopic, key, old, text) {
			set[key] = text
		}
	}
	spec, s := m.spec, topicConfigStep(actual, have, set)
	if m.defaultFollow {
		spec.Schemas = actual.Spec.Schemas
	}
	before := mirrorFields(&actual.Spec)
	for i, f := range mirrorFields(&spec) {
		if f != before[i] {
			s.Details = append(s.Details, changed(f.key, cmp.Or(before[i].text, notSet), cmp.Or(f.text, notSet)))
		}
	}
	if spec.Settings && !actual.Spec.Settings && actual.TopicCount > 0 {
		s.Losses = append(s.Losses, "the source's retention and deletions begin to apply to the mirrored topics")
	}
	switch {
	case !m.sourceConfig.at.isSet():
	case p.opts.ResetSecrets || spec.Source != actual.Source: // brokers send no stored secret to a new address
		if spec.SourceConfig, err = m.sourceConfig.resolve(p, spec.Source); err != nil {
			return err
		}
		s.Details = append(s.Details, changed("sourceConfig", hidden, hidden))
	default:
		p.uncompared++
	}
	update := func(config map[string]string) func(context.Context, bool) error {
		return func(ctx context.Context, dryRun bool) error {
			return p.mirrors.Update(ctx, withTopicConfig(spec, config), dryRun)
		}
	}
	if s.run = update(set); len(s.Details) > 0 {
		p.add(s)
	}
	kept := maps.Clone(set)
	maps.DeleteFunc(kept, func(key, _ string) bool { _, declared := m.config[key]; return !declared })
	if len(kept) < len(set) {
		prune := topicConfigStep(actual, set, kept)
		prune.deletions, prune.run = len(set)-len(kept), update(kept)
		p.add(prune)
	}
	return nil
}

// topicConfigStep describes a change of the settings that a mirror gives its topics. A value that
// the mirror does not set is the source's, which is not known here, and so counts as the worst.
func topicConfigStep(m *mirrors.Mirror, before, after map[string]string) Step {
	s := Step{Action: Update, Resource: "mirror " + m.Name}
	keys := maps.Clone(before)
	maps.Copy(keys, after)
	for _, key := range sortedKeys(keys) {
		from, to := shownTopicSetting(before, key), shownTopicSetting(after, key)
		if from == to {
			continue
		}
		s.Details = append(s.Details, changed(key, from, to))
		if m.TopicCount > 0 {
			s.Losses = append(s.Losses, admin.Hazards(key, before[key], after[key])...)
		}
	}
	return s
}

func shownTopicSetting(config map[string]string, key string) string {
	text, set := config[key]
	if !set {
		return notSet
	}
	return admin.ForPeople(kmsg.ConfigResourceTypeTopic, key, text)
}

func withTopicConfig(s protocol.MirrorSpec, config map[string]string) protocol.MirrorSpec {
	s.TopicConfig = mirrors.SortedSettings(config)
	return s
}

// export leaves out the mirrors that have stopped. Applied to another cluster, they would start.
func (declaredMirrors) export(ctx context.Context, c *Cluster) (*yaml.Node, error) {
	existing, err := c.mirrors.List(ctx)
	if err != nil && !errors.Is(err, mirrors.ErrUnsupported) {
		return nil, err
	}
	all := newMapping()
	for i := range existing {
		if m := &existing[i]; !m.State.IsStopped() {
			put(all, m.Name, exportMirror(&m.Spec))
		}
	}
	return all, nil
}

func exportMirror(s *protocol.MirrorSpec) *yaml.Node {
	node := newMapping()
	for _, f := range mirrorFields(s) {
		switch {
		case f.key == "follow":
			list := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
			for _, name := range mirrors.Followed(s) {
				list.Content = append(list.Content, stringNode(name))
			}
			put(node, f.key, list)
		case f.text != "":
			put(node, f.key, plainNode(f.text))
		}
	}
	config, settings := mirrors.SettingsMap(s.TopicConfig), newMapping()
	for _, key := range sortedKeys(config) {
		put(settings, key, plainNode(shownTopicSetting(config, key)))
	}
	putUnlessEmpty(node, "config", settings)
	return node
}
