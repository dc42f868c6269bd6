package mirrors

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/protocol"
)

// restOn has a plan rest on a mirror's state and partitions. Its lag and its open transactions
// change with the source's traffic, so they do not count.
func restOn(plan *admin.Preview, m *Mirror) {
	names := m.partitionNames(func(*Partition) bool { return true })
	plan.RestOn("the mirror has changed its state or its partitions, or was created again", m.SourceClusterID, m.State, m.Since, names)
}

// Failover plans a [Client.FailOver]. For a mirror that has stopped, that only waits and reports.
func (c *Client) Failover(ctx context.Context, name string, progress func(Progress)) (*admin.Plan[Failover], error) {
	m, err := c.Describe(ctx, name)
	if err != nil {
		return nil, err
	}
	f := c.failoverOf(ctx, &m)
	plan := &admin.Plan[Failover]{Result: f, Apply: func(ctx context.Context) (Failover, error) { return c.FailOver(ctx, f, progress) }}
	if restOn(&plan.Preview, &m); !f.Stopped {
		plan.Action = fmt.Sprintf("stop mirror %s permanently, and make %s writable", name, humanize.Plural(len(f.Partitions), "partition"))
		plan.Losses, plan.Warnings = []string{f.cost()}, f.flawClauses()
	}
	return plan, nil
}

// cost says in one clause what a failover would lose.
func (f *Failover) cost() string {
	return fmt.Sprintf("%s; %s aborted", f.MissingRecords(), humanize.PluralOf(len(f.Transactions), "open transaction is", "open transactions are"))
}

// MissingRecords says in one clause how many records this cluster lacks.
func (f *Failover) MissingRecords() string {
	clause := humanize.PluralOf(f.Missing, "record is", "records are") + " known to be missing, and the source may have got more since it was last seen"
	if f.Unknown > 0 {
		clause += "; its end is unknown in " + humanize.Plural(f.Unknown, "partition")
	}
	return clause
}

func (f *Failover) flawClauses() (clauses []string) {
	for _, flaw := range f.Flaws() {
		clauses = append(clauses, "the copy has a flaw: "+strings.TrimSuffix(flaw, "."))
	}
	return clauses
}

// A Deletion is the result of deleting a mirror.
type Deletion struct {
	Failover *Failover // that came first, or nil
	Failed   bool      // the mirror has failed over, but still exists
}

// Deletion plans to delete a mirror. One that still copies fails over first.
func (c *Client) Deletion(ctx context.Context, name string, progress func(Progress)) (*admin.Plan[Deletion], error) {
	m, err := c.Describe(ctx, name)
	if err != nil {
		return nil, err
	}
	f := c.failoverOf(ctx, &m)
	plan := &admin.Plan[Deletion]{Preview: admin.Preview{
		Action: "delete mirror " + name, Done: "deleted mirror " + name + "; its topics stay",
		Warnings: []string{"a deleted mirror cannot be reversed, and no longer reports writes at its source"},
	}}
	if restOn(&plan.Preview, &m); !f.Stopped && len(f.Partitions) > 0 {
		plan.Action = "fail over and " + plan.Action
		plan.Losses, plan.Warnings = []string{"mirror " + name + " still copies, so it fails over first: " + f.cost()}, append(plan.Warnings, f.flawClauses()...)
		plan.Notef("its topics become writable, and cannot follow the source again; the planned switch is: %s", quote.Command("ottla mirror promote", "", name))
	}
	plan.Apply = func(ctx context.Context) (Deletion, error) {
		if !slices.ContainsFunc(f.Partitions, func(p Partition) bool { return p.Phase != protocol.PhaseStopped }) {
			return Deletion{}, c.Delete(ctx, name)
		}
		done, err := c.FailOver(ctx, f, progress)
		if err != nil {
			return Deletion{}, err
		}
		err = c.Delete(ctx, name)
		return Deletion{&done, err != nil}, err
	}
	return plan, nil
}

// Resumption plans a [Client.Resume]. With skipDeleted, the partitions of [Mirror.Skippable]
// discard their logs. They are the result.
func (c *Client) Resumption(ctx context.Context, name string, skipDeleted bool) (*admin.Plan[[]Partition], error) {
	m, err := c.Describe(ctx, name)
	if err != nil {
		return nil, err
	}
	plan := &admin.Plan[[]Partition]{Preview: admin.Preview{Action: "resume mirror " + name, Done: "resumed mirror " + name}}
	plan.Apply = func(ctx context.Context) ([]Partition, error) {
		if err := c.Resume(ctx, name, plan.Result); err != nil {
			return nil, err
		}
		return plan.Result, nil
	}
	if !skipDeleted {
		return plan, nil
	}
	if plan.Result = m.Skippable(); len(plan.Result) == 0 {
		plan.Notef("no partition is known to lack records that the source has deleted")
		return plan, nil
	}
	var records int64
	var effects []string
	for _, p := range plan.Result {
		records += p.End - p.Start
		effects = append(effects, fmt.Sprintf("partition %s discards %s, and continues at the source's log start", p.key(), offsetRange(p.Start, p.End)))
		plan.RestOn("other partitions or records would be discarded now", m.SourceClusterID, p.Topic, p.Partition, p.End)
	}
	plan.EffectsOnPartitions(effects)
	plan.Losses = []string{fmt.Sprintf("this cluster discards up to %s in %s", humanize.Plural(records, "record"), humanize.Plural(len(effects), "partition"))}
	return plan, nil
}

// offsetRange names the offsets from first up to end.
func offsetRange(first, end int64) string {
	switch end - first {
	case 0:
		return "no offsets"
	case 1:
		return "offset " + humanize.Count(first)
	}
	return "offsets " + humanize.Count(first) + " to " + humanize.Count(end-1)
}
