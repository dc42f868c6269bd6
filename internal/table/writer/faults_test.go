package writer

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/table"
	"ottla/internal/table/format"
)

// TestFaultAtEachRequest covers the creation of a table, and two commits. After a crash no request
// arrives; after a lost response the same engine goes on.
func TestFaultAtEachRequest(t *testing.T) {
	t.Parallel()
	for mode, want := range map[protocol.TableMode][]string{protocol.TableAppend: {"a:1", "b:1", "a:2", "b:"}, protocol.TableLastValue: {"a:2"}} {
		for _, crash := range []bool{true, false} {
			for at, reached := int32(1), true; reached; at++ {
				inCluster(t, mode, 1, func(c *cluster) {
					var requests atomic.Int32
					c.inject(func(_ string, do func() error) error {
						switch n := requests.Add(1); {
						case n == at:
							_ = do()
						case n < at || !crash:
							return do()
						}
						return errInjected
					})
					c.produce(0, "a=1", "b=1")
					stop := c.start()
					time.Sleep(10 * time.Second)
					c.produce(0, "a=2", "b=")
					c.wait()
					if reached = requests.Load() >= at; crash {
						stop()
					}
					if c.inject(nil); crash {
						c.start()
					}
					c.expect("_key:_raw", want...)
				})
			}
		}
	}
}

// TestTwoWriters also has requests that fail, responses that are lost, and swaps that arrive late.
func TestTwoWriters(t *testing.T) {
	t.Parallel()
	for _, mode := range []protocol.TableMode{protocol.TableAppend, protocol.TableLastValue} {
		inCluster(t, mode, 3, func(c *cluster) {
			var late sync.WaitGroup
			var requests atomic.Uint64
			c.inject(func(op string, do func() error) error {
				switch draw := rand.New(rand.NewPCG(1, requests.Add(1))).IntN(60); {
				case op == "swap" && draw < 20:
					late.Go(func() { time.Sleep(time.Millisecond << draw); _ = do() })
				case draw == 0:
					_ = do()
				case draw > 1:
					return do()
				}
				return errInjected
			})
			c.start()
			c.start()
			want := map[int]string{}
			for i := range 24 {
				key, row := i*i%13, i
				if mode == protocol.TableLastValue {
					row = key
				}
				c.produce(key%3, fmt.Sprint(key, "=", i))
				want[row] = fmt.Sprint(key, ":", i)
				time.Sleep(4 * time.Minute)
			}
			c.inject(nil)
			time.Sleep(3 * time.Hour) // for the sweeps
			late.Wait()
			c.expect("_key:_raw", slices.Collect(maps.Values(want))...)
		})
	}
}

func TestOutagesAreWaitedFor(t *testing.T) {
	for _, absent := range []string{"schema", "put", "get", "pointer", "swap"} {
		inCluster(t, protocol.TableAppend, 1, func(c *cluster) {
			c.start()
			c.expect("_key")
			c.inject(func(op string, do func() error) error {
				if op == absent {
					return errInjected
				}
				return do()
			})
			c.produce(0, "a=plain", "b="+avroValue(1, 5))
			time.Sleep(5 * time.Minute)
			if s := c.status(); !strings.Contains(s.Problem, errInjected.Error()) || s.LagRecords < 1 || s.LagMs < 5*60_000 {
				t.Errorf("without %s: %+v", absent, s)
			}
			c.inject(nil)
			c.expect("_key:a", "a:", "b:5")
		})
	}
}

func TestOnePartitionDelaysNoOther(t *testing.T) {
	for name, toggle := range map[string]func(*fakePartition){
		"offline": func(p *fakePartition) { p.down = !p.down },
		"corrupt": func(p *fakePartition) { p.batches[0].data[30] ^= 1 },
	} {
		inCluster(t, protocol.TableAppend, 2, func(c *cluster) {
			c.start()
			c.expect("_raw")
			c.produce(0, "a")
			c.produce(1, "b")
			c.log.edit(0, toggle)
			c.wait()
			if c.expectRows("_raw", "b"); c.status().Problem == "" || c.status().LagMs == 0 {
				t.Errorf("%s: %+v", name, c.status())
			}
			c.log.edit(0, toggle)
			c.expect("_raw", "a", "b")
		})
	}
}

// rewrite commits as another engine would.
func (c *cluster) rewrite(edit func(*format.Metadata)) {
	m := c.metadata()
	edit(m)
	m.Refs[format.Main] = format.Ref{SnapshotID: m.CurrentSnapshotID, Type: format.Branch}
	version, _ := format.FileVersion(m.File)
	location := fmt.Sprintf("%s/metadata/%05d-other.metadata.json", m.Location, version+1)
	must(0, c.dir().Put(c.t.Context(), location, must(json.Marshal(m))))
	must(0, c.Swap(c.t.Context(), c.definition("t"), m.File, location))
}

