package mirror

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/replica"
	"ottla/internal/replica/fetcher"
)

// A copier is the [fetcher.Sink] of a mirrored partition, for one leader epoch here and one at the
// source.
//
// Its first fetch, and the first after an error, begins at the log's last batch. If the source has
// another batch there, it has truncated or recreated its log. That also shows on sources that have
// no topic ids, or compare no leader epochs in a fetch: Kafka before 2.8 and 2.7.
type copier struct {
	p           *partition
	leader      replica.MirrorLeader
	lane        *lane
	key         topicpartition.ByID // at the source
	sourceEpoch int32               // -1 if the source has none
	sourceStart int64               // as of the survey before the copier began

	compared atomic.Int64 // the lane's generation in which the last batches were equal; 0 for none
	ended    atomic.Pointer[ending]
	overlap  *record.Header // the log's last batch, while it is to be compared
	// lackedIn is the lane's generation in which the source has just lacked that batch; 0 for none.
	lackedIn int64
	missing  *missingEpochs // while their batches are being compared
	// withoutEpoch says that the source has refused an offset which it has, so that only the
	// batches are compared. It may have undeleted the offset since, or know no epoch as late as the
	// log's.
	withoutEpoch bool
	marks        protocol.FetchCompaction // of the source's log, as of its last response
}

// An ending says why a copier has ended by itself.
type ending struct {
	at          time.Time
	needsSurvey bool // the next copier must not begin on what was known before
	outOfRange  bool // the source does not have offset
	offset      int64
	again       bool // see copier.withoutEpoch
}

// isCopying reports whether the log is known to continue the source's, and is being fetched.
func (c *copier) isCopying() bool {
	return c.ended.Load() == nil && c.compared.Load() == c.lane.generation.Load()
}

// end ends the copier, and has the link decide what comes next.
func (c *copier) end(e ending) fetcher.Next {
	e.at = time.Now()
	c.ended.CompareAndSwap(nil, &e)
	if e.outOfRange && !c.p.isHalted() {
		c.lane.connection.watcher.lookSoon()
	}
	c.lane.connection.link.wake()
	return fetcher.Next{Stop: true}
}

// diverged ends the copier because the source's log differs from this one.
func (c *copier) diverged(format string, args ...any) fetcher.Next {
	c.p.halt(protocol.SourceTruncated, "The source's log was truncated or recreated: %s. %s", fmt.Sprintf(format, args...), recopyRemedy)
	return c.end(ending{needsSurvey: true})
}

// Position implements [fetcher.Sink].
func (c *copier) Position() (fetcher.Position, bool) {
	c.p.copying <- struct{}{}
	defer func() { <-c.p.copying }()
	return c.positionLocked()
}

func (c *copier) positionLocked() (fetcher.Position, bool) {
	tail, err := c.leader.Tail()
	if err != nil {
		c.end(ending{})
		return fetcher.Position{}, false
	}
	at := fetcher.Position{Offset: tail.End, LeaderEpoch: c.sourceEpoch, LastEpoch: tail.Epoch, LogStart: -1}
	if tail.End <= c.sourceStart || c.sourceEpoch < 0 || c.withoutEpoch { // the source has nothing to compare that with
		at.Offset, at.LastEpoch = max(tail.End, c.sourceStart), -1
	}
	if m := c.missing; m != nil && m.generation == c.lane.generation.Load() {
		at.Offset, at.LastEpoch = max(m.from, c.sourceStart), m.olderEpoch
		return at, true
	}
	c.missing = nil
	if c.isCopying() || tail.End <= c.sourceStart || c.lackedIn == c.lane.generation.Load() {
		c.overlap = nil
		return at, true
	}
	if c.overlap == nil || c.overlap.NextOffset() != tail.End {
		c.overlap = nil
		if h, ok := c.leader.LastBatch(); ok {
			c.overlap = &h
		}
	}
	if c.overlap != nil {
		at.Offset--
	}
	return at, true
}

