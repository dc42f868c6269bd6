package storage

import (
	"math"
	"testing"
)

// TestExportDuringTruncation: a truncation publishes a list of segments whose last is sealed until
// it is opened again. A former leader's tier may ask for that segment, which is about to change.
func TestExportDuringTruncation(t *testing.T) {
	l := exported(t, newMem(t))
	all := l.segments.Load()
	defer l.segments.Store(all)
	kept := (*all)[:2]
	l.segments.Store(&kept)
	if e, err := l.Export(kept[1].Base, math.MaxInt64); e != nil || err != nil {
		t.Errorf("got %+v, %v; want nothing to export", e, err)
	}
}
