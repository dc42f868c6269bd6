package writer

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"ottla/internal/record"
	"ottla/internal/table"
)

// A fakeLog is one topic.
type fakeLog struct {
	mu         sync.Mutex
	partitions []*fakePartition
}

type fakePartition struct {
	batches            []fakeBatch
	aborted            map[int64]table.AbortedTxn // by the offset of the marker
	start, end, purged int64
	epoch              int32
	down               bool
}

type fakeBatch struct {
	record.Header
	data []byte
}

var errNoLeader = errors.New("no leader")

func (l *fakeLog) grow(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for range n {
		l.partitions = append(l.partitions, &fakePartition{aborted: map[int64]table.AbortedTxn{}})
	}
}

func (l *fakeLog) edit(p int, f func(*fakePartition)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(l.partitions[p])
}

func (p *fakePartition) append(data []byte) {
	record.SetBaseOffset(data, p.end)
	record.SetLeaderEpoch(data, p.epoch)
	h := must(record.ParseHeader(data))
	p.batches, p.end = append(p.batches, fakeBatch{h, data}), h.NextOffset()
}

func (p *fakePartition) write(o record.BatchOptions, records ...record.Record) {
	b := record.NewBuilder(nil, o)
	for _, r := range records {
		if r.Timestamp == 0 {
			r.Timestamp = time.Now().UnixMilli()
		}
		b.Append(r)
	}
	p.append(b.Bytes())
}

// truncate is an unclean election.
func (p *fakePartition) truncate(end int64) {
	p.batches = slices.DeleteFunc(p.batches, func(b fakeBatch) bool { return b.BaseOffset >= end })
	p.end = end
	p.epoch++
}

func (l *fakeLog) Bounds(context.Context, *table.Definition) (all []table.Bounds, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.partitions {
		b := table.Bounds{Start: p.start, End: p.end, Epoch: p.epoch}
		if p.down {
			b = table.Bounds{Err: errNoLeader}
		}
		all = append(all, b)
	}
	return all, nil
}

func (l *fakeLog) Fetch(_ context.Context, _ *table.Definition, from table.Position, buf []byte) (table.Fetched, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.partitions[from.Partition]
	f, epochEnd := table.Fetched{End: p.end, Purged: p.purged, Batches: buf[:0]}, p.end
	if i := slices.IndexFunc(p.batches, func(b fakeBatch) bool { return b.LeaderEpoch > from.Epoch }); i >= 0 && from.Epoch >= 0 {
		epochEnd = p.batches[i].BaseOffset
	}
	switch {
	case p.down:
		return f, errNoLeader
	case from.Offset < p.start:
		return f, &table.GapError{Start: p.start}
	case from.Offset > epochEnd:
		return f, &table.DivergedError{End: epochEnd}
	}
	for _, b := range p.batches {
		if len(f.Batches) > 0 {
			b.data = b.data[:min(len(b.data), max(cap(buf)-len(f.Batches), 0))]
		}
		if b.NextOffset() > from.Offset {
			f.Batches = append(f.Batches, b.data...)
		}
	}
	for marker, txn := range p.aborted {
		if marker >= from.Offset {
			f.Aborted = append(f.Aborted, txn)
		}
	}
	return f, nil
}
