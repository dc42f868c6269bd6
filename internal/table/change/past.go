package change

import (
	"context"
	"errors"
	"math"
	"slices"

	"ottla/internal/schema/typed"
	"ottla/internal/table/rows"
)

// A Topic lets a [Batch] read records again.
type Topic struct {
	// Rebuild has the offset of each partition at which the table's current rebuild began, if any.
	Rebuild []int64
	// Format is a second one like the Batch's, which must not learn types from older records.
	Format Format
	// Read calls visit with the committed records of a partition in [from, to), and with nil after
	// any that are gone. It returns the first error of visit. Other errors may pass with time.
	Read func(ctx context.Context, partition int32, from, to int64, visit func(*rows.Record) error) error
}

// A search reads backwards in steps, which double from minStep to maxStep records.
const (
	minStep, maxStep = 64, 4096
	// maxPast is the number of records after which a search ends. Their hashes take up to 20 MB.
	maxPast = 1 << 18
	// pastSlackMs is how far a search goes beyond a time, since times in a topic are not sorted.
	pastSlackMs = 10_000
)

// A readError is one of [Topic.Read], so it is no reason to pause.
type readError struct{ error }

func (e readError) Unwrap() error { return e.error }

// A past has the changes that a topic has below some offsets, as far back as they were needed.
type past struct {
	topic   *Topic
	offsets []int64
	tails   []tail // by partition
	hashes  map[uint64]bool
	latest  identity // by its time, and then by its position
	records int
	arena   typed.Arena
}

// A tail is the part of a partition that was read.
type tail struct {
	from int64
	// ms is when its first record was sent, or made in the source if that is later.
	ms int64
	// cut says that records before that one are gone.
	cut bool
}

// has reports whether the topic has the change of a record below offsets. Unless certain, it may
// have had it.
func (p *past) has(ctx context.Context, offsets []int64, r *rows.Record) (found, certain bool, _ error) {
	id, err := p.identify(ctx, r)
	if err == nil {
		certain, err = p.search(ctx, offsets, &id.Ms)
	}
	return p.hashes[id.hash] || p.hashes[id.alias], certain, err
}

// search reads the records below offsets back to a time in the source, which may change meanwhile.
// It reports whether the topic had them all. A change is sent after it is made, so earlier records
// have no change of that time.
func (p *past) search(ctx context.Context, offsets []int64, ms *int64) (complete bool, _ error) {
	if !slices.Equal(p.offsets, offsets) {
		*p = past{topic: p.topic, offsets: offsets, hashes: map[uint64]bool{}}
		for _, offset := range offsets {
			p.tails = append(p.tails, tail{from: offset, ms: math.MaxInt64})
		}
	}
	for more := true; more; {
		more, complete = false, true
		for i, t := range p.tails {
			switch {
			case t.ms < *ms-pastSlackMs || t.from == 0 && !t.cut:
			case t.cut || p.records >= maxPast:
				complete = false
			default:
				if err := p.stepBack(ctx, int32(i)); err != nil {
					return false, readError{err}
				}
				more = true
			}
		}
	}
	return complete, nil
}

func (p *past) stepBack(ctx context.Context, partition int32) error {
	old := p.tails[partition]
	next, dated := old, false
	next.from = max(old.from-min(max(p.offsets[partition]-old.from, minStep), maxStep), 0)
	err := p.topic.Read(ctx, partition, next.from, old.from, func(r *rows.Record) error {
		if r == nil {
			next.ms, next.cut, dated = old.ms, true, false
			return nil
		}
		id, err := p.identify(ctx, r)
		if !dated && r.Value != nil {
			next.ms, dated = max(r.Timestamp, id.Ms), true
		}
		p.records++
		p.hashes[id.hash], p.hashes[id.alias] = id.hash != 0, id.alias != 0
		if id.Ms > p.latest.Ms || id.Ms == p.latest.Ms && id.Position > p.latest.Position {
			p.latest = id
		}
		return err
	})
	if err == nil {
		p.tails[partition] = next
	}
	return err
}

// identify returns only errors that pass with time.
func (p *past) identify(ctx context.Context, r *rows.Record) (identity, error) {
	p.arena.Reset()
	id, err := p.topic.Format.identify(ctx, r, &p.arena)
	if !errors.Is(err, rows.ErrUnavailable) {
		err = nil
	}
	return id, err
}
