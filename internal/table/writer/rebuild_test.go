package writer

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/table"
	"ottla/internal/table/format"
)

// envelope returns key=value for a change of Debezium. An old value of "" is no old row.
func envelope(op, snapshot string, sourceMs int64, id int, old, v string) string {
	const idField = `{"type":"int32","field":"id"}`
	const row = `{"type":"struct","fields":[` + idField + `,{"type":"string","optional":true,"field":"v"}],"optional":true,"field":`
	const source = `{"type":"struct","field":"source","fields":[{"type":"int64","field":"ts_ms"},{"type":"string","field":"snapshot"}]}`
	before := "null"
	if old != "" {
		before = fmt.Sprintf(`{"id":%d,"v":%q}`, id, old)
	}
	return fmt.Sprintf(`{"schema":{"type":"struct","fields":[`+idField+`]},"payload":{"id":%d}}=`+
		`{"schema":{"type":"struct","fields":[`+row+`"before"},`+row+`"after"},`+source+`,{"type":"string","field":"op"}]},`+
		`"payload":{"before":%s,"after":{"id":%[1]d,"v":%[3]q},"source":{"ts_ms":%d,"snapshot":%q},"op":%q}}`, id, before, v, sourceMs, snapshot, op)
}

// rebuild does what the broker and the controller do for `ottla table rebuild`.
func (c *cluster) rebuild() {
	var offsets []int64
	for _, b := range must(c.log.Bounds(c.t.Context(), nil)) {
		offsets = append(offsets, b.End)
	}
	c.alter(func(t *table.Definition) {
		t.Rebuild, t.Accepted, t.Pause = protocol.TableRebuild{ID: t.Version + 1, Offsets: offsets, Accepted: t.Accepted}, nil, table.Pause{}
		if t.Spec.Mode == protocol.TableLastValue {
			t.Rebuild.Offsets, t.Rebuild.Confirmed = nil, true
		}
	})
}

// differing starts a table that has the rows 1 and 2, and pauses since the database has changed
// them.
func (c *cluster) differing() {
	c.produce(0, envelope("c", "", time.Now().UnixMilli(), 1, "", "a"), envelope("c", "", time.Now().UnixMilli(), 2, "", "a"))
	c.start()
	c.expect("id:v", "1:a", "2:a")
	c.produce(0, envelope("u", "", time.Now().UnixMilli(), 1, "A", "B"))
	c.expectPause(protocol.TableBadRecord)
}

func TestRebuild(t *testing.T) {
	for _, end := range []string{"marker", "confirmation", "cancel"} {
		inCluster(t, protocol.TableDebezium, 2, func(c *cluster) {
			c.differing()
			c.rebuild()
			at := time.Now().UnixMilli()
			c.produce(0, envelope("r", "last", at-1, 9, "", "of an earlier snapshot"))
			c.wait()
			c.produce(1, envelope("r", "first", at, 3, "", "A"))
			c.wait()
			c.expectRows("id:v", "1:a", "2:a")
			want := []string{"1:B", "3:A"}
			switch end {
			case "marker":
				c.produce(0, envelope("r", "last", at, 1, "", "B"))
			case "confirmation":
				c.produce(0, envelope("r", "incremental", at, 1, "", "B"))
				c.alter(func(t *table.Definition) { t.Rebuild.Confirmed = true })
			default:
				c.alter(func(t *table.Definition) { t.Rebuild = protocol.TableRebuild{} })
				c.expectPause(protocol.TableBadRecord)
				c.accept()
				want = []string{"1:B", "2:a", "3:A", "9:of an earlier snapshot"}
			}
			c.expect("id:v", want...)
			if m := c.metadata(); c.definition("t").IsRebuilding() || len(m.Refs) != 1 || m.Progress().RolledBack() {
				t.Errorf("%s: %+v, %+v", end, c.definition("t").Rebuild, m.Refs)
			}
			c.produce(1, envelope("u", "", time.Now().UnixMilli(), 3, "A", "C"))
			want[slices.Index(want, "3:A")] = "3:C"
			c.expect("id:v", want...)
		})
	}
}

