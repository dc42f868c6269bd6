package writer

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/iceberg-go"

	"ottla/internal/protocol"
	"ottla/internal/table"
	"ottla/internal/table/format"
)

// A remedy is a part of a table's advice, and what the controller does when a user follows it.
type remedy struct {
	advice string
	follow func(*cluster)
}

var (
	byResuming = remedy{"`ottla table resume t`", func(c *cluster) {
		c.alter(func(t *table.Definition) { t.Pause = table.Pause{} })
	}}
	byRebuilding = remedy{"`ottla table rebuild t`", (*cluster).rebuild}
	byRecreating = remedy{"delete it and create it again", (*cluster).recreate}
	byRenaming   = remedy{"create one with another --name", (*cluster).recreate}
)

// recreate replaces the table with a new one. That keeps the name "t" for the helpers, so its
// location must be emptied.
func (c *cluster) recreate() {
	for o, err := range c.List(c.t.Context(), "t/") {
		must(0, c.Store.Delete(c.t.Context(), must(o, err).Name))
	}
	c.alter(func(t *table.Definition) { t.Pointer, t.Pause, c.topicDeleted = "", table.Pause{}, false })
}

// The table has the keys a and b before each incident, and c is written after it.
func TestAdviceEndsInEqualTable(t *testing.T) {
	const appended, current = protocol.TableAppend, protocol.TableLastValue
	var pointer string // before the incident
	loseB := func(c *cluster) {
		c.log.edit(0, func(p *fakePartition) { p.truncate(1) })
		c.produce(0, "d=x")
	}
	deleteAll := func(c *cluster) {
		c.produce(0, "a=")
		c.log.edit(0, func(p *fakePartition) { p.start = p.end })
	}
	compactA := func(c *cluster) { // Its tombstone had offset 2.
		c.log.edit(0, func(p *fakePartition) { p.batches, p.end, p.purged = p.batches[1:], 3, 3 })
	}
	deleteByEquality := func(c *cluster) {
		c.addDeletes(iceberg.EntryContentEqDeletes, false, "b")
		c.produce(0, "b=y")
	}
	rollBack := func(c *cluster) {
		c.rewrite(func(m *format.Metadata) { m.CurrentSnapshotID = *m.Current().ParentID })
	}
	upgrade := func(c *cluster) { c.rewrite(func(m *format.Metadata) { m.FormatVersion = 3 }) }
	garble := func(c *cluster) {
		c.rewrite(func(m *format.Metadata) { m.Properties["ottla.progress"] = "{" })
	}
	for name, test := range map[string]struct {
		cause    protocol.TableCause
		mode     protocol.TableMode
		incident func(*cluster)
		remedy   remedy
		want     string // the keys
	}{
		"gap":               {protocol.TableGap, current, deleteAll, byRebuilding, "c"},
		"gap, append":       {protocol.TableGap, appended, deleteAll, byRecreating, "c"},
		"diverged":          {protocol.TableDiverged, current, loseB, byRebuilding, "a c d"},
		"diverged, append":  {protocol.TableDiverged, appended, loseB, byRecreating, "a c d"},
		"missed tombstones": {protocol.TableMissedTombstones, current, compactA, byRebuilding, "b c"},
		"rolled back":       {protocol.TableRolledBack, current, rollBack, remedy{"`ottla table resume t --accept-rollback`", (*cluster).accept}, "a b c"},
		"equality deletes":  {protocol.TableUnsupported, current, deleteByEquality, byRebuilding, "a b c"},
		"equality deletes, undone": {protocol.TableUnsupported, current, deleteByEquality, remedy{byResuming.advice, func(c *cluster) {
			c.alter(func(t *table.Definition) { t.Pointer = pointer })
			byResuming.follow(c)
		}}, "a b c"},
		"unreadable progress":    {protocol.TableUnsupported, current, garble, byRebuilding, "a b c"},
		"format version":         {protocol.TableUnsupported, current, upgrade, byRenaming, "a b c"},
		"format version, append": {protocol.TableUnsupported, appended, upgrade, byRenaming, "a b c"},
		"no space": {protocol.TableNoSpace, appended, func(c *cluster) { c.diskBytes.Store(1) }, remedy{byResuming.advice, func(c *cluster) {
			c.diskBytes.Store(0)
			byResuming.follow(c)
		}}, "a b c"},
		"foreign": {protocol.TableForeign, current, func(c *cluster) {
			c.rewrite(func(m *format.Metadata) { m.Properties[ownerKey] = "another" })
		}, byRenaming, "a b c"},
		"bad record": {protocol.TableBadRecord, current, func(c *cluster) { c.produce(0, "no key") }, remedy{byRebuilding.advice, func(c *cluster) {
			c.log.edit(0, func(p *fakePartition) { p.batches = slices.Delete(p.batches, 2, 3) }) // compaction
			c.rebuild()
		}}, "a b c"},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, test.mode, 1, func(c *cluster) {
				c.produce(0, "a=x")
				stop := c.start()
				pass(10 * time.Second)
				c.produce(0, "b=x")
				c.expect("_key", "a", "b")
				stop()
				pointer = c.definition("t").Pointer
				test.incident(c)
				c.produce(0, "c=x")
				stop = c.start()
				c.expectPause(test.cause)
				stop()
				c.followAdvice(test.remedy)
				c.start()
				if c.expect("_key", strings.Fields(test.want)...); c.definition("t").Advice() != "" {
					t.Errorf("the equal table has the advice %q", c.definition("t").Advice())
				}
			})
		})
	}
}

