package sysinfo

import (
	"math"
	"testing"
	"time"
)

// A day is simulated on a machine with 16 processors: this process needs 1 core, and from 9 to 10
// o'clock 6. Others need 2.
type day struct {
	Watch
	t    *testing.T
	last look
}

func newDay(t *testing.T, cores float64) *day {
	d := &day{t: t, last: look{at: time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC), idle: time.Hour, cores: cores, spareMemory: 5}}
	d.add(d.last)
	return d
}

// until looks at the machine every minute.
func (d *day) until(at time.Time) {
	for d.last.at.Before(at) {
		used := 1.0
		if d.last.at.Hour() == 9 {
			used = 6
		}
		const span = time.Minute
		d.last.at = d.last.at.Add(span)
		d.last.used += time.Duration(used * float64(span))
		d.last.idle += time.Duration((16 - 2 - used) * float64(span))
		d.add(d.last)
	}
}

func (d *day) want(at string, cores, expected float64) {
	d.t.Helper()
	when, err := time.Parse("2 15:04", at)
	if err != nil {
		d.t.Fatal(err)
	}
	d.until(time.Date(2026, 12, when.Day(), when.Hour(), when.Minute(), 0, 0, time.UTC))
	s, known := d.Spare()
	if !known || math.Abs(s.Cores-cores) > 1e-6 || math.Abs(s.ExpectedCores-expected) > 1e-6 || s.Memory != 5 {
		d.t.Errorf("on day %s: %+v, want %v cores, %v expected", at, s, cores, expected)
	}
}

// TestSpareByTimeOfDay: what the node needs at 9 is kept for it from a quarter of an hour before,
// on each day but the first.
func TestSpareByTimeOfDay(t *testing.T) {
	d := newDay(t, 16)
	d.want("1 08:50", 13, 13)
	d.want("1 09:30", 8, 8)
	d.want("1 10:20", 13, 8) // it has not seen what comes after 10
	d.want("2 08:40", 13, 13)
	d.want("2 08:50", 13, 8)
	d.want("2 09:30", 8, 8)
	d.want("2 10:20", 13, 13)
	d.want("12 08:50", 13, 8)
}

// TestSpareWithQuota: what the machine has beyond the node's quota is not the node's to give.
func TestSpareWithQuota(t *testing.T) {
	d := newDay(t, 4)
	d.want("1 08:50", 3, 3)
	d.want("1 09:30", 0, 0)
}

func TestSpareIsUnknownAtFirst(t *testing.T) {
	var w Watch
	if w.Look(); w.last.at.IsZero() {
		t.Error("nothing was measured")
	}
	if s, known := w.Spare(); known {
		t.Errorf("known after one look: %+v", s)
	}
}