// The originals are in a compressed batch, after a gap, and in a partition that is down for a time.
// They have no positions.
func TestRepeatsAfterRebuild(t *testing.T) {
	inCluster(t, protocol.TableDebezium, 2, func(c *cluster) {
		c.produce(1, envelope("c", "", time.Now().UnixMilli(), 8, "", "a"), envelope("c", "", time.Now().UnixMilli(), 9, "", "a"))
		c.start()
		c.expect("id", "8", "9")
		c.log.edit(1, func(p *fakePartition) { p.start = 1 })
		var repeated []record.Record
		for id := range 100 {
			key, value, _ := strings.Cut(envelope("c", "", time.Now().UnixMilli(), id, "", "old"), "=")
			repeated = append(repeated, record.Record{Key: []byte(key), Value: []byte(value)})
		}
		send := func(p *fakePartition) {
			p.write(record.BatchOptions{Compression: record.Compression{Codec: record.Snappy}}, repeated...)
		}
		c.log.edit(1, send)
		c.wait()
		c.rebuild()
		c.log.edit(1, func(p *fakePartition) { p.down = true })
		at := time.Now().UnixMilli()
		c.produce(0, envelope("r", "first", at, 1, "", "new"), envelope("r", "last", at, 2, "", "new"))
		c.wait()
		c.log.edit(1, func(p *fakePartition) { p.down = false })
		c.wait()
		c.expect("id:v", "1:new", "2:new")

		c.produce(0, envelope("u", "", time.Now().UnixMilli(), 2, "new", "newer"))
		c.log.edit(0, send) // The keys have moved.
		c.expectPause(protocol.TableBadRecord)
		c.expectRows("id:v", "1:new", "2:newer")
	})
}

func TestRebuildPassesCorruptBatch(t *testing.T) {
	inCluster(t, protocol.TableDebezium, 1, func(c *cluster) {
		c.differing()
		c.log.edit(0, func(p *fakePartition) { p.batches[1].data[record.HeaderSize]++ })
		c.rebuild()
		at := time.Now().UnixMilli()
		c.produce(0, envelope("r", "first", at, 1, "", "B"), envelope("r", "last", at, 2, "", "A"))
		c.wait()
		c.expect("id:v", "1:B", "2:A")
	})
}

// Each request of a rebuild loses its response in turn, and orphans are deleted meanwhile.
func TestRebuildSurvivesLostResponses(t *testing.T) {
	for n, reached := int32(1), true; reached; n++ {
		inCluster(t, protocol.TableDebezium, 1, func(c *cluster) {
			c.differing()
			var requests atomic.Int32
			c.inject(func(op string, do func() error) error {
				if err := do(); op != "swap" && op != "end-rebuild" || requests.Add(1) != n {
					return err
				}
				return errInjected
			})
			c.rebuild()
			at := time.Now().UnixMilli()
			c.produce(0, envelope("r", "first", at, 1, "", "B"))
			for range 3 * sweepPeriod / c.definition("t").Spec.Interval() {
				c.wait()
			}
			c.expectRows("id:v", "1:a", "2:a")
			c.produce(0, envelope("r", "last", at, 2, "", "A"))
			c.wait()
			c.expect("id:v", "1:B", "2:A")
			reached = requests.Load() >= n
		})
	}
}

func TestLastValueIsRebuiltFromItsTopic(t *testing.T) {
	inCluster(t, protocol.TableLastValue, 1, func(c *cluster) {
		c.produce(0, "a=x")
		c.start()
		c.expect("_key", "a")
		c.produce(0, "a=")
		c.log.edit(0, func(p *fakePartition) { p.start = p.end })
		c.produce(0, "b=x")
		c.expectPause(protocol.TableGap)
		c.rebuild()
		c.expect("_key", "b")
	})
}

func TestKeyMovesToNewPartition(t *testing.T) {
	inCluster(t, protocol.TableLastValue, 1, func(c *cluster) {
		c.produce(0, "a=1", "b=1")
		c.start()
		c.expect("_key:_raw", "a:1", "b:1")
		c.alter(func(t *table.Definition) { t.Pause.Cause = protocol.TableByUser })
		c.produce(0, "a=2", "b=2")
		c.wait()
		c.log.grow(1)
		c.produce(1, "a=3", "b=")
		c.alter(func(t *table.Definition) { t.Pause = table.Pause{} })
		c.expect("_key:_raw", "a:3")
	})
}

