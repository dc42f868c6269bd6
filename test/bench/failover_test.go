//go:build linux

package main

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestCast(t *testing.T) {
	for _, f := range faults {
		for controller := range int32(3) {
			controller++
			replicas, struck := f.cast(controller)
			if len(slices.Compact(slices.Sorted(slices.Values(replicas)))) != 3 || replicas[2] == struck ||
				(replicas[0] == struck) != f.leads || (controller == struck) != f.controls {
				t.Errorf("%s with controller %d strikes %d of %v", f.name, controller, struck, replicas)
			}
		}
	}
}

// TestPulse has acknowledgements stop twice, and looks only at what came after the first time.
func TestPulse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pulse{}
		p.mu.last = time.Now()
		after := func(d time.Duration) {
			time.Sleep(d)
			p.answered(nil, nil)
		}
		after(time.Minute)
		p.forgetLongest()
		after(10 * time.Millisecond)
		go func() {
			after(3 * time.Second)
			after(0)
			after(10 * time.Millisecond)
		}()
		if err := p.last(t.Context(), time.Second); err != nil {
			t.Fatal(err)
		}
		if n, longest, err := p.seen(); n < 3 || longest != 3*time.Second || err != nil {
			t.Errorf("%d acknowledged, at most %v apart, %v; want more than 2, 3s apart", n, longest, err)
		}
		p.answered(nil, errors.New("given up"))
		if err := p.last(t.Context(), time.Second); err == nil {
			t.Error("a record was given up, and nobody says so")
		}
	})
}
