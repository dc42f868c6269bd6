//go:build slow

package system

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/protocol"
)

const (
	// tablesChance is the share of the plans with tables, in percent of those that can have them.
	tablesChance = 25
	// firstTablesSeed spares the seeds that go test runs. Scripts cover tables there.
	firstTablesSeed = 100
)

// drawTables adds tables to a complete plan, whose other steps stay as they are.
func (d *draw) drawTables() {
	d.cluster = append(d.cluster, "ottla.table.store.url=file:///cold")
	for _, d.topic = range d.topics {
		for _, mode := range pick(d, []string{"append"}, []string{"last-value"}, []string{"append", "last-value"}) {
			at := pick(d, 0, d.between(0, d.length/2))
			d.addStep(at, "table", drawTable(d)+" mode="+mode+drawTableSettings(d, mode))
			d.addStep(d.between(at, d.length), "table-pause", when(d.chance(40), drawTablePause(d)+" mode="+mode))
			if mode != "append" {
				d.addStep(d.between(at, d.length), "table-rebuild", when(d.chance(30), drawTopic(d)))
			}
		}
	}
	for range pick(d, 0, 1, 2, 4) {
		d.addStep(d.between(0, d.length), "catalog", drawCatalogFault(d))
	}
}

func drawTable(d *draw) string {
	return fmt.Sprintf("%s for=%v every=%s", drawTopic(d), d.length, pick(d, "1s", "3s", "3s", "9s"))
}

// drawTableSettings returns further arguments. No value is a JSON object, so with values=json each
// row has its bytes and an error.
func drawTableSettings(d *draw, mode string) string {
	settings := pick(d, "", " history=1m")
	if mode == "append" {
		settings += pick(d, "", " values=json") + pick(d, "", " retention=24h")
	}
	return settings
}

func drawTablePause(d *draw) string { return fmt.Sprintf("%s for=%v", drawTopic(d), d.span()) }

// tableSpec returns the table that a step names by "topic" and "mode". The default mode is append.
func tableSpec(s step) protocol.TableSpec {
	topic, mode := s.text("topic"), cmp.Or(s.text("mode"), "append")
	return protocol.TableSpec{
		Name: protocol.TableName(topic + "_" + mode), Topic: topic, Mode: protocol.TableMode(mode),
		IntervalMs: s.duration("every").Milliseconds(), Upkeep: true, Values: protocol.TableValues(s.text("values")),
		RetentionMs: s.duration("retention").Milliseconds(), HistoryMs: s.duration("history").Milliseconds(),
	}
}

// A tableOperator looks after one table. It answers each pause with its remedy, and records the
// pauses and the table's contents for the oracle.
type tableOperator struct {
	*client
	table *tableHistory
}

// runTable creates a table with the interval "every", and looks after it "for" some time. When the
// cluster has settled, the table has to catch up. If "expect" names a cause, it must have paused
// with that. With "whole", it must have missed no record.
func runTable(r *run, s step) {
	o := &tableOperator{r.newClient(), &tableHistory{history: r.history, spec: tableSpec(s)}}
	defer o.close()
	res := o.admin(&protocol.AlterTableRequest{Op: protocol.CreateTable, Spec: o.table.spec})
	if res.err != nil && !errors.Is(res.err, kerr.DuplicateResource) {
		r.giveUp(fmt.Sprintf("create table %s: %v", o.table.spec.Name, res.err))
		return
	}
	r.history.update(func() { r.history.tables = append(r.history.tables, o.table) })
	r.during(s, time.Second, func() bool {
		if t, err := o.describeTable(o.table.spec.Name); err == nil && isAnswerable(t) {
			_ = o.resume(t) // the next round tries again
		}
		return true
	})
	r.leaveForRest(func() {
		o.finish()
		if s.bool("whole") {
			o.checkWhole()
		}
		if want := protocol.TableCause(s.text("expect")); want != "" && !o.table.pausedWith(want) {
			r.fail("table-pause", "table %s has never paused with the cause %s", o.table.spec.Name, want)
		}
	})
}

// isAnswerable reports whether a table has paused by itself, and can be resumed.
func isAnswerable(t *protocol.Table) bool {
	return t.Pause.Cause.Remedy() != "" || t.Pause.Cause == protocol.TableNoSpace
}

