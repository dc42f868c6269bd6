package loadtest

import (
	"math"
	"testing"
	"time"
)

// TestCost compares with figures worked out by hand, for 1 MiB/s in 16 partitions with three
// replicas, kept for 90 days and one of them on the disks. A segment of 1 GiB is full after 16,384
// seconds.
func TestCost(t *testing.T) {
	const day = 24 * time.Hour
	u := Usage{Rate: 1 << 20, Partitions: 16, Replicas: 3, Kept: 90 * day, Local: day, KeptBytes: -1, SegmentBytes: 1 << 30, SegmentAge: 7 * day, Reads: 1}
	amazon := Prices{Disk: 0.08, Store: 0.023, Put: 0.005, Get: 0.0004}
	for _, test := range []struct {
		what          string
		change        func(*Usage)
		disks, tiered float64
	}{
		// 7,784,192 s are 7,601.75 GiB on each disk; 94,592 s are 92.375 GiB. A month fills 2531.25
		// segments, each with 132 requests, and reads 324,000 times 8 MiB.
		{"as it is", func(*Usage) {}, 7601.75 * 3 * 0.08, 92.375*3*0.08 + 7601.75*0.023 + 2531.25*132*0.000005 + 324000*0.0000004},
		{"kept for a shorter time than the disks have it", func(u *Usage) { u.Kept = day / 2 }, 50.1875 * 3 * 0.08, 50.1875*3*0.08 + 50.1875*0.023 + 2531.25*132*0.000005 + 324000*0.0000004},
		// Each partition keeps 2 GiB and half a segment: 40 GiB, which is less than a day's
		// records.
		{"limited by size", func(u *Usage) { u.KeptBytes = 2 << 30 }, 40 * 3 * 0.08, 40*3*0.08 + 40*0.023 + 2531.25*132*0.000005 + 324000*0.0000004},
		{"limited only by size", func(u *Usage) { u.Kept, u.KeptBytes = -1, 2<<30 }, 40 * 3 * 0.08, 40*3*0.08 + 40*0.023 + 2531.25*132*0.000005 + 324000*0.0000004},
		{"a size that is not reached", func(u *Usage) { u.KeptBytes = 1 << 40 }, 7601.75 * 3 * 0.08, 92.375*3*0.08 + 7601.75*0.023 + 2531.25*132*0.000005 + 324000*0.0000004},
		{"nothing is written", func(u *Usage) { u.Rate = 0 }, 0, 16 * 30.0 / 7 * 3 * 0.000005},
	} {
		u := u
		test.change(&u)
		got := u.Cost(amazon)
		if math.Abs(got.Disks-test.disks) > 0.001 || math.Abs(got.Tiered-test.tiered) > 0.001 {
			t.Errorf("%s: %.3f on disks and %.3f with a store, want %.3f and %.3f", test.what, got.Disks, got.Tiered, test.disks, test.tiered)
		}
	}
}
