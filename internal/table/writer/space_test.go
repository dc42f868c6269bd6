package writer

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/table"
)

// storedBytes returns the size of the objects whose names begin with prefix.
func (c *cluster) storedBytes(prefix string) (n int64) {
	for o, err := range c.List(c.t.Context(), prefix) {
		if err == nil {
			n += o.Size
		}
	}
	return n
}

// Space is never short before it is used up, so old snapshots go only when a cycle needs it.
func (c *cluster) Space(*table.Definition) (table.Space, bool) {
	if c.diskBytes.Load() == 0 {
		return table.Space{}, false
	}
	spare := c.diskBytes.Load() - c.storedBytes("")
	return table.Space{Free: spare, Spare: spare, Short: spare <= 0}, true
}

// noise returns a text that takes about a megabyte in a data file.
func noise(seed byte) string {
	b := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b)
	return string(b)
}

func TestOldSnapshotsGoBeforeTheTablePauses(t *testing.T) {
	inCluster(t, protocol.TableLastValue, 1, func(c *cluster) {
		const disk = 3<<20 + 1<<19
		c.diskBytes.Store(disk)
		c.start()
		for i := range 6 {
			c.produce(0, "a="+noise(byte(i)))
			c.expect("_offset", fmt.Sprint(i))
			if stored := c.storedBytes(""); stored > disk || c.status().StoredBytes != stored {
				t.Fatalf("commit %d: %d bytes are stored, and the status is %+v", i, stored, c.status())
			}
		}
		c.produce(0, "b="+noise(7), "c="+noise(8), "d="+noise(9))
		c.expectPause(protocol.TableNoSpace)
		if c.expectRows("_key", "a"); c.storedBytes("") > 3<<19 || len(c.metadata().Snapshots) != 1 {
			t.Errorf("the paused table has %d snapshots in %d bytes", len(c.metadata().Snapshots), c.storedBytes(""))
		}
		c.diskBytes.Store(2 * disk)
		c.alter(func(t *table.Definition) { t.Pause = table.Pause{} })
		c.expect("_key", "a", "b", "c", "d")
	})
}

// One table needs the space of another's history. Later the logs need that of an idle table.
func TestHistoryYieldsToOthers(t *testing.T) {
	inCluster(t, protocol.TableAppend, 1, func(c *cluster) {
		c.define("state", protocol.TableLastValue)
		c.tables["state"].Spec.IntervalMs = time.Minute.Milliseconds()
		c.start()
		update := func(seed byte) {
			c.produce(0, "a="+noise(seed))
			c.wait()
		}
		for i := range byte(3) {
			update(i)
		}
		c.diskBytes.Store(6<<20 + 3<<19) // Without the history, it has room for two more files.
		update(3)
		if c.expect("_offset", "0", "1", "2", "3"); c.definition("state").IsPaused() {
			t.Fatalf("%+v", c.definition("state").Pause)
		}
		c.diskBytes.Store(1)
		pass(3 * time.Minute)
		if n := c.storedBytes("state/"); n > 3<<19 || c.definition("state").IsPaused() {
			t.Errorf("the idle table keeps %d bytes, with the pause %+v", n, c.definition("state").Pause)
		}
	})
}

func TestRetentionRemovesWholeDays(t *testing.T) {
	const day = 24 * time.Hour
	inCluster(t, protocol.TableAppend, 1, func(c *cluster) {
		pass(23 * time.Hour)
		var records []record.Record
		for _, age := range []time.Duration{400 * day, 3 * day, 2*day + time.Hour, 0} {
			records = append(records, record.Record{Timestamp: time.Now().Add(-age).UnixMilli()})
		}
		c.log.edit(0, func(p *fakePartition) {
			p.write(record.BatchOptions{}, append(records, record.Record{Timestamp: -1})...)
		})
		c.start()
		c.expect("_offset", "0", "1", "2", "3", "4")
		c.alter(func(t *table.Definition) { t.Spec.RetentionMs = (2 * day).Milliseconds() })
		c.expect("_offset", "2", "3", "4")
		pass(4 * time.Hour)
		c.expect("_offset", "3", "4")
		files := 0
		for _, err := range c.List(c.t.Context(), "t/data/") {
			if err != nil {
				c.t.Error(err)
			}
			files++
		}
		if files != 2 {
			t.Errorf("%d data files are stored", files)
		}
	})
}

func TestHistoryIsASetting(t *testing.T) {
	for history, want := range map[time.Duration]int{time.Minute: 1, 0: 2, 6 * time.Hour: 3} {
		inCluster(t, protocol.TableAppend, 1, func(c *cluster) {
			c.produce(0, "a")
			c.alter(func(t *table.Definition) { t.Spec.HistoryMs = history.Milliseconds() })
			c.start()
			for _, wait := range []time.Duration{time.Minute, 2 * time.Hour} {
				pass(wait)
				c.produce(0, "a")
			}
			if pass(30 * time.Minute); len(c.metadata().Snapshots) != want {
				t.Errorf("a history of %v has %d snapshots, want %d", history, len(c.metadata().Snapshots), want)
			}
		})
	}
}

func TestSlowRewriteIsReported(t *testing.T) {
	inCluster(t, protocol.TableLastValue, 1, func(c *cluster) {
		c.alter(func(t *table.Definition) { t.Spec.IntervalMs = 30_000 })
		c.start()
		for i, delay := range []time.Duration{0, 0, 4 * time.Second, 0} {
			c.inject(func(op string, do func() error) error {
				if op == "get" {
					time.Sleep(delay)
				}
				return do()
			})
			c.produce(0, "a=x")
			pass(3 * time.Minute)
			if s := c.status(); (s.RewriteMs > 0) != (delay > 0) || (s.RewriteBytes > 0) != (delay > 0) {
				t.Errorf("commit %d: %+v", i, s)
			}
		}
	})
}

// pass lets virtual time pass, and waits for the work that is then due.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}
