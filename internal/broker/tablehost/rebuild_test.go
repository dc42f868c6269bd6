package tablehost_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/protocol"
	"ottla/internal/table"
)

func TestTableIsInexactUntilRebuilt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.createTopic(1, nil)
		s := spec("t")
		s.Mode, s.ConnectorChecked = protocol.TableDebezium, true
		c.ok(c.alter("admin", protocol.AlterTableRequest{Op: protocol.CreateTable, Spec: s}))
		appended := spec("t_append")
		appended.Mode = protocol.TableAppend
		c.ok(c.alter("admin", protocol.AlterTableRequest{Op: protocol.CreateTable, Spec: appended}))
		c.refused("an append table", c.alter("admin", protocol.AlterTableRequest{Op: protocol.RebuildTable, Spec: appended}), kerr.InvalidRequest)
		c.settle() // the broker starts its engine after it has applied the first table
		controller := c.engines[0].Host().Controller
		for i, cause := range append([]protocol.TableCause{protocol.TableBadRecord}, slices.Repeat([]protocol.TableCause{protocol.TableRolledBack}, 10)...) {
			c.ok(controller.Pause(t.Context(), c.table("t"), table.Pause{Cause: cause, Evidence: fmt.Sprint(i)}))
			c.ok(c.alter("admin", protocol.AlterTableRequest{Op: protocol.ResumeTable, Spec: s, Remedy: cause.Remedy(), TableVersion: c.table("t").Version}))
		}
		if d := c.table("t"); !d.IsInexact() || !strings.Contains(d.Advice(), "`ottla table rebuild t`") {
			t.Errorf("after a skipped record: %+v", d)
		}

		first := c.do(protocol.RebuildTable, "t")
		if !first.IsInexact() || len(first.Accepted) > 0 || len(first.Rebuild.Offsets) == 0 {
			t.Errorf("the rebuild begins as %+v", first)
		}
		if d := c.do(protocol.CancelRebuild, "t"); !d.IsInexact() || d.IsRebuilding() {
			t.Errorf("after the cancellation: %+v", d)
		}
		c.do(protocol.RebuildTable, "t")
		if controller.EndRebuild(t.Context(), first) == nil {
			t.Error("the writer of one rebuild has ended another")
		}
		c.refused("a client's end", c.alter("admin", protocol.AlterTableRequest{Op: protocol.EndRebuild, Spec: s}), kerr.InvalidRequest)
		c.ok(controller.EndRebuild(t.Context(), c.do(protocol.FinishRebuild, "t")))
		if d := c.table("t"); d.IsInexact() || d.IsRebuilding() || d.Advice() != "" {
			t.Errorf("after the rebuild: %+v", d)
		}
	})
}
