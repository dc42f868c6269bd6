package writer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"time"

	"ottla/internal/record"
	"ottla/internal/table"
	"ottla/internal/table/change"
	"ottla/internal/table/state"
)

const (
	// A partition's fetches grow from minFetchBytes, so a quiet table allocates little.
	minFetchBytes, maxFetchBytes = 64 << 10, 1 << 20
	// A cycle reads for maxReading, or for contendedReading while another waits for a slot.
	maxReading, contendedReading = 10 * time.Second, time.Second
	// maxLeadMs is how far its first fetch may take a partition ahead in a reading by time.
	maxLeadMs = 1000
)

// A reader chooses which partition a cycle fetches next, and when the cycle has read enough.
type reader struct {
	*job
	pacer   *pacer
	machine *state.Cycle
	feeder  feeder
	// byTime has the partition that is furthest behind fetched next, since a key of a current-state
	// table can move to another one. Otherwise the partitions take turns.
	byTime bool
	began  time.Time
	buf    []byte

	queue   []*cursor // the partitions with unread records, in the order of their next fetches
	skipped error     // why the first unavailable partition was left out
	parked  bool      // a partition was left at a record that needs a cycle of its own
}

type cursor struct {
	partition  int32
	end        int64 // the cycle reads no batch from here on
	timestamp  int64 // of the last batch that was seen; math.MinInt64 before the first
	fetchBytes int
}

// A partitionError concerns one partition, and may pass with time.
type partitionError struct{ error }

func newReader(t *target, machine *state.Cycle, s sink) *reader {
	return &reader{
		job: t.job, pacer: t.pacer, machine: machine, began: time.Now(),
		byTime: t.keyed(),
		feeder: feeder{machine: machine, sink: s, pacer: t.pacer, maxBytes: int(t.budget.slotBytes / 4)},
	}
}

// read passes records to the sink, until the queue is empty or the cycle has reached a limit.
func (r *reader) read(ctx context.Context, bounds []table.Bounds, first int32) error {
	for i := range bounds {
		p := (first + int32(i)) % int32(len(bounds))
		if err := r.tolerate(r.enqueue(ctx, p, bounds[p])); err != nil {
			return err
		}
	}
	for len(r.queue) > 0 && !r.enough() {
		c := r.queue[0]
		r.queue = r.queue[1:]
		if err := r.tolerate(r.readOnce(ctx, c)); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (r *reader) tolerate(err error) error {
	if _, ok := errors.AsType[partitionError](err); ok {
		r.skipped = cmp.Or(r.skipped, err)
		return nil
	}
	return err
}

func (r *reader) enough() bool {
	limit := maxReading
	switch {
	case r.feeder.sink.full():
		return true
	case r.skipped == nil && !r.machine.Commits():
		return false
	case r.budget.waiting.Load() > 0 && !r.keyed(): // A rewrite for few changes would save no time.
		limit = contendedReading
	}
	return time.Since(r.began) >= limit
}

func (r *reader) enqueue(ctx context.Context, p int32, b table.Bounds) error {
	if r.machine.MustCheck(p) {
		if _, err := r.fetch(ctx, p, 1); err != nil {
			if unavailable, ok := errors.AsType[partitionError](err); ok {
				return unavailable.error // The cycle cannot commit without it.
			}
			return err
		}
	}
	if b.Err != nil {
		return partitionError{b.Err}
	}
	// Beyond the end, a fetch tells stale bounds from a truncated log.
	switch at := r.machine.Position(p); {
	case at.Offset != b.End:
		r.queue = append(r.queue, &cursor{partition: p, end: b.End, timestamp: math.MinInt64, fetchBytes: minFetchBytes})
	case 0 <= at.Epoch && at.Epoch < b.Epoch: // A later leader may have other records up to the same end.
		if _, err := r.fetch(ctx, p, 1); err != nil || r.machine.Position(p) == at {
			return err
		}
		return r.enqueue(ctx, p, b) // A remedy has moved the position back.
	}
	return nil
}

// readOnce feeds one fetch to the sink, and queues the cursor again if it has more.
func (r *reader) readOnce(ctx context.Context, c *cursor) error {
	fetched, err := r.fetch(ctx, c.partition, c.fetchBytes)
	switch offset := r.machine.Position(c.partition).Offset; {
	case err != nil || offset >= c.end:
		return err
	case len(fetched.Batches) == 0 && fetched.End < c.end:
		return partitionError{fmt.Errorf("partition %d has not yet returned its records at offset %d", c.partition, offset)}
	case len(fetched.Batches) == 0: // The position stays: only a batch proves what precedes it.
		r.status.sawEmptyTail(c.partition, offset, c.end)
		return nil
	}
	until := int64(math.MaxInt64)
	if r.byTime && len(r.queue) > 0 && c.timestamp == math.MinInt64 {
		until = min(r.queue[0].timestamp, math.MaxInt64-maxLeadMs) + maxLeadMs
	}
	used, more, err := r.feeder.feed(ctx, c, fetched, until)
	if errors.Is(err, change.ErrCommitFirst) {
		r.parked = true
		return nil
	}
	if err != nil || !more {
		return err
	}
	c.fetchBytes = min(max(4*used, minFetchBytes), maxFetchBytes)
	at := len(r.queue)
	if r.byTime {
		at = sort.Search(at, func(i int) bool { return r.queue[i].timestamp > c.timestamp })
	}
	r.queue = slices.Insert(r.queue, at, c)
	return nil
}

// fetch reads at the machine's position, and again if the machine moves that after an error.
func (r *reader) fetch(ctx context.Context, p int32, maxBytes int) (fetched table.Fetched, err error) {
	r.buf = slices.Grow(r.buf, maxBytes)
	for ctx.Err() == nil {
		from := r.machine.Position(p)
		r.pacer.request(ctx, func(ctx context.Context) {
			fetched, err = r.host.Log.Fetch(ctx, r.table.Definition, from, r.buf[:0:maxBytes])
		})
		if err == nil && lacksOffsets(fetched.Batches, from.Offset) {
			r.feeder.sink.compacted(p, fetched.End)
			if err := r.machine.Compacted(p, time.Now()); err != nil {
				return fetched, err
			}
		}
		if err == nil {
			return fetched, r.machine.Fetched(p, fetched.Purged, time.Now())
		}
		if err := r.reposition(p, err); err != nil {
			return fetched, err
		}
		if r.machine.Position(p) == from {
			return fetched, partitionError{err}
		}
	}
	return fetched, ctx.Err()
}

// lacksOffsets reports whether compaction has removed records from the batches of a fetch at
// offset, or before the first of them.
func lacksOffsets(batches []byte, offset int64) bool {
	if len(batches) < record.HeaderSize {
		return false
	}
	first, err := record.ParseHeader(batches)
	_, found := record.FindGap(batches, min(offset, first.BaseOffset))
	return err == nil && found
}

// reposition tells the machine of a fetch's error, if that is about the position.
func (r *reader) reposition(p int32, err error) error {
	if gap, ok := errors.AsType[*table.GapError](err); ok {
		return r.machine.Gap(p, gap)
	}
	if diverged, ok := errors.AsType[*table.DivergedError](err); ok {
		return r.machine.Diverged(p, diverged.End)
	}
	return nil
}
