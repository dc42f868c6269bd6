package state

import (
	"math"
	"testing"
	"time"
)

// Each successor starts from the same copy of its predecessor's topic, which lacks the ids of a
// context that was created later.
func TestClockID(t *testing.T) {
	for year, want := range map[int]int32{1970: 1_000_000, 2000: 1_000_000, 2001: 1_000_000 + 366*86400, 9999: 2_100_000_000} {
		if got := ClockID(time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)); got != want {
			t.Errorf("in %d the id is %d, want %d", year, got, want)
		}
	}
}

func TestReserveLost(t *testing.T) {
	register := func(tp *topic, subject string, want int32) {
		t.Helper()
		c := Command{Op: Register, Scope: subject}
		c.Submission.Text = `{"type":"fixed","name":"F","size":1,"doc":"` + subject + `"}`
		if result, err := tp.execute(t, c); err != nil || result.Version.ID != want {
			t.Fatalf("%s is registered as %+v, %v; want the id %d", subject, result.Version, err, want)
		}
	}
	succeed := func(copied *topic, count int64) *topic {
		next := copied.compacted(t, 0)
		next.append(t, next.ReserveLost(copied.State, count)...)
		return next.compacted(t, len(next.log))
	}
	first := &topic{State: New()}
	register(first, "a", 1)
	register(first, "b", 2)
	register(first, ":.old:a", 1)

	second := succeed(first, 10)
	register(second, "c", 13)
	register(second, ":.old:b", 12)
	register(second, ":.new:a", 11)

	third := succeed(second, 10)
	register(third, ":.new:b", 22)
	register(third, ":.newer:a", 21)
	if got := third.Contexts(); len(got) != 4 {
		t.Errorf("the contexts are %q", got)
	}
	if got := succeed(third, math.MaxInt32).lastID(".new"); got != math.MaxInt32 {
		t.Errorf("a reservation beyond all ids ends at %d", got)
	}
}
