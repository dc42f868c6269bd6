package metadata

import (
	"testing"
	"time"
)

func TestReversedBy(t *testing.T) {
	first := time.UnixMilli(1e12)
	second := first.Add(24 * time.Hour)
	m := new(Mirrored)
	m.Reversals = m.WithReversal(Reversal{Mirror: "first", Cut: 100, Epoch: 5, BeganMs: first.UnixMilli()})
	m.EndReversal(first.Add(time.Hour))
	m.EndReversal(second) // a later phase
	m.Reversals = m.WithReversal(Reversal{Mirror: "second", Cut: 200, Epoch: 30, BeganMs: second.UnixMilli()})
	for _, c := range []struct {
		name  string
		end   int64
		epoch int32
		at    time.Time
		want  string
	}{
		{"a broker whose clock is behind", 105, 4, first.Add(-time.Second), "first"},
		{"the last replica", 105, 4, first.Add(time.Hour), "first"},
		{"a reversal that still waits", 205, 29, second.Add(48 * time.Hour), "second"},
		{"an earlier loss", 105, 4, first.Add(-time.Hour), ""},
		{"a later loss", 105, 4, first.Add(2 * time.Hour), ""},
		{"records before the cut", 100, 4, first, ""},
		{"records of a later epoch", 105, 5, first, ""},
	} {
		if got := m.ReversedBy(c.end, c.epoch, c.at); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
	for range maxReversals - 1 {
		m.Reversals = m.WithReversal(Reversal{})
	}
	if len(m.Reversals) != maxReversals || m.Reversals[0].Mirror != "second" {
		t.Errorf("the latest reversals are %+v", m.Reversals)
	}
}
