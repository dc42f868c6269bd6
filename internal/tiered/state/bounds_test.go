package state

import (
	"errors"
	"testing"
	"time"
)

// stored returns a partition with segments of ten offsets, which is led in epoch 0.
func stored(bases ...int64) *fixture {
	f := newFixture(0)
	for _, base := range bases {
		f.copied(span(base, base+9))
	}
	return f
}

// TestRetentionByBytes: a segment goes if the rest has at least retention.bytes, as in Kafka. The
// segment that both the store and the disk have counts once.
func TestRetentionByBytes(t *testing.T) {
	for limit, want := range map[int64]int64{-1: 0, 40: 0, 31: 0, 30: 10, 11: 20, 10: 30, 1: 30, 0: 40} {
		r := leaderFrom(30)
		r.Total.Bytes = limit
		if b := stored(0, 10, 20, 30).pass(r); b.Start != want || b.Floor != 0 {
			t.Errorf("with retention.bytes=%d the bounds are %+v, want the start %d", limit, b, want)
		}
	}
}

func TestRetentionKeepsUncommitted(t *testing.T) {
	r := leaderFrom(10)
	r.Total.Bytes, r.HighWatermark = 0, 19
	if b := stored(0).pass(r); b.Start != 10 {
		t.Errorf("the start is %d, want 10", b.Start)
	}
}

// TestFloorFollowsEachMove: each move of the start has a grace time of its own.
func TestFloorFollowsEachMove(t *testing.T) {
	f, r := stored(0, 10, 20), leaderFrom(30)
	f.record(must(f.Trim(r, 10)))
	f.now = 30 * minute
	f.record(must(f.Trim(r, 25)))
	for _, c := range []struct{ now, floor int64 }{{60*minute - 1, 0}, {60 * minute, 10}, {90*minute - 1, 10}, {90 * minute, 25}} {
		f.now = c.now
		if b := f.pass(r); b.Floor != c.floor {
			t.Errorf("at %d ms the floor is %d, want %d", c.now, b.Floor, c.floor)
		}
	}
}

// TestGap: a gap is reported, and deletes nothing. A trim ends it, and so does retention.
func TestGap(t *testing.T) {
	for want, bases := range map[Range][]int64{{0, 10}: {10, 20}, {10, 20}: {0, 20}, {20, 30}: {0, 10}, {0, 30}: nil} {
		f, r := stored(bases...), leaderFrom(30)
		if plan := f.Next(r, 1000*minute); plan.Gap != want || !plan.Deletion.IsEmpty() {
			t.Errorf("with segments at %v the plan is %+v, want only the gap %v", bases, plan, want)
		}
		if f.record(must(f.Trim(r, want.To))); !f.Next(r, f.now).Gap.IsEmpty() {
			t.Errorf("the gap %v outlasts a trim", want)
		}
		r.Total.Age = time.Minute
		if !stored(bases...).Next(r, 2*minute).Gap.IsEmpty() {
			t.Errorf("the gap %v outlasts the segment after it", want)
		}
	}
}

// TestUndelete takes back trims to 10, 20 and 30, which were made 70, 40 and 10 minutes ago.
func TestUndelete(t *testing.T) {
	for _, c := range []struct {
		name       string
		within     time.Duration
		before     func(*fixture, *Replica)
		oldest, to int64
	}{
		{name: "all"},
		{name: "two trims", within: 40 * time.Minute, oldest: 10, to: 10},
		{name: "one trim", within: 39 * time.Minute, oldest: 20, to: 20},
		{name: "no trim", within: time.Minute, oldest: 30, to: 30},
		{name: "the floor has followed", before: func(f *fixture, r *Replica) { f.pass(r) }, oldest: 10, to: 10},
		{name: "the replica begins later", before: func(_ *fixture, r *Replica) { r.First = 15 }, oldest: 15, to: 15},
		{name: "retention keeps some", before: func(_ *fixture, r *Replica) { r.Total.Bytes = 20 }, to: 20},
		{name: "retention keeps none", before: func(_ *fixture, r *Replica) { r.Total.Age = time.Minute }, to: 30},
		{name: "retention does not apply", before: func(_ *fixture, r *Replica) { r.Total.Age, r.Delete = time.Minute, false }},
	} {
		f, r := stored(0, 10, 20), leaderFrom(30)
		for i := range int64(3) {
			f.now = i * 30 * minute
			f.record(must(f.Trim(r, 10*(i+1))))
		}
		if f.now = 70 * minute; c.before != nil {
			c.before(f, r)
		}
		u := must(f.Undelete(r, c.within, f.now))
		if b := f.record(u.Move); u.From != 30 || u.Oldest != c.oldest || u.To != c.to || b.Start != c.to || (u.Move == nil) != (c.to == 30) {
			t.Errorf("%s: got %+v and the start %d; want Oldest %d and To %d", c.name, u, b.Start, c.oldest, c.to)
		}
	}
}

