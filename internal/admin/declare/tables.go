package declare

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.yaml.in/yaml/v3"

	"ottla/internal/admin"
	"ottla/internal/admin/tables"
	"ottla/internal/base/humanize"
	"ottla/internal/protocol"
)

// declaredTables is the section of tables, by name. Files have neither a table's id nor its
// location, so on another cluster they make a new table, and never a second writer of this one.
type declaredTables map[string]declaredTable

type declaredTable struct {
	at   value
	spec protocol.TableSpec
}

func (s declaredTables) read(v value) {
	for name, entry := range v.mapping().all() {
		if first, ok := s[name]; ok {
			entry.failTwice("table "+name, first.at)
		}
		f := entry.fields("topic", "mode", "subject", "sourceTable", "values", "interval", "upkeep", "retention", "history", "connectorChecked")
		s[name] = declaredTable{entry, protocol.TableSpec{
			Name: name, Topic: f.get("topic").required(), Mode: protocol.TableMode(f.get("mode").oneOf(tables.Modes[0], tables.Modes...)),
			Subject: f.get("subject").textOr(""), SourceTable: f.get("sourceTable").textOr(""),
			IntervalMs: readQuantity(f.get("interval"), "a time, such as 30s", parseMillis), Upkeep: f.get("upkeep").oneOf("true", "true", "false") == "true",
			Values: protocol.TableValues(f.get("values").textOr("")), ConnectorChecked: f.get("connectorChecked").oneOf("false", "true", "false") == "true",
			RetentionMs: readQuantity(f.get("retention"), "a time, such as 30d", parseMillis), HistoryMs: readQuantity(f.get("history"), "a time, such as 6h", parseMillis),
		}}
	}
}

// A tableField is a key of a table with its value as a file has it; "" if it has none.
type tableField struct {
	key, text string
	node      func(string) *yaml.Node
}

func tableFields(s protocol.TableSpec) []tableField {
	optional := func(ms int64) string {
		if ms == 0 {
			return ""
		}
		return humanize.ExactMillis(ms)
	}
	return []tableField{
		{"topic", s.Topic, stringNode}, {"mode", string(s.Mode), stringNode}, {"subject", s.Subject, stringNode}, {"sourceTable", s.SourceTable, stringNode},
		{"interval", humanize.ExactMillis(s.Interval().Milliseconds()), plainNode}, {"upkeep", strconv.FormatBool(s.Upkeep), plainNode},
		{"values", string(s.Values), stringNode}, {"retention", optional(s.RetentionMs), plainNode}, {"history", optional(s.HistoryMs), plainNode},
		{"connectorChecked", map[bool]string{true: "true"}[s.ConnectorChecked], plainNode},
	}
}

func (s declaredTables) plan(ctx context.Context, p *planner) error {
	if len(s) == 0 {
		return nil
	}
	existing, err := p.tables.List(ctx)
	if err != nil {
		return err
	}
	for _, name := range sortedKeys(s) {
		switch i := slices.IndexFunc(existing, func(t tables.Table) bool { return t.Name == name }); {
		case i < 0:
			s[name].planCreation(p)
		case existing[i].TopicDeleted:
			p.notef("table %s stays as it is, because its topic was deleted; delete the table to have it created again", name)
		default:
			s[name].planUpdate(p, existing[i].Spec)
		}
	}
	for i := range existing {
		if _, declared := s[existing[i].Name]; !declared && p.opts.Prune {
			p.notef("the undeclared table %s stays, because it may have records that its topic has deleted (see: ottla table delete --help)", existing[i].Name)
		}
	}
	return nil
}

func (t declaredTable) planCreation(p *planner) {
	awaitsTopic := slices.ContainsFunc(p.Steps, func(s Step) bool {
		return s.Action == Create && (s.Resource == "topic "+t.spec.Topic || strings.HasPrefix(s.Resource, "mirror "))
	})
	s := Step{Action: Create, Resource: "table " + t.spec.Name, run: func(ctx context.Context, dryRun bool) error {
		_, err := p.tables.Create(ctx, t.spec, dryRun)
		if dryRun && awaitsTopic && errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil
		}
		return err
	}}
	if s.Warnings = tables.ConnectorWarnings(t.spec); t.spec.Mode.FollowsDatabase() && !awaitsTopic { // Its records may make it inexact.
		s.plan = planned(func(ctx context.Context) (*admin.Plan[tables.Created], error) {
			return p.tables.PlanCreation(ctx, t.spec)
		})
	}
	for _, f := range tableFields(t.spec) {
		if f.text != "" {
			s.Details = append(s.Details, f.key+": "+f.text)
		}
	}
	p.add(s)
}

func (t declaredTable) planUpdate(p *planner, actual protocol.TableSpec) {
	s := Step{Action: Update, Resource: "table " + t.spec.Name, run: func(ctx context.Context, dryRun bool) error { return p.tables.Update(ctx, t.spec, dryRun) }}
	before := tableFields(actual)
	for i, f := range tableFields(t.spec) {
		if f.text != before[i].text {
			s.Details = append(s.Details, changed(f.key, cmp.Or(before[i].text, notSet), cmp.Or(f.text, notSet)))
		}
	}
	s.Losses = tables.Losses(actual, t.spec)
	if len(s.Details) > 0 {
		p.add(s)
	}
}

// export leaves out the tables of deleted topics, which no cluster could create.
func (declaredTables) export(ctx context.Context, c *Cluster) (*yaml.Node, error) {
	existing, err := c.tables.List(ctx)
	if err != nil && !errors.Is(err, tables.ErrUnsupported) {
		return nil, err
	}
	all := newMapping()
	for i := range existing {
		if existing[i].TopicDeleted {
			continue
		}
		node := newMapping()
		for _, f := range tableFields(existing[i].Spec) {
			if f.text != "" {
				put(node, f.key, f.node(f.text))
			}
		}
		put(all, existing[i].Name, node)
	}
	return all, nil
}
