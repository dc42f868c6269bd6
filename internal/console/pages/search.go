package pages

import (
	"container/heap"
	"context"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
	"ottla/internal/admin/query"
	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
)

const (
	// searchFetchBytes is how much a search fetches at once. It is small, since the search holds a
	// processor until it has compared that much.
	searchFetchBytes = 256 << 10
	// searchInterval is how long a search reads before it reports its progress.
	searchInterval = 200 * time.Millisecond
	// searchMemory is how many bytes of records all partitions of a search hold, until it is their
	// turn to be sent.
	searchMemory = 8 << 20
)

// A Page says in which order a search sends its records, and how many. The zero value is all, the
// newest first.
type Page struct {
	OldestFirst bool
	Limit       int64 // the search ends when it has found so many; 0: no limit
	After       Place // of a batch of an earlier search for the same, behind which to go on
	// ThenLive says that a tail will follow, so the search's command follows the topic too.
	ThenLive bool
}

// Search sends the records that match a query, up to the last stable offsets of the moment when it
// begins. Each partition's records come in the order of their offsets, and the partitions are
// merged by time. The batches name all that it leaves out. Search ends at the end of the range or
// at its limit, with ctx, or with the first error of send.
func (p *Pages) Search(ctx context.Context, q Query, in Page, send func(*Batch) error) error {
	r, err := p.newReader(ctx, q)
	if err != nil {
		return err
	}
	r.Fetcher.PartitionBytes = searchFetchBytes
	first := &Batch{Command: r.command(" -e"), Recreated: in.After.isInAnother(r.topic)}
	if first.Recreated {
		in.After = Place{}
	}
	if in.ThenLive {
		first.Command = r.liveCommand(in)
	}
	s := newSearch(r, in, r.Ranges(ctx, kadm.TopicDetails{q.Topic: r.topic}))
	first.Ends = s.ends.String()
	return s.run(ctx, first, send)
}

// liveCommand returns the command that prints the records of a page, and then follows the topic.
// It begins near the end only if the page has the last records. A match can be anywhere.
func (r *reader) liveCommand(in Page) string {
	live, q := *r, &r.query
	hasBounds := q.From.Kind != "" || q.To.Kind != "" || !q.Since.IsZero() || !q.Until.IsZero()
	if in.Limit > 0 && !in.OldestFirst && !q.HasConditions() && !hasBounds {
		live.query.From = admin.StartRule{Kind: "end", N: -in.Limit}
	}
	return live.command("")
}

// Around returns the query for the record at an offset, with two on each side.
func Around(topic string, partition int32, offset int64) Query {
	return Query{Topic: topic, Partition: partition,
		Query: query.Query{From: admin.StartRule{Kind: "at", N: max(offset-2, 0)}, To: admin.StartRule{Kind: "at", N: min(offset, math.MaxInt64-3) + 3}}}
}

// A search merges the scans of a topic's partitions.
type search struct {
	*reader
	in     Page
	ends   Position // of the ranges
	at     Position // behind the last step of each partition
	queue  scanQueue
	silent []int32
	found  int64
	pacer  pacer
	until  time.Time // of the last step
}

// newSearch returns a search of the ranges. A partition whose range is not known counts as silent.
func newSearch(r *reader, in Page, ranges query.Ranges) *search {
	s := &search{reader: r, in: in, ends: Position{}, at: Position{}, pacer: pacer{time.Now()}, queue: scanQueue{oldestFirst: in.OldestFirst}}
	for _, p := range r.topic.Partitions.Sorted() {
		rng, wanted := ranges[topicpartition.ByName{Topic: r.query.Topic, Partition: p.Partition}]
		after, resumes := in.After.Position[p.Partition]
		if resumes {
			s.at[p.Partition] = after
		}
		if !wanted {
			continue
		}
		if rng.Err != nil {
			s.silent, s.ends[p.Partition] = append(s.silent, p.Partition), query.Latest
			continue
		}
		start, end := min(rng.From, rng.To), rng.To
		sc := &scan{reader: r, pacer: &s.pacer, partition: p.Partition, oldestFirst: in.OldestFirst, at: end, goal: start, window: firstWindow, memory: searchMemory / len(ranges)}
		if in.OldestFirst {
			sc.at, sc.goal = start, end
		}
		if resumes {
			sc.at = min(max(after, start), end)
		}
		if s.at[p.Partition], s.ends[p.Partition] = sc.at, end; sc.left() > 0 {
			s.queue.scans = append(s.queue.scans, sc)
		}
	}
	heap.Init(&s.queue)
	return s
}

// run sends the batches, beginning with b.
func (s *search) run(ctx context.Context, b *Batch, send func(*Batch) error) error {
	for ; ; b = new(Batch) {
		for began := time.Now(); !s.isDone() && time.Since(began) < searchInterval && len(b.Records) < batchRecords && b.size < batchBytes; {
			if err := s.advance(ctx, b); err != nil {
				return err
			}
		}
		s.describe(b)
		if err := s.send(b, send); err != nil || b.Done {
			return err
		}
		if err := s.pacer.rest(ctx); err != nil {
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
	if st.finding != nil {
		if b.add(*st.finding); st.finding.record != nil {
			s.found++
		}
	}
}

// describe says in a batch how far the search has got.
func (s *search) describe(b *Batch) {
	b.Next, b.TopicID, b.Silent, b.Done = s.at, s.topic.ID.String(), s.silent, s.isDone()
	for _, sc := range s.queue.scans {
		b.Left += sc.left()
	}
	if b.Left > 0 && !s.until.IsZero() && admin.IsDate(s.until) {
		b.Until = new(s.until.UTC())
	}
}

// A pacer leaves half of the time to clients. A search rests after each fetch, so that it holds a
// processor only briefly.
type pacer struct{ resumed time.Time }

// rest pauses for as long as the search has worked since the last pause.
func (p *pacer) rest(ctx context.Context) error {
	err := sleep.For(ctx, min(time.Since(p.resumed), time.Second))
	p.resumed = time.Now()
	return err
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