func (c *client) describeTable(name string) (*protocol.Table, error) {
	resp, err := callAny[*protocol.DescribeTablesResponse](c, &protocol.DescribeTablesRequest{Name: name})
	if err != nil || len(resp.Tables) == 0 {
		return nil, cmp.Or(err, fmt.Errorf("node %d does not know table %s", c.bootstrap, name))
	}
	return &resp.Tables[0].Table, nil
}

// resume records a paused table, and resumes it with the remedy of its cause.
func (o *tableOperator) resume(t *protocol.Table) error {
	if _, err := o.record(t); err != nil {
		return err
	}
	req := &protocol.AlterTableRequest{Op: protocol.ResumeTable, Spec: t.Spec, Remedy: t.Pause.Cause.Remedy(), TableVersion: t.Version}
	_, err := callAny[*protocol.AlterTableResponse](o.client, req)
	return err
}

// record reads a version of the table for the oracle, unless that has it already.
func (o *tableOperator) record(t *protocol.Table) (*tableReading, error) {
	for _, r := range o.table.readings {
		if r.Version == t.Version && r.Pointer == t.Pointer {
			return r, nil
		}
	}
	r, err := o.readTable(t)
	if err != nil {
		return nil, fmt.Errorf("read table %s: %w", t.Spec.Name, err)
	}
	o.logf("table %s has %d rows below the offsets %v %s %s", t.Spec.Name, len(r.rows), r.offsets, t.Pause.Cause, t.Pause.Message)
	o.table.readings = append(o.table.readings, r)
	return r, nil
}

// finish waits until the table has all of its topic, or a pause that nothing answers.
func (o *tableOperator) finish() {
	o.client = o.newClient()
	defer o.close()
	ends := map[*partition]int64{}
	for _, p := range o.topic(o.table.spec.Topic).allPartitions() {
		whole, _ := o.auditLog(p) // without a reading, nothing is waited for
		ends[p] = whole.to
	}
	_ = o.retry("catch up table "+o.table.spec.Name, func() error {
		t, err := o.describeTable(o.table.spec.Name)
		if err != nil {
			return err
		}
		hasTopic := o.topic(t.Spec.Topic).partition(0).feeds(t) // else a pause keeps its first cause
		if hasTopic && (t.Pause.Cause == protocol.TableByUser || isAnswerable(t)) {
			return cmp.Or(o.resume(t), fmt.Errorf("it was paused: %+v", t.Pause))
		}
		r, err := o.record(t)
		if err != nil || t.IsPaused() {
			return err
		}
		if t.IsRebuilding() {
			return errors.New("its rebuild has not ended")
		}
		if !hasTopic {
			return errors.New("its topic was deleted, and it is not paused")
		}
		for p, end := range ends {
			if r.offsets.of(p) < end {
				return fmt.Errorf("it has the offsets %v, and %v ends at %d", r.offsets, p, end)
			}
		}
		return nil
	})
}

// pauseTable pauses a table "for" some time, in which nothing may be committed to it.
func pauseTable(r *run, s step) {
	c, spec := r.newClient(), tableSpec(s)
	defer c.close()
	r.history.update(func() { r.history.pausedTables = append(r.history.pausedTables, spec.Name) })
	if c.admin(&protocol.AlterTableRequest{Op: protocol.PauseTable, Spec: spec}).err != nil {
		return
	}
	var seen []*protocol.Table
	r.during(s, time.Second, func() bool {
		t, err := c.describeTable(spec.Name)
		if err != nil || !t.IsPaused() {
			return true
		}
		if slices.ContainsFunc(seen, func(old *protocol.Table) bool { return old.Version == t.Version && old.Pointer != t.Pointer }) {
			r.fail("table-pause", "table %s is paused, and has the new commit %s", spec.Name, t.Pointer)
		}
		seen = append(seen, t)
		return true
	})
	c.admin(&protocol.AlterTableRequest{Op: protocol.ResumeTable, Spec: spec})
}

// rebuildTable rebuilds a topic's last-value table. Its operator waits for the end.
func rebuildTable(r *run, s step) {
	c, spec := r.newClient(), protocol.TableSpec{Name: protocol.TableName(s.text("topic") + "_last-value")}
	defer c.close()
	r.history.update(func() { r.history.rebuiltTables = append(r.history.rebuiltTables, spec.Name) })
	c.admin(&protocol.AlterTableRequest{Op: protocol.RebuildTable, Spec: spec})
}
