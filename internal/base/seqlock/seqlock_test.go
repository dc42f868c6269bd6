package seqlock

import (
	"sync"
	"testing"
)

type triple struct {
	a, b int64
	c    int32
}

func TestLoadSeesWholeStores(t *testing.T) {
	var v Value[triple]
	var all sync.WaitGroup
	for range 2 {
		all.Go(func() {
			for i := range int64(50_000) {
				v.Store(triple{i, -i, int32(i)})
			}
		})
		all.Go(func() {
			for range 50_000 {
				if got := v.Load(); got.b != -got.a || int64(got.c) != got.a {
					t.Errorf("loaded %+v, which nobody has stored", got)
					return
				}
			}
		})
	}
	all.Wait()
	if got, want := v.Load(), (triple{49_999, -49_999, 49_999}); got != want {
		t.Errorf("the last value is %+v, want %+v", got, want)
	}
}

func TestAllocatesNothing(t *testing.T) {
	var v Value[triple]
	if n := testing.AllocsPerRun(100, func() { v.Store(triple{a: v.Load().a + 1}) }); n != 0 {
		t.Errorf("%v allocations for a load and a store", n)
	}
}