// Handle implements [fetcher.Sink].
func (c *copier) Handle(_ context.Context, told fetcher.Position, rp *kmsg.FetchResponseTopicPartition, _ int64) fetcher.Next {
	c.p.copying <- struct{}{}
	defer func() { <-c.p.copying }()
	c.lane.received += len(rp.RecordBatches)
	c.lane.gaps.note(c, told, rp)
	missing := c.missing
	c.lackedIn, c.missing = 0, nil
	switch err := kerr.ErrorForCode(rp.ErrorCode); {
	case c.p.copier.Load() != c:
		return fetcher.Next{Stop: true}
	case errors.Is(err, kerr.OffsetOutOfRange):
		return c.end(ending{needsSurvey: true, outOfRange: true, offset: told.Offset, again: c.withoutEpoch})
	case err != nil:
		c.compared.Store(0)
		c.lane.connection.watcher.lookSoon()
		return c.retry(fmt.Errorf("fetch from the source: %w", explain(err, "Read on the topic")))
	case rp.DivergingEpoch.EndOffset >= 0:
		return c.epochsDiffer(told, rp.DivergingEpoch)
	case missing != nil:
		return c.compareMissing(missing, rp)
	}
	c.marks = protocol.CompactionOf(rp)
	batches := rp.RecordBatches
	if c.overlap == nil {
		if c.staysDiverged(told, rp.LogStartOffset) {
			return c.diverged("it differed before offset %d, and has nothing left there to compare", told.Offset)
		}
		return c.append(told, batches, rp.HighWatermark)
	}
	if len(batches) < record.HeaderSize {
		return fetcher.Next{}
	}
	h, err := parseBatch(batches)
	switch {
	case err != nil:
		return c.retry(err)
	case h.BaseOffset > told.Offset:
		// Compaction has removed the batch, or one that replaced it. The source has compared the
		// leader epochs only below the fetch's offset, so the next fetch begins at the log's end.
		c.lackedIn = c.lane.generation.Load()
		return fetcher.Next{}
	case !sameBatch(c.overlap, &h) && !fills(c.overlap, &h) && !fills(&h, c.overlap):
		return c.diverged("it has another batch at offset %d", told.Offset)
	}
	told.Offset++
	return c.append(told, batches[min(h.Size(), len(batches)):], rp.HighWatermark)
}

// staysDiverged reports whether a fetch at the end of a log that has diverged proves nothing to the
// contrary. The source must have compared the leader epoch of an offset that it still has. One with
// topic ids compares epochs. A log without records cannot differ.
func (c *copier) staysDiverged(told fetcher.Position, sourceStart int64) bool {
	if !c.p.hasDiverged() || c.lane.key.byID && told.LastEpoch >= 0 && sourceStart < told.Offset {
		return false
	}
	tail, err := c.leader.Tail() // append has the error too
	return err == nil && tail.Start < tail.End && tail.End == told.Offset
}

func (c *copier) retry(err error) fetcher.Next {
	c.p.fail(err)
	return fetcher.Next{Retry: true}
}

// sameBatch reports whether the source's batch may be the one that the log has. Compaction, on
// either side, changes the records but not the rest.
func sameBatch(own, source *record.Header) bool {
	intact := func(h *record.Header) bool { return h.Count == h.LastOffsetDelta+1 && !h.Attributes.DeleteHorizon() }
	return own.BaseOffset == source.BaseOffset && own.LastOffsetDelta == source.LastOffsetDelta &&
		(own.LeaderEpoch == source.LeaderEpoch || source.LeaderEpoch < 0) &&
		own.ProducerID == source.ProducerID && own.ProducerEpoch == source.ProducerEpoch &&
		(own.CRC == source.CRC || !intact(own) || !intact(source))
}

// parseBatch returns the header of the first batch.
func parseBatch(b []byte) (record.Header, error) {
	h, err := record.ParseHeader(b)
	if h.Magic < record.Magic {
		return h, fmt.Errorf("the source has messages in the format of Kafka before 0.11 at offset %d; wait until they expire, or use `ottla topic copy`", h.BaseOffset)
	}
	if err == nil && (h.Count < 0 || h.BaseOffset < 0) {
		err = fmt.Errorf("the source has sent a corrupt batch, with %d records at offset %d", h.Count, h.BaseOffset)
	}
	return h, err
}

// append appends the whole batches that the source has sent for a position.
func (c *copier) append(at fetcher.Position, batches []byte, sourceEnd int64) fetcher.Next {
	tail, err := c.leader.Tail()
	switch {
	case err != nil:
		return c.end(ending{})
	case at.Offset != max(tail.End, c.sourceStart): // an earlier copier has appended meanwhile
		c.compared.Store(0)
		return fetcher.Next{}
	}
	run, err := takeRun(batches, tail.Epoch, c.newestEpoch())
	switch {
	case err != nil:
		return c.retry(err)
	case run.isEmpty() && run.nextEpoch >= 0 && run.nextEpoch < tail.Epoch:
		return c.diverged("it has leader epoch %d at offset %d, after epoch %d in this log", run.nextEpoch, at.Offset, tail.Epoch)
	case run.isEmpty() && run.nextEpoch >= 0:
		return c.awaitEpoch(run.nextEpoch)
	case !run.isEmpty() && run.first < tail.End && tail.Start < tail.End:
		return c.diverged("its batch at offset %d reaches beyond this log's end, %d", run.first, tail.End)
	}
	if err := c.judgeGaps(tail, at.Offset, &run, sourceEnd); err != nil {
		return c.retry(err)
	}
	if err := c.begin(tail, at.Offset, &run, sourceEnd); err != nil {
		return c.failed(err)
	}
	end := at.Offset
	if !run.isEmpty() {
		run.SourceEnd = sourceEnd
		if err := c.lane.append(c.leader, run.SourceBatches); err != nil {
			return c.failed(err)
		}
		end = run.End
		c.lane.appended(c, end, len(run.Bytes))
	}
	c.overlap, c.withoutEpoch = nil, false
	c.compared.Store(c.lane.generation.Load())
	if c.p.progress(end, sourceEnd, run.timestamp); c.p.state.Load().Mirrored.Diverged {
		c.lane.connection.link.wake() // which tells the controller
	}
	return fetcher.Next{}
}

