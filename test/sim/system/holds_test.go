//go:build slow

package system

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"ottla/internal/broker/holds"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
)

// heldFrom returns the offset from which retention by time and compaction of a partition wait for a
// table or share group, by the metadata of any running broker; math.MaxInt64 for none.
func (c *cluster) heldFrom(p *partition) int64 {
	from := int64(math.MaxInt64)
	for _, m := range c.machines[:c.brokers] {
		if node := m.node(); node != nil {
			for _, reader := range holds.NewReaders(node.View()).Of(p.topicName, p.index) {
				from = min(from, reader.Offset)
			}
		}
	}
	return from
}

// awaitRelease checks, once the cluster is at rest and the readers of a topic have caught up, that
// no hold is left: retention empties partition 0.
func awaitRelease(r *run, s step) {
	r.leaveForRest(func() {
		c, p := r.newClient(), r.topic(s.text("topic")).partition(0)
		defer c.close()
		_ = r.retry(fmt.Sprint("release ", p), func() error {
			start, err := c.listOffset(p, earliestOffset)
			if end := c.lastStable(p); err == nil && start != end {
				return fmt.Errorf("it keeps the offsets %d to %d, and is held from %d", start, end, r.heldFrom(p))
			}
			return err
		})
	})
}

// expectHealth waits "for" some time until health has a problem of a "kind" that "names" something.
func expectHealth(r *run, s step) {
	matches := func(f finding) bool {
		return f.Kind == health.Kind(s.text("kind")) && strings.Contains(f.Means, s.text("names"))
	}
	for began := time.Now(); !slices.ContainsFunc(r.clusterHealth(), matches) && r.sleep(time.Second); {
		if time.Since(began) > s.duration("for") {
			r.fail("hold-unreported", "%v: health has %v", s, r.clusterHealth())
			return
		}
	}
}

// checkWhole fails the run if retention or compaction has passed a table.
func (o *tableOperator) checkWhole() {
	for _, r := range o.table.readings {
		if r.IsInexact() || r.Pause.Cause == protocol.TableGap || r.Pause.Cause == protocol.TableMissedTombstones {
			o.fail("table-gap", "table %s has missed records: %s %s", r.Spec.Name, r.Pause.Message, r.Advice())
		}
	}
}

// hidesCompaction reports whether an append table lacks the row of a record that was written after
// its first commit, and does not say so.
func (r *tableReading) hidesCompaction(lacked *entry) bool {
	return lacked.origin == nil && lacked.sent.After(r.commits[0].at) && !r.IsInexact()
}
