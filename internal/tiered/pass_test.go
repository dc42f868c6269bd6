package tiered

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestPassSharesBarrier: goroutines that choose at about the same time share a barrier, and none is
// confirmed by one that began before its choice.
func TestPassSharesBarrier(t *testing.T) {
	const ms, nothing = time.Millisecond, -1
	for _, x := range []struct {
		name   string
		choose []time.Duration // when each goroutine has chosen
		err    error
		want   []time.Duration // when barriers begin
	}{
		{"nothing to delete", []time.Duration{nothing, nothing}, nil, nil},
		{"one for all", []time.Duration{ms, nothing, 5 * ms, 9 * ms}, nil, []time.Duration{9 * ms}},
		{"a late one", []time.Duration{ms, 2 * ms, 1050 * ms}, nil, []time.Duration{1001 * ms, 1050 * ms}},
		{"no quorum", []time.Duration{ms, 2 * ms}, errors.New("no quorum"), []time.Duration{2 * ms}},
	} {
		synctest.Test(t, func(t *testing.T) {
			start, begun := time.Now(), make(chan time.Duration, len(x.choose))
			p := newPass(func(context.Context) error {
				begun <- time.Since(start)
				time.Sleep(100 * ms)
				return x.err
			}, true)
			var all sync.WaitGroup
			for _, after := range x.choose {
				p.add()
				all.Go(func() {
					time.Sleep(after)
					if got, want := p.confirm(t.Context(), after != nothing), after != nothing && x.err == nil; got != want {
						t.Errorf("%s: the choice after %v is confirmed: %t", x.name, after, got)
					}
				})
			}
			p.done()
			all.Wait()
			var got []time.Duration
			for len(begun) > 0 {
				got = append(got, <-begun)
			}
			if !slices.Equal(got, x.want) {
				t.Errorf("%s: barriers began after %v, want %v", x.name, got, x.want)
			}
		})
	}
}