// newestEpoch returns the highest leader epoch that a batch may have. A source that was replaced
// while it sent its response may go on with its successor's batches. Source: KAFKA-18723.
func (c *copier) newestEpoch() int32 {
	if c.sourceEpoch < 0 {
		return c.leader.Epoch
	}
	return c.sourceEpoch
}

// awaitEpoch waits until the metadata of both clusters has reached the leader epoch of a batch.
func (c *copier) awaitEpoch(epoch int32) fetcher.Next {
	if c.sourceEpoch >= 0 {
		c.lane.connection.watcher.lookSoon()
		return c.retry(fmt.Errorf("the source has sent a batch of leader epoch %d, but its metadata says %d", epoch, c.sourceEpoch))
	}
	c.p.mu.Lock()
	c.p.mu.batchEpoch = epoch
	c.p.mu.Unlock()
	return c.end(ending{})
}

// begin moves the start of a log that does not reach up to the source's log start. offset is where
// the response begins, which may be within the run's first batch.
func (c *copier) begin(tail replica.MirrorTail, offset int64, run *run, sourceEnd int64) error {
	start := offset
	switch {
	case !run.isEmpty():
		start = min(offset, run.first)
	case sourceEnd > offset && tail.End < offset:
		return errNoBatch
	}
	if start == tail.End {
		return nil
	}
	c.p.mu.Lock()
	c.p.mu.began, c.p.mu.problem = offset, "" // the skip has solved it, even if the append fails
	c.p.mu.Unlock()
	return c.leader.BeginAt(start)
}

// errNoBatch says that a response had no room for a partition's first batch.
var errNoBatch = errors.New("the source has sent no whole batch")

// failed decides what follows from an error of the replica.
func (c *copier) failed(err error) fetcher.Next {
	_, replaced := errors.AsType[*replica.LeaderEpochError](err)
	switch {
	case errors.Is(err, errNoBatch):
		return fetcher.Next{}
	case replaced || errors.Is(err, replica.ErrOpening):
		return c.end(ending{})
	}
	return c.retry(fmt.Errorf("append: %w", err))
}

// A run is the batches at the front of a response that can be appended.
type run struct {
	replica.SourceBatches
	first     int64 // the base offset of the first
	timestamp int64 // of the last, ms; -1 for none
	// nextEpoch is the leader epoch of the batch that ends the run by being out of order; else -1.
	nextEpoch int32
}

func (r *run) isEmpty() bool { return len(r.Bytes) == 0 }

// takeRun returns the whole batches whose leader epochs rise from oldest, up to newest. It stamps
// the epoch before into a batch that has none, since replicas are compared by their epochs. No
// checksum covers that field.
func takeRun(b []byte, oldest, newest int32) (run, error) {
	r, size := run{timestamp: -1, nextEpoch: -1}, 0
	for rest := b; len(rest) >= record.HeaderSize; rest = b[size:] {
		h, err := parseBatch(rest)
		if err != nil && size == 0 {
			return r, err
		}
		if err != nil || h.Size() > len(rest) {
			break
		}
		if h.LeaderEpoch < 0 {
			h.LeaderEpoch = max(oldest, 0)
			record.SetLeaderEpoch(rest, h.LeaderEpoch)
		}
		if h.LeaderEpoch < oldest || h.LeaderEpoch > newest {
			r.nextEpoch = h.LeaderEpoch
			break
		}
		if size == 0 {
			r.first = h.BaseOffset
		}
		size, oldest = size+h.Size(), h.LeaderEpoch
		r.Records, r.End, r.timestamp = r.Records+int(h.Count), h.NextOffset(), h.MaxTimestamp
	}
	r.Bytes = b[:size]
	return r, nil
}
