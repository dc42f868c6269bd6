package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/protocol"
)

// rebuildTable carries out the operations of a [protocol.TableRebuild].
func (t *turn) rebuildTable(table protocol.Table, req *protocol.WriteTableRequest) (*protocol.Table, error) {
	switch name := table.Spec.Name; {
	case req.Op == protocol.RebuildTable:
		return t.beginRebuild(table, req.Table.Rebuild.Offsets)
	case req.Op == protocol.EndRebuild && req.Table.Rebuild.ID != table.Rebuild.ID:
		return nil, tableChanged(&table)
	case !table.IsRebuilding() && req.Op == protocol.FinishRebuild: // The snapshot's end came first.
		return &table, nil
	case !table.IsRebuilding():
		return nil, refuse(kerr.InvalidRequest, "Table %s is not being rebuilt.", name)
	case req.Op == protocol.FinishRebuild:
		table.Rebuild.Confirmed = true
	case req.Op == protocol.CancelRebuild: // The old rows pause again if they have a cause.
		table.Accepted, table.Pause, table.Rebuild = table.Rebuild.Accepted, protocol.TablePause{}, protocol.TableRebuild{}
	default:
		table.Rebuild = protocol.TableRebuild{}
	}
	table.Version++
	return t.setTable(table)
}

func (t *turn) beginRebuild(table protocol.Table, offsets []int64) (*protocol.Table, error) {
	switch name := table.Spec.Name; {
	case table.Spec.Mode == protocol.TableAppend:
		return nil, refuse(kerr.InvalidRequest, "Table %s is an append table, which cannot be rebuilt. Delete it, and create it again.", name)
	case !t.image().AllOttla():
		return nil, refuse(kerr.UnsupportedVersion, "%s", t.image().WhyNotAllOttla("Rebuilds"))
	case t.image().TableTopic(&table) == nil:
		return nil, refuse(kerr.InvalidRequest, "The topic of table %s was deleted, so it cannot be rebuilt.", name)
	}
	accepted := table.Accepted
	if table.IsRebuilding() {
		accepted = table.Rebuild.Accepted
	}
	table.Version++
	table.Rebuild = protocol.TableRebuild{ID: table.Version, Offsets: offsets, Confirmed: table.Spec.Mode == protocol.TableLastValue, Accepted: accepted}
	table.Accepted, table.Pause = nil, protocol.TablePause{}
	return t.setTable(table)
}

// latestPauses drops the oldest of too many accepted pauses, but not the last that was lossy.
func latestPauses(accepted []protocol.TablePause) []protocol.TablePause {
	switch {
	case len(accepted) <= maxAcceptedPauses:
		return accepted
	case accepted[0].Lossy() && !slices.ContainsFunc(accepted[1:], protocol.TablePause.Lossy):
		return slices.Delete(accepted, 1, 2)
	}
	return accepted[1:]
}