func (c *cluster) followAdvice(r remedy) {
	c.t.Helper()
	if advice := c.definition("t").Advice(); !strings.Contains(advice, r.advice) {
		c.t.Fatalf("the advice %q lacks %q", advice, r.advice)
	}
	r.follow(c)
}

// Each incident hides that the database has deleted row 1.
func TestSnapshotEndsEachPause(t *testing.T) {
	for cause, incident := range map[protocol.TableCause]func(*fakePartition){
		protocol.TableGap:              func(p *fakePartition) { p.start, p.end = 3, 3 },
		protocol.TableDiverged:         func(p *fakePartition) { p.truncate(0) },
		protocol.TableMissedTombstones: func(p *fakePartition) { p.batches, p.end, p.purged = nil, 3, 3 },
	} {
		t.Run(string(cause), func(t *testing.T) {
			inCluster(t, protocol.TableDebezium, 1, func(c *cluster) {
				c.produce(0, envelope("c", "", time.Now().UnixMilli(), 1, "", "a"))
				c.produce(0, envelope("u", "", time.Now().UnixMilli(), 1, "a", "b"))
				c.start()
				c.expect("id", "1")
				c.log.edit(0, incident)
				c.produce(0, envelope("c", "", time.Now().UnixMilli(), 2, "", "a"))
				c.expectPause(cause)
				c.followAdvice(byRebuilding)
				at := time.Now().UnixMilli()
				c.produce(0, envelope("r", "first", at, 2, "", "a"), envelope("r", "last", at, 3, "", "a"))
				c.expect("id", "2", "3")
			})
		})
	}
}

func TestStatusNamesMissingSettings(t *testing.T) {
	for old, want := range map[string]int{"": 1, "a": 0} {
		inCluster(t, protocol.TableDebezium, 1, func(c *cluster) {
			at := time.Now().UnixMilli()
			c.produce(0, envelope("c", "", at, 1, "", "a"), envelope("u", "", at+1, 1, old, "b"))
			for range 2 { // A later writer knows it too.
				stop := c.start()
				c.expect("id:v", "1:b")
				if got := c.status().Warnings; len(got) != want || c.status().Inexact != (want > 0) || want > 0 && !strings.Contains(got[0], "REPLICA IDENTITY FULL") {
					t.Errorf("with the old value %q, the warnings are %q", old, got)
				}
				stop()
			}
		})
	}
}
