package tables

import (
	"context"
	"slices"

	"ottla/internal/admin"
	"ottla/internal/protocol"
)

// A Plan is a change of a table. Its result is the table afterwards, and a deleted one as it was
// last. In a dry run it is the table as it is.
type Plan = admin.Plan[Table]

// plan returns the plan of a request, which a broker has validated. It rests on the table's
// identity, and on facts.
func (c *Client) plan(ctx context.Context, t *Table, req protocol.AlterTableRequest, preview admin.Preview, facts ...any) (*Plan, error) {
	plan := &Plan{Preview: preview, Result: *t, Apply: func(ctx context.Context) (Table, error) { return c.alter(ctx, &req) }}
	plan.RestOn("the table has changed, or was created again", t.ID, facts)
	validate := req
	validate.ValidateOnly = true
	_, err := c.alter(ctx, &validate)
	return plan, err
}

// unchanged returns a plan that does nothing, because of the state that the table is in.
func unchanged(t *Table, state string) *Plan {
	return &Plan{
		Preview: admin.Preview{Action: "change nothing: table " + t.Name + " is " + state, Done: "table " + t.Name + " is " + state},
		Result:  *t, Apply: func(context.Context) (Table, error) { return *t, nil },
	}
}

// PlanCreation plans a [Client.Create], after the broker has sampled the topic. It asks if the
// table would be inexact.
func (c *Client) PlanCreation(ctx context.Context, spec protocol.TableSpec) (*admin.Plan[Created], error) {
	sampled, err := c.create(ctx, &protocol.AlterTableRequest{Op: protocol.CreateTable, Spec: spec, ValidateOnly: true, Preview: true})
	plan := &admin.Plan[Created]{Preview: admin.Preview{Action: "create table " + spec.Name, Done: "created table " + spec.Name}, Result: sampled}
	for _, doubt := range sampled.doubts {
		plan.Warnings = append(plan.Warnings, "the table will be inexact. "+doubt)
	}
	plan.Warnings = append(plan.Warnings, ConnectorWarnings(spec)...)
	plan.RestOn("the topic has other records", spec)
	plan.Apply = func(ctx context.Context) (Created, error) {
		made, err := c.create(ctx, &protocol.AlterTableRequest{Op: protocol.CreateTable, Spec: spec})
		if err != nil {
			return Created{}, err
		}
		made.Columns, made.SampledRecords, made.SampleRows = sampled.Columns, sampled.SampledRecords, sampled.SampleRows
		news := slices.DeleteFunc(made.Warnings, func(w string) bool { return slices.Contains(sampled.Warnings, w) })
		made.Warnings = slices.Concat(sampled.Warnings, news)
		return made, nil
	}
	return plan, err
}

// ConnectorWarnings returns those of a new table's plan that need no sample.
func ConnectorWarnings(spec protocol.TableSpec) (warnings []string) {
	if !spec.NeedsConnectorCheck() {
		return nil
	}
	for _, s := range protocol.DebeziumSettings {
		warnings = append(warnings, "without "+s.Setting+", "+s.Otherwise)
	}
	return append(warnings, "the table will be inexact until --connector-checked confirms that its source has these settings")
}

// PlanUpdate plans a [Client.Update].
func (c *Client) PlanUpdate(ctx context.Context, t *Table, spec protocol.TableSpec) (*Plan, error) {
	if spec == t.Spec {
		return unchanged(t, "unchanged"), nil
	}
	preview := admin.Preview{Action: "update table " + t.Name, Done: "updated table " + t.Name, Losses: Losses(t.Spec, spec)}
	return c.plan(ctx, t, protocol.AlterTableRequest{Op: protocol.UpdateTable, Spec: spec}, preview, t.Spec)
}

// Remedies says what each remedy of a pause does.
var Remedies = map[protocol.TableRemedy]string{
	protocol.AcceptGap:        "continue without the records or tombstones that were deleted unread",
	protocol.AcceptDivergence: "keep the rows of records that the topic has lost, and continue",
	protocol.AcceptRollback:   "write the records after the table's current snapshot again",
	protocol.SkipRecord:       "skip the record that cannot be applied, or accept rows that differ from the source",
}

// PlanResume plans to end a pause. A remedy, which may be empty, answers only the pause that t
// shows: a broker refuses it if it does not fit the cause, or if the table has paused again since.
func (c *Client) PlanResume(ctx context.Context, t *Table, remedy protocol.TableRemedy) (*Plan, error) {
	preview := admin.Preview{Action: "resume table " + t.Name, Done: "resumed table " + t.Name}
	if remedy != "" {
		preview.Warnings = []string{"the table will " + Remedies[remedy]}
	}
	if t.Cause != protocol.TableByUser {
		if preview.Notef("table %s is paused (%s): %s", t.Name, t.Cause, t.Message); remedy == "" {
			preview.Notef("it pauses again if the cause remains. %s", t.Advice)
		}
	}
	plan, err := c.plan(ctx, t, protocol.AlterTableRequest{Op: protocol.ResumeTable, Spec: t.Spec, Remedy: remedy, TableVersion: t.version}, preview, t.version)
	if t.State != Paused {
		plan = unchanged(t, "not paused")
	}
	return plan, err
}

// PlanRebuild plans to begin, confirm or cancel the rebuild of a current-state table, by
// [protocol.RebuildTable], [protocol.FinishRebuild] or [protocol.CancelRebuild].
func (c *Client) PlanRebuild(ctx context.Context, t *Table, op protocol.TableOp) (*Plan, error) {
	preview := admin.Preview{Action: "rebuild table " + t.Name, Done: "rebuilding table " + t.Name, Warnings: []string{"readers get no new changes until the rebuild ends"}}
	switch what := " the rebuild of table " + t.Name; {
	case op == protocol.FinishRebuild && !t.Rebuilding:
		return unchanged(t, "not being rebuilt"), nil
	case op == protocol.FinishRebuild:
		preview = admin.Preview{Action: "finish" + what, Done: "finishing" + what, Losses: []string{"the rows are replaced with those that were sent since the rebuild began"}}
	case op == protocol.CancelRebuild:
		preview = admin.Preview{Action: "cancel" + what, Done: "cancelled" + what, Warnings: []string{"the rows that the rebuild has loaded are dropped"}}
	}
	return c.plan(ctx, t, protocol.AlterTableRequest{Op: op, Spec: protocol.TableSpec{Name: t.Name}}, preview, t.rebuildID)
}

// PlanDeletion plans to remove a table from the cluster and its built-in catalog. Its files stay,
// and so does its entry in an external catalog.
func (c *Client) PlanDeletion(ctx context.Context, t *Table) (*Plan, error) {
	lost, stays := "the table is no longer written, and leaves the built-in catalog", "its files stay in "+t.Location
	if t.Catalog != "" {
		lost, stays = "the table is no longer written", "it stays in the catalog "+t.Catalog+"; drop it there before you use the name again"
	}
	preview := admin.Preview{Action: "delete table " + t.Name + " of topic " + t.Topic, Done: "deleted table " + t.Name + "; " + stays, Warnings: []string{lost}}
	return c.plan(ctx, t, protocol.AlterTableRequest{Op: protocol.DeleteTable, Spec: protocol.TableSpec{Name: t.Name}}, preview)
}
