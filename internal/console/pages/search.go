package pages

import (
	"container/heap"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/sleep"
)

const (
	// searchPause is for how long a search pauses after it has read for as long: clients come
	// first.
	searchPause = 1.0
	// searchInterval is how long a search reads before it reports its progress.
	searchInterval = 200 * time.Millisecond
	// searchMemory is how many bytes of records all partitions of a search hold, until it is their
	// turn to be sent.
	searchMemory = 8 << 20
)

// A Range says which records a search reads, and in which order. The zero value is the whole topic,
// newest first. A range ends at the last stable offsets of the moment when the search begins.
type Range struct {
	Since       time.Time // from the first record at or after it; zero: from the start
	MinOffset   int64     // from this offset, in each partition
	OldestFirst bool
	Limit       int64 // the search ends when it has found so many; 0: no limit
	// After is the position of a batch of an earlier search of this range, behind which to go on.
	After Position
}

// Search sends the records of a range that match a query. Each partition's records come in the
// order of their offsets, and the partitions are merged by time. It leaves out nothing but the
// partitions that cannot be read, which the batches name. Search ends at the end of the range or
// at its limit, with ctx, or with the first error of send.
func (p *Pages) Search(ctx context.Context, q Query, in Range, send func(*Batch) error) error {
	r, err := p.newReader(ctx, q)
	if err != nil {
		return err
	}
	starts := r.admin().ListStartOffsets
	if !in.Since.IsZero() {
		starts = func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
			return r.admin().ListOffsetsAfterMilli(ctx, in.Since.UnixMilli(), topics...)
		}
	}
	return newSearch(r, in, r.offsets(ctx, starts), r.offsets(ctx, r.admin().ListCommittedOffsets)).run(ctx, send)
}

// Around sends the record at an offset, with two on each side.
func (p *Pages) Around(ctx context.Context, topic string, partition int32, offset int64, send func(*Batch) error) error {
	r, err := p.newReader(ctx, Query{Topic: topic, Partition: partition})
	if err != nil {
		return err
	}
	starts, ends := r.offsets(ctx, r.admin().ListStartOffsets), r.offsets(ctx, r.admin().ListCommittedOffsets)
	end, ok := ends[partition]
	if !ok {
		return fmt.Errorf("partition %d of %s has no leader that responds", partition, topic)
	}
	ends[partition] = min(offset, end-3) + 3
	return newSearch(r, Range{MinOffset: offset - 2}, starts, ends).run(ctx, send)
}

// A search merges the scans of a topic's partitions.
type search struct {
	*reader
	in     Range
	ends   Position // of the range
	at     Position // behind the last step of each partition
	queue  scanQueue
	silent []int32
	found  int64
	until  time.Time // of the last step
}

// newSearch returns a search between the offsets in starts and ends. A partition that lacks either
// counts as silent.
func newSearch(r *reader, in Range, starts, ends Position) *search {
	s := &search{reader: r, in: in, ends: ends, at: Position{}, queue: scanQueue{oldestFirst: in.OldestFirst}}
	for _, p := range r.topic.Partitions.Sorted() {
		start, started := starts[p.Partition]
		end, ended := ends[p.Partition]
		after, resumes := in.After[p.Partition]
		if resumes {
			s.at[p.Partition] = after
		}
		switch {
		case !r.wants(p.Partition):
			continue
		case !started || !ended:
			s.silent = append(s.silent, p.Partition)
			continue
		}
		start = min(max(start, in.MinOffset), end)
		sc := &scan{reader: r, partition: p.Partition, oldestFirst: in.OldestFirst, at: end, goal: start, window: firstWindow, memory: searchMemory / len(ends)}
		if in.OldestFirst {
			sc.at, sc.goal = start, end
		}
		if resumes {
			sc.at = min(max(after, start), end)
		}
		if s.at[p.Partition] = sc.at; sc.left() > 0 {
			s.queue.scans = append(s.queue.scans, sc)
		}
	}
	heap.Init(&s.queue)
	return s
}

func (s *search) run(ctx context.Context, send func(*Batch) error) error {
	for b := (&Batch{Ends: s.ends.String()}); ; b = new(Batch) {
		began := time.Now()
		for !s.isDone() && time.Since(began) < searchInterval && len(b.Records) < batchRecords && b.size < batchBytes {
			if err := s.advance(ctx, b); err != nil {
				return err
			}
		}
		s.describe(b)
		if err := s.send(b, send); err != nil || b.Done {
			return err
		}
		if err := sleep.For(ctx, time.Duration(searchPause*float64(min(time.Since(began), time.Second)))); err != nil {
			return err
		}
	}
}

func (s *search) isDone() bool {
	return s.queue.Len() == 0 || s.in.Limit > 0 && s.found >= s.in.Limit
}

// advance takes a step of the partition whose turn it is, or reads more of that partition.
func (s *search) advance(ctx context.Context, b *Batch) error {
	sc := s.queue.scans[0]
	if len(sc.steps) > 0 {
		s.add(b, sc.take())
		s.at[sc.partition] = sc.at
	} else if readable, err := sc.read(ctx, b); err != nil {
		return err
	} else if !readable {
		s.silent = append(s.silent, sc.partition)
		heap.Pop(&s.queue)
		return nil
	}
	if sc.left() > 0 {
		heap.Fix(&s.queue, 0)
	} else {
		heap.Pop(&s.queue)
	}
	return nil
}

// add adds a step to a batch.
func (s *search) add(b *Batch, st scanStep) {
	if b.Read += st.read; st.read > 0 {
		s.until = st.time
	}
	if st.omitted {
		b.omit(st.record)
	} else if st.record != nil {
		s.found++
		b.Found++
		b.Records, b.size = append(b.Records, *st.record), b.size+sizeOf(st.record)
	}
}

// describe says in a batch how far the search has got.
func (s *search) describe(b *Batch) {
	b.Next, b.Silent, b.Done = s.at, s.silent, s.isDone()
	for _, sc := range s.queue.scans {
		b.Left += sc.left()
	}
	if b.Left > 0 && !s.until.IsZero() {
		b.Until = new(s.until)
	}
}

// A scanQueue is a heap of the scans that have more to read. The first has the next record.
type scanQueue struct {
	scans       []*scan
	oldestFirst bool
}

// Len implements heap.Interface.
func (q *scanQueue) Len() int { return len(q.scans) }

// Less implements heap.Interface. A partition of which nothing is read yet may have any record, so
// it comes first. At equal times, a record that is in memory is sent before more are read.
func (q *scanQueue) Less(i, j int) bool {
	a, b := q.scans[i], q.scans[j]
	switch order := a.next().Compare(b.next()); {
	case a.begun != b.begun:
		return b.begun
	case order != 0:
		return order < 0 == q.oldestFirst
	}
	return len(a.steps) > 0 && len(b.steps) == 0
}

// Swap implements heap.Interface.
func (q *scanQueue) Swap(i, j int) { q.scans[i], q.scans[j] = q.scans[j], q.scans[i] }

// Push implements heap.Interface.
func (q *scanQueue) Push(sc any) { q.scans = append(q.scans, sc.(*scan)) }

// Pop implements heap.Interface.
func (q *scanQueue) Pop() any {
	n := len(q.scans)
	last := q.scans[n-1]
	q.scans = slices.Delete(q.scans, n-1, n)
	return last
}