func TestForeignCompactionAndExpiry(t *testing.T) {
	inCluster(t, protocol.TableAppend, 1, func(c *cluster) {
		c.start()
		c.produce(0, "a")
		c.expect("_raw", "a")
		c.rewrite(func(m *format.Metadata) { // The only snapshot has the same rows, and no progress.
			s := m.Current()
			m.LastSequenceNumber++
			s.ParentID, s.ID, s.SequenceNumber = new(s.ID), 1, m.LastSequenceNumber
			delete(s.Summary, "ottla.progress")
			m.Snapshots, m.SnapshotLog, m.CurrentSnapshotID = []*format.Snapshot{s}, nil, s.ID
		})
		c.produce(0, "b")
		c.expect("_raw", "a", "b")
	})
}

// In TestPauses the table has the keys a and b, from two commits, before each incident.
func TestPauses(t *testing.T) {
	for _, test := range []struct {
		cause           protocol.TableCause
		mode            protocol.TableMode
		incident        func(*cluster)
		paused, resumed string // the keys
	}{
		{protocol.TableGap, protocol.TableAppend, func(c *cluster) {
			for p := range 2 {
				c.produce(p, "lost=x", "c=x")
				c.log.edit(p, func(p *fakePartition) { p.start = p.end - 1 })
			}
		}, "a b", "a b c c"},
		{protocol.TableDiverged, protocol.TableAppend, func(c *cluster) {
			c.log.edit(0, func(p *fakePartition) { p.truncate(1) })
			c.produce(0, "c=x", "d=x")
		}, "a b", "a b c d"},
		{protocol.TableDiverged, protocol.TableAppend, func(c *cluster) { c.log.edit(0, func(p *fakePartition) { p.truncate(1) }) }, "a b", "a b"},
		{protocol.TableDiverged, protocol.TableAppend, func(c *cluster) { // It grows back to the table's offset.
			c.log.edit(0, func(p *fakePartition) {
				p.truncate(1)
				p.write(record.BatchOptions{}, record.Record{Key: []byte("c")})
			})
		}, "a b", "a b c"},
		{protocol.TableMissedTombstones, protocol.TableLastValue, func(c *cluster) {
			c.log.edit(0, func(p *fakePartition) { p.end, p.purged = 3, 3 })
			c.produce(0, "c=x")
		}, "a b", "a b c"},
		{protocol.TableBadRecord, protocol.TableLastValue, func(c *cluster) { c.produce(0, "c=x", "no key", "d=x") }, "a b c", "a b c d"},
		{protocol.TableBadRecord, protocol.TableAppend, func(c *cluster) { c.produce(0, "c=x", strings.Repeat("x", 2<<20), "d=x") }, "a b c", "a b c d"},
		{protocol.TableBadRecord, protocol.TableAppend, func(c *cluster) {
			headers := slices.Repeat([]record.RecordHeader{{Key: []byte{}}}, 100_000)
			c.log.edit(0, func(p *fakePartition) { p.write(record.BatchOptions{}, record.Record{Headers: headers}) })
			c.produce(0, "c=x")
		}, "a b", "a b c"},
		{protocol.TableRolledBack, protocol.TableAppend, func(c *cluster) {
			c.rewrite(func(m *format.Metadata) { m.CurrentSnapshotID = *m.Current().ParentID })
			time.Sleep(upkeepPeriod)
		}, "a", "a b"},
		{protocol.TableTopicDeleted, protocol.TableAppend, func(c *cluster) { c.alter(func(*table.Definition) { c.topicDeleted = true }) }, "a b", ""},
		{protocol.TableForeign, protocol.TableAppend, func(c *cluster) {
			c.rewrite(func(m *format.Metadata) { m.Properties[ownerKey] = "another" })
			c.produce(0, "c=x")
		}, "a b", ""},
		{protocol.TableForeign, protocol.TableAppend, func(c *cluster) { // dropped
			c.alter(func(t *table.Definition) { t.Placement.Catalog = "http://catalog.invalid" })
		}, "a b", ""},
	} {
		t.Run(string(test.cause), func(t *testing.T) {
			inCluster(t, test.mode, 2, func(c *cluster) {
				c.memory = 0
				c.produce(0, "a=x")
				stop := c.start()
				time.Sleep(10 * time.Second)
				c.produce(0, "b=x")
				c.expect("_key", "a", "b")
				synctest.Wait()
				test.incident(c)
				c.expectPause(test.cause)
				stop()
				c.start()
				c.expectPause(test.cause)
				c.expectRows("_key", strings.Fields(test.paused)...)
				if test.cause.Remedy() != "" {
					c.accept()
					c.expect("_key", strings.Fields(test.resumed)...)
				}
			})
		})
	}
}
