package health

import (
	"testing"
	"time"
)

func TestTrend(t *testing.T) {
	begin := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	for _, x := range []struct {
		name  string
		after int                    // minutes
		free  func(minute int) int64 // of 1,000 bytes
		want  int                    // minutes until it is full
	}{
		{"too early to tell", 9, func(m int) int64 { return 1000 - int64(m) }, 0},
		{"a byte a minute", 10, func(m int) int64 { return 1000 - int64(m) }, 990},
		{"only the last hour counts", 120, func(m int) int64 { return 1000 - int64(min(m, 60)) - 2*int64(max(m-60, 0)) }, 820 / 2},
		{"retention keeps up", 120, func(m int) int64 { return 500 - int64(m%30) }, 0},
		{"it empties", 60, func(m int) int64 { return 500 + int64(m) }, 0},
	} {
		var trend Trend
		var got time.Duration
		for minute := range x.after + 1 {
			got = trend.Add(begin.Add(time.Duration(minute)*time.Minute), x.free(minute))
		}
		if want := time.Duration(x.want) * time.Minute; (got - want).Abs() > time.Second {
			t.Errorf("%s: full in %v, want %v", x.name, got, want)
		}
	}
}
