package tiered

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"ottla/internal/objstore"
	"ottla/internal/storage"
	"ottla/internal/storage/producerstate"
	"ottla/internal/storage/segment"
)

// The contents of a copied segment say where in its object the records are. They are read from its
// manifest and its indexes.
type contents struct {
	*Segment
	extents []extent
	sums    []uint32             // of the extents, see readSums; nil: there are none
	aborted []storage.AbortedTxn // by markers in the segment
	open    int64                // first offset of the oldest transaction that goes on behind the segment; math.MaxInt64 if none does
	// ends has, by their index, the first offset after the extents that were downloaded. The
	// indexes do not tell it, so a read at the start of an extent would need the one before in the
	// cache.
	ends sync.Map
}

// An extent is a run of whole batches, some 8 MiB of them, that is fetched at once.
type extent struct {
	first  int64 // last offset of its first batch
	pos    int64 // byte in the object
	latest int64 // no record up to its end has a larger timestamp, ms
}

const (
	extentSize = 8 << 20
	// maxManifest is more than a manifest has. How much that is nobody says beforehand. It lists
	// the segment's leader epochs, as many as an announcement of 1 MB can have.
	maxManifest = 4 << 20
	// maxProducers is by how many bytes the indexes may be larger than their segment. Only the
	// snapshot of the producers can be, and this is enough for five million of them.
	maxProducers = 256 << 20
	// contentsSize is what the contents of a large segment take in memory.
	contentsSize = 8 << 10
)

// readSealed reads a sealed JSON object from the store.
func readSealed(ctx context.Context, store objstore.Store, name string) ([]byte, error) {
	b, err := readObject(ctx, store, name, maxManifest)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, err
	}
	if b, err = unseal(b); err != nil {
		return nil, fmt.Errorf("%s is %w", name, err)
	}
	return b, nil
}

// readManifest reads the manifest of a segment from the store.
func readManifest(ctx context.Context, store objstore.Store, name SegmentName) (*manifest, error) {
	b, err := readSealed(ctx, store, name.String()+ManifestSuffix)
	if err != nil {
		return nil, err
	}
	return parseManifest(b)
}

// storedIndexes are what the object with a segment's indexes has.
type storedIndexes struct {
	storage.Indexes
	sums []uint32 // see readSums
}

// readIndexes reads the indexes of a segment from the store. Of another cluster's producers it
// keeps only the open transactions.
func readIndexes(ctx context.Context, store objstore.Store, s *Segment) (*storedIndexes, error) {
	m, err := readManifest(ctx, store, s.SegmentName)
	if err != nil {
		return nil, err
	}
	size := m.Indexes.size()
	if size > s.Size+maxProducers {
		return nil, fmt.Errorf("the manifest is %w: it names %d bytes of indexes for %d of records", errDamaged, size, s.Size)
	}
	b, err := readObject(ctx, store, s.String()+IndexesSuffix, size+maxSums)
	if int64(len(b)) < size {
		return nil, err
	}
	sums, err := readSums(b, size)
	if err != nil {
		return nil, err
	}
	x, err := m.indexes(b)
	if err == nil && s.Imported {
		x.Producers, err = producerstate.Import(x.Producers)
	}
	if err != nil {
		return nil, err
	}
	return &storedIndexes{*x, sums}, nil
}

// contents returns the contents of the segment that the indexes belong to.
func (x *storedIndexes) contents(s *Segment) (*contents, error) {
	c, err := newContents(s, &x.Indexes)
	if err != nil {
		return nil, err
	}
	if c.sums = x.sums; x.sums != nil && len(x.sums) != len(c.extents) {
		return nil, errors.New("the indexes are of another segment")
	}
	return c, nil
}

func newContents(s *Segment, x *storage.Indexes) (*contents, error) {
	c := &contents{Segment: s}
	if s.Size > 0 { // else compaction has left nothing
		c.extents = []extent{{first: s.BaseOffset, latest: s.MaxTimestamp}}
	}
	offsets, rest := segment.DecodeIndex(x.Offsets, segment.IndexSuffix, s.BaseOffset)
	times, rest2 := segment.DecodeIndex(x.Times, segment.TimeIndexSuffix, s.BaseOffset)
	aborted, rest3 := segment.DecodeAborted(x.Aborted, s.BaseOffset)
	if rest > 0 || rest2 > 0 || rest3 > 0 || s.Size == 0 && len(offsets) > 0 {
		return nil, fmt.Errorf("the indexes are %w", errDamaged)
	}
	for _, e := range offsets {
		last := &c.extents[len(c.extents)-1]
		if e.Pos-last.pos < extentSize {
			continue
		}
		if e.Pos >= s.Size {
			return nil, fmt.Errorf("an index points to byte %d of %d", e.Pos, s.Size)
		}
		for len(times) > 0 && times[0].Offset < e.Offset {
			times = times[1:]
		}
		if len(times) > 0 {
			last.latest = times[0].Timestamp
		}
		c.extents = append(c.extents, extent{first: e.Offset, pos: e.Pos, latest: s.MaxTimestamp})
	}
	c.aborted = aborted
	var err error
	c.open, err = producerstate.OldestOpenTxn(x.Producers)
	return c, err
}

// at returns the extent to look for an offset in first. The offset may be in the one behind it.
func (c *contents) at(offset int64) int {
	i := 0
	for i+1 < len(c.extents) && c.extents[i+1].first <= offset {
		i++
	}
	return i
}

// endsBefore reports whether an extent is known to have nothing from an offset on.
func (c *contents) endsBefore(i int, offset int64) bool {
	end, known := c.ends.Load(i)
	return known && end.(int64) <= offset
}

// sizeOf returns the bytes of an extent.
func (c *contents) sizeOf(i int) int64 { return c.end(i) - c.extents[i].pos }

// end returns the byte at which an extent ends.
func (c *contents) end(i int) int64 {
	if i+1 < len(c.extents) {
		return c.extents[i+1].pos
	}
	return c.Size
}