func TestUndeleteStopsAtGap(t *testing.T) {
	f, r := stored(0, 20), leaderFrom(30)
	f.record(must(f.Trim(r, 30)))
	if u := must(f.Undelete(r, 0, f.now)); u.To != 20 {
		t.Errorf("got %+v, want To 20", u)
	}
}

func TestOnlyLeaderMovesBounds(t *testing.T) {
	for name, change := range map[string]func(*fixture, *Replica){
		"follower":        func(_ *fixture, r *Replica) { r.Leads = false },
		"former leader":   func(f *fixture, _ *Replica) { f.lead(1) },
		"before its Lead": func(_ *fixture, r *Replica) { r.Epoch = 1 },
		"deleted topic":   func(f *fixture, _ *Replica) { f.record(&Bounds{Version: 1, Phase: Dropped}) },
	} {
		f, r := stored(0), leaderFrom(10)
		r.Total.Bytes = 0
		change(f, r)
		_, trimErr := f.Trim(r, 5)
		_, undeleteErr := f.Undelete(r, 0, f.now)
		if plan := f.Next(r, f.now); !errors.Is(trimErr, ErrFenced) || !errors.Is(undeleteErr, ErrFenced) || !plan.Deletion.IsEmpty() {
			t.Errorf("%s: Trim returns %v, Undelete %v, and Next %+v", name, trimErr, undeleteErr, plan)
		}
	}
}

// A segment that compaction has emptied has no timestamp. It does not keep the expired ones after
// it until its own upload is as old as retention.ms.
func TestEmptySegmentExpiresWithNext(t *testing.T) {
	f, r := newFixture(0), leaderFrom(30)
	r.Total.Age, f.now = time.Hour, 100*minute
	empty, old, young := span(0, 9), span(10, 19), span(20, 29)
	empty.Size, empty.MaxTimestamp, old.MaxTimestamp, young.MaxTimestamp = 0, -1, minute, f.now
	for _, s := range []Segment{empty, old, young} {
		f.copied(s)
	}
	if b := f.pass(r); b.Start != 20 {
		t.Errorf("the start is %d, want 20", b.Start)
	}
}

// TestRetentionCountsFromArrival: the records have timestamps of 0, and were copied at minute 50.
func TestRetentionCountsFromArrival(t *testing.T) {
	for _, c := range []struct {
		counts             bool
		arrived, keptUntil int64
	}{{true, 40 * minute, 100 * minute}, {true, 0, 110 * minute}, {false, 40 * minute, 60 * minute}} {
		f, r, s := newFixture(0), leaderFrom(10), span(0, 9)
		f.now, s.Arrived = 50*minute, c.arrived
		f.copied(s)
		r.Total.Age, r.CountsArrival, r.Segments[0].Timestamp = time.Hour, c.counts, 1000*minute
		for late, want := range []int64{0, 10} {
			f.now = c.keptUntil + int64(late)
			if b := f.pass(r); b.Start != want {
				t.Errorf("%+v: at %d ms the start is %d, want %d", c, f.now, b.Start, want)
			}
		}
	}
}