func TestRebuildDeletesTheFilesThatItReplaces(t *testing.T) {
	inCluster(t, protocol.TableDebezium, 1, func(c *cluster) {
		c.differing()
		c.rebuild()
		for i := range 12 {
			c.produce(0, envelope("u", "", time.Now().UnixMilli(), 1, "", fmt.Sprint(i)))
			c.wait()
		}
		pass(3 * sweepPeriod)
		files := 0
		for _, err := range c.List(t.Context(), "t/data/") {
			if err != nil {
				t.Error(err)
			}
			files++
		}
		if files > 4 {
			t.Errorf("%d data files are stored", files)
		}
		c.alter(func(t *table.Definition) { t.Rebuild.Confirmed = true })
		c.expect("id:v", "1:11")
	})
}

func TestCancelledRebuildYieldsItsSpace(t *testing.T) {
	inCluster(t, protocol.TableLastValue, 1, func(c *cluster) {
		c.diskBytes.Store(2<<20 + 1<<19)
		c.produce(0, "a="+noise(0))
		c.start()
		c.expect("_offset", "0")
		c.alter(func(t *table.Definition) { t.Rebuild.ID = t.Version + 1 }) // It does not end.
		c.wait()
		c.produce(0, "a="+noise(1))
		c.expectPause(protocol.TableNoSpace)
		c.alter(func(t *table.Definition) { t.Rebuild, t.Pause = protocol.TableRebuild{}, table.Pause{} })
		c.expect("_offset", "1")
	})
}

// The older files have a converted column under its former id.
func TestRollbackPastMigration(t *testing.T) {
	inCluster(t, protocol.TableCanal, 1, func(c *cluster) {
		const message = `{"data":[{"id":"%d","v":"7"}],"database":"d","isDdl":false,"mysqlType":{"id":"int","v":%q},"pkNames":["id"],"table":"t","type":"INSERT"}`
		c.produce(0, fmt.Sprintf(message, 1, "decimal(9,0)"))
		c.start()
		c.expect("id", "1")
		first := c.metadata().CurrentSnapshotID
		c.produce(0, fmt.Sprintf(message, 2, "decimal(9,2)"))
		c.expect("id", "1", "2")
		want := c.rows("id", "v")
		c.rewrite(func(m *format.Metadata) { m.CurrentSnapshotID = first })
		pass(upkeepPeriod)
		c.expectPause(protocol.TableRolledBack)
		c.accept()
		c.expect("id:v", want...)
	})
}

func TestRebuildOfSeveralSourcesNeedsConfirmation(t *testing.T) {
	inCluster(t, protocol.TableDebezium, 1, func(c *cluster) {
		snapshot := func(source string, id int, v string) {
			named := strings.NewReplacer(`"field":"snapshot"}`, `"field":"snapshot"},{"type":"string","field":"table"}`, `"snapshot":`, `"table":"`+source+`","snapshot":`)
			at := time.Now().UnixMilli()
			c.produce(0, named.Replace(envelope("r", "first", at, id, "", v)), named.Replace(envelope("r", "last", at, id+1, "", v)))
			c.wait()
			c.wait()
		}
		c.start()
		snapshot("east", 1, "a")
		snapshot("west", 3, "a")
		c.rebuild()
		if advice := c.definition("t").Advice(); !strings.Contains(advice, "several source tables") {
			t.Errorf("the advice is %q", advice)
		}
		snapshot("east", 1, "b")
		c.expectRows("id:v", "1:a", "2:a", "3:a", "4:a")
		snapshot("west", 3, "b")
		c.expectRows("id:v", "1:a", "2:a", "3:a", "4:a")
		c.alter(func(t *table.Definition) { t.Rebuild.Confirmed = true })
		c.expect("id:v", "1:b", "2:b", "3:b", "4:b")
	})
}
