package mirror

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/replica"
)

// Compaction removes a tombstone or a transaction marker delete.retention.ms after the records that
// it applies to. A copy that has those records, and fetches the offset later, gets only a gap. It
// then keeps a deleted key, or gives a transaction the outcome of its producer's next one.
//
// Nothing in the log shows that afterwards. So a copier judges each gap when it arrives, and has
// the controller store its finding before it appends. The copying then continues, because a
// failover is still better off with the later records.

var errMissUnstored = errors.New("the copy may have missed tombstones, and waits until the controller has stored that")

// judgeGaps notes whether a run, which is to follow a log's tail, may lack tombstones or markers of
// records in that log. It returns errMissUnstored while the run must not be appended.
func (c *copier) judgeGaps(tail replica.MirrorTail, offset int64, run *run, sourceEnd int64) error {
	link, m, flaws := c.lane.connection.link, c.p.state.Load().Mirrored, c.p.flaws()
	// A log without records misses nothing, and neither does one that is about to discard them.
	isEmpty := tail.Start == tail.End || offset > tail.End
	_, hasGap := record.FindGap(run.Bytes, offset)
	switch {
	case isEmpty:
		c.noteHarmless(run)
		return nil
	case !hasGap:
		return nil
	case run.End > flaws.MissedBelow && c.mayHaveMissed(m, offset, run):
		flaws.MissedBelow = max(sourceEnd, run.End)
		c.p.changeFlaws(func(f *protocol.MirrorFlaws) { f.MissedBelow = flaws.MissedBelow })
		c.p.logger.Error("a mirrored partition may have missed tombstones or transaction markers", "topic", c.p.topic, "partition", c.p.key.Partition, "offset", offset)
	}
	if flaws.MissedBelow > m.Flaws.MissedBelow && storesFlaws(link.image.Load()) {
		link.wake()
		return errMissUnstored
	}
	return nil
}

// storesFlaws reports whether all controllers store flaws. Until then only the leader knows them.
func storesFlaws(img *metadata.Image) bool { return img.AtLatestLevel() }

// noteHarmless notes that the tombstones which the source has removed so far are of records that
// the copy never had. That matters only for the gaps after a run.
func (c *copier) noteHarmless(run *run) {
	if purged := c.marks.Purged; purged > max(run.End, c.p.flaws().HarmlessBelow) {
		c.p.changeFlaws(func(f *protocol.MirrorFlaws) { f.HarmlessBelow = purged })
		c.lane.connection.link.wake()
	}
}

// mayHaveMissed reports whether the gaps of a run from an offset on may have had a tombstone or a
// marker of an earlier record in the log.
func (c *copier) mayHaveMissed(m *metadata.Mirrored, offset int64, run *run) bool {
	source := c.sourceCleanup()
	// Compaction removes a record delete.retention.ms before its tombstone. So for that long after
	// a copy has begun, the tombstones that go are of records which it never had.
	isYoung := beganEmpty(m) && time.Since(time.UnixMilli(m.SinceMs)) < source.deleteRetention
	if c.marks.Purged > max(offset, c.p.flaws().HarmlessBelow) {
		if !isYoung || c.marks.Purged > m.Begin {
			return true
		}
		c.noteHarmless(run)
	}
	// Only ottla has marks, and they do not cover tiered storage. But each tombstone stays for
	// delete.retention.ms, so a copy that had all records within that time has missed none.
	hasMarks := c.marks.Present && !source.tiered
	return !hasMarks && source.compacts && !isYoung && time.Since(c.completeAt()) >= source.deleteRetention
}

// beganEmpty reports whether a partition had no records when its mirror took it. A reversal may
// leave it some.
func beganEmpty(m *metadata.Mirrored) bool {
	if len(m.Reversals) == 0 {
		return true
	}
	last := m.Reversals[len(m.Reversals)-1]
	return last.BeganMs != m.SinceMs || last.Cut == 0
}

// completeAt returns a time before which the source had no record that the log lacks; zero if none
// is known. A new leader has only the timestamp of the last batch to go by.
func (c *copier) completeAt() time.Time {
	c.p.mu.Lock()
	asOf := c.p.mu.lag.asOf
	c.p.mu.Unlock()
	if !asOf.IsZero() {
		return asOf
	}
	if last, ok := c.leader.LastBatch(); ok && last.MaxTimestamp <= time.Now().UnixMilli() {
		return time.UnixMilli(last.MaxTimestamp)
	}
	return time.Time{}
}

// sourceCleanup returns the cleanup of the source's topic. While its settings are unknown, those of
// the copy stand in for them.
func (c *copier) sourceCleanup() cleanup {
	connection := c.lane.connection
	if known := (*connection.watcher.cleanups.Load())[c.p.topic]; known.described {
		return known
	}
	own := connection.o.View.Config().Topic(connection.link.image.Load().Config(metadata.TopicResource(c.p.topic)))
	return cleanup{compacts: strings.Contains(own.String("cleanup.policy"), "compact"), deleteRetention: own.Duration("delete.retention.ms")}
}

// missedMessage is the cause and the remedy of [protocol.MissedTombstones].
func missedMessage(m *metadata.Mirror, below int64) string {
	remedy := "Delete the topic here to copy it again, and raise delete.retention.ms at the source."
	if m.State.IsStopped() {
		remedy = "Compare the topic with the source's if that returns. Deleting the mirror clears this problem."
	}
	return fmt.Sprintf("The source's compaction may have removed tombstones or transaction markers below offset %d before they were copied. "+
		"So the copy may have deleted keys, and aborted records that count as committed. %s", below, remedy)
}
