package tiered

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/storage"
)

func TestTrail(t *testing.T) {
	const capacity = 4 * trailKept
	for _, c := range []struct {
		name          string
		extents       int
		first, second int // extents that are evicted in two reads
	}{
		{"a short read stays cached", trailKept, 0, 0},
		{"what fits the cache stays from its second read on", capacity, capacity - trailKept, 0},
		{"what exceeds the cache never stays", capacity + 1, capacity + 1 - trailKept, capacity + 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			var tr trail
			for read, want := range []int{c.first, c.second} {
				evicted := 0
				for i := range c.extents {
					if old, evict := tr.add(pieceKey{extent: i}, capacity); evict {
						evicted++
						if behind := (i - old.extent + c.extents) % c.extents; behind != trailKept {
							t.Errorf("extent %d is evicted at extent %d", old.extent, i)
						}
					}
				}
				if evicted != want || len(tr.keys) > capacity {
					t.Errorf("read %d evicts %d extents, want %d; %d are listed", read+1, evicted, want, len(tr.keys))
				}
			}
		})
	}
}

// A read through more extents than a trail keeps evicts the first of them, though there is room.
func TestLongReadEvictsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const extents = trailKept + 2 // of one batch with one record each
		p := openPluginTopic(t, vfs.NewMem())
		r, s := p.reader, *p.segment
		_, _, object := storedExtent(t, slices.Repeat([]int{extentSize}, extents)...)
		r.o.Store, s.Size = emptyStore(), int64(len(object))
		if err := r.o.Store.Put(t.Context(), s.String()+LogSuffix, bytes.NewReader(object), s.Size); err != nil {
			t.Fatal(err)
		}
		c := &contents{Segment: &s}
		for i := range int64(extents) {
			c.extents = append(c.extents, extent{first: i, pos: i * s.Size / extents})
		}
		r.contents.get(s.ID, contentsSize, func(context.Context) (*contents, error) { return c, nil }, func() {})

		for from := range int64(extents) {
			read := func() (storage.Slice, int64, error) { return r.Read(p.log, from, 1, p.log.End(), true) }
			slice, _, err := read()
			for i := 0; i < 2 && errors.Is(err, storage.ErrRemote); i++ { // the contents, then the records
				time.Sleep(time.Second)
				slice, _, err = read()
			}
			if err != nil || slice.FirstOffset != from {
				t.Fatalf("a read of offset %d begins at %d: %v", from, slice.FirstOffset, err)
			}
			slice.Release()
		}
		time.Sleep(time.Second)
		var cached []int
		for _, piece := range r.pieces.loaded() {
			cached = append(cached, piece.key.extent)
		}
		if slices.Sort(cached); len(cached) != trailKept || cached[0] != extents-trailKept {
			t.Errorf("extents %v are cached, want the last %d", cached, trailKept)
		}
	})
}
