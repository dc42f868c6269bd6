package registry

import (
	"cmp"
	"runtime"
	"slices"
	"sync"

	"ottla/internal/record"
	"ottla/internal/schema/registry/state"
)

// A batch is a record batch of _schemas.
type batch struct {
	record.Header
	bytes     []byte
	compacted bool // see [state.Change]

	// decode sets the rest.
	err         error // the batch is corrupt
	changes     []change
	undecodable error // of the first record that is no change
	foreign     bool  // another registry wrote it
}

// A change is a decoded record, with what a [state.Sequence] needs.
type change struct {
	state.Change
	seq, offset int64
}

// committedBatches returns the whole, committed batches of a fetch that end beyond an offset. If
// next is beyond the last of them, compaction has removed the offsets in between.
func committedBatches(f *Fetched, offset int64) (batches []batch, next int64, err error) {
	if len(f.Batches) == 0 {
		return nil, f.HighWatermark, nil
	}
	for b := f.Batches; len(b) >= record.HeaderSize; {
		h, err := record.ParseHeader(b)
		if err != nil {
			return nil, 0, err
		}
		if len(b) < h.Size() {
			return batches, min(h.BaseOffset, f.HighWatermark), nil
		}
		if h.NextOffset() > offset {
			batches = append(batches, batch{Header: h, bytes: b[:h.Size()], compacted: h.BaseOffset < f.Compacted})
		}
		b = b[h.Size():]
	}
	return batches, 0, nil
}

// decodeAll decodes batches on all cores. A start spends most of its time on their JSON.
func decodeAll(batches []batch) {
	var workers sync.WaitGroup
	for part := range slices.Chunk(batches, len(batches)/runtime.GOMAXPROCS(0)+1) {
		workers.Go(func() {
			for i := range part {
				part[i].decode()
			}
		})
	}
	workers.Wait()
}

func (b *batch) decode() {
	if b.err = record.CheckCRC(b.bytes); b.err != nil || b.Attributes.Control() {
		return
	}
	b.err = record.Iterate(b.bytes, func(r record.Record) error {
		decoded, err := state.Decode(state.Record{Key: r.Key, Value: r.Value}, r.Timestamp)
		c := change{decoded, -1, r.Offset}
		c.Compacted = b.compacted
		own := slices.IndexFunc(r.Headers, func(h record.RecordHeader) bool { return string(h.Key) == state.OwnHeader })
		if b.foreign = own < 0; b.foreign {
			c.seq = state.SeqOf(state.Record{Key: r.Key, Value: r.Value})
		} else {
			c.Owner = string(r.Headers[own].Value)
		}
		b.changes, b.undecodable = append(b.changes, c), cmp.Or(b.undecodable, err)
		return nil
	})
}
