package pages

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
	"ottla/internal/admin/query"
	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
)

const (
	tailInterval = 200 * time.Millisecond // between two batches
	// tailIdle is how often a tail sends a batch that is empty, so that either end notices when the
	// other has gone, and the visitor's permission is checked.
	tailIdle = 3 * time.Second
	// tailLag is how many records of a partition a tail may be behind. If it falls back further, it
	// goes on near the end.
	tailLag = 100_000
	// tailBytes is how many bytes of a partition's records a tail reads for a batch.
	tailBytes = 4 << 20
	// readingTails is how many tails hold fetched batches at a time. The others wait their turn.
	readingTails = 4
)

// Tail sends the records that match a query as they come, from a place or, if that has no position,
// from now on. A batch has the newest, and counts those that did not fit. Tail ends with ctx, or
// with the first error of send, which must not keep the batch.
func (p *Pages) Tail(ctx context.Context, q Query, from Place, send func(*Batch) error) error {
	q.From, q.To, q.Since, q.Until = admin.StartRule{Kind: "end"}, admin.StartRule{}, time.Time{}, time.Time{}
	r, err := p.newReader(ctx, q)
	if err != nil {
		return err
	}
	b := &Batch{Command: r.command(""), Recreated: from.isInAnother(r.topic)}
	ranges := query.Ranges{} // a partition that the position lacks is new, and is read from its start
	for partition := range r.topic.Partitions {
		tp := topicpartition.ByName{Topic: q.Topic, Partition: partition}
		if from.Position == nil {
			ranges[tp] = query.Range{From: query.Latest}
		} else if !b.Recreated {
			ranges[tp] = query.Range{From: from.Position[partition]}
		}
	}
	tail := r.NewTail(ctx, kadm.TopicDetails{q.Topic: r.topic}, ranges,
		query.TailOptions{Follow: true, MaxLag: tailLag, PollBytes: tailBytes, Notify: func(e query.Event) { b.note(e) }})
	defer tail.Close()
	for sent := (time.Time{}); ; b = new(Batch) {
		if err := r.poll(ctx, tail, b); err != nil {
			return err
		}
		if b.hasNews() || time.Since(sent) >= tailIdle {
			if err := r.send(b, send); err != nil {
				return err
			}
			sent = time.Now()
		}
		if err := sleep.For(ctx, tailInterval); err != nil {
			return err
		}
	}
}

// poll reads what has come into a batch, once it is the tail's turn.
func (r *reader) poll(ctx context.Context, tail *query.Tail, b *Batch) error {
	select {
	case r.tailTurns <- struct{}{}:
		defer func() { <-r.tailTurns }()
	case <-ctx.Done():
		return ctx.Err()
	}
	r.Tally = query.Tally{}
	err := tail.Poll(func(m *query.Match) bool {
		if b.add(r.found(m)); len(b.Records) > 2*batchRecords || b.size > 2*batchBytes {
			b.trim()
		}
		return true
	})
	b.trim()
	slices.Reverse(b.Records)
	for _, f := range tail.Failures() {
		b.Silent = append(b.Silent, f.Partition)
	}
	id, next := tail.Position(r.query.Topic)
	b.Read, b.TopicID, b.Next = r.Tally.Records, id.String(), next
	return err
}

// note adds an event of a tail to a batch.
func (b *Batch) note(e query.Event) {
	switch e.Kind {
	case query.Recreated:
		b.Recreated = true
	case query.Deleted, query.Overrun:
		b.Skipped += e.To - e.From
	case query.Truncated:
		b.Notice = e.String()
	}
}

func (b *Batch) hasNews() bool {
	return b.Read+b.Skipped+b.Unreadable > 0 || b.Recreated || b.Notice != ""
}

// trim leaves the newest records for which a batch has room, and at least one, with the newest
// last. Each partition's records must be in the order of their offsets, and stay so.
//
// Timestamps order only the partitions. So a burst ends with its last record, also if that has an
// older timestamp or the same as others.
func (b *Batch) trim() {
	type ranked struct {
		record admin.Record
		time   time.Time // the highest in the partition so far
		later  int       // records in the partition
	}
	all, times, counts := make([]ranked, len(b.Records)), map[int32]time.Time{}, map[int32]int{}
	for i, r := range b.Records {
		if r.Timestamp.After(times[r.Partition]) {
			times[r.Partition] = r.Timestamp
		}
		all[i] = ranked{record: r, time: times[r.Partition]}
	}
	for i, r := range slices.Backward(b.Records) {
		all[i].later = counts[r.Partition]
		counts[r.Partition]++
	}
	slices.SortStableFunc(all, func(x, y ranked) int { return cmp.Or(y.time.Compare(x.time), cmp.Compare(x.later, y.later)) })
	b.Records, b.size = slices.Delete(b.Records, 0, len(b.Records)), 0
	for i := range all {
		size := sizeOf(&all[i].record)
		if i == batchRecords || i > 0 && b.size+size > batchBytes {
			break
		}
		b.Records, b.size = append(b.Records, all[i].record), b.size+size
	}
	slices.Reverse(b.Records)
}
