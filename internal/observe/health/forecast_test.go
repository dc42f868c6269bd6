package health

import (
	"slices"
	"testing"
	"time"
)

// TestForecast plays disks of a million free bytes, with a look every ten seconds.
func TestForecast(t *testing.T) {
	const free, hour = 1_000_000, 3600
	unlimited := LogUse{KeptBytes: -1, KeptFor: -1, SegmentBytes: 1000, SegmentAge: time.Hour}
	with := func(change func(*LogUse)) LogUse {
		l := unlimited
		change(&l)
		return l
	}
	type log struct {
		LogUse
		size func(second int64) int64
	}
	steady := func(second int64) int64 { return 10 * second }
	for _, x := range []struct {
		name  string
		after int64 // seconds
		logs  []log
		rest  func(second int64) int64 // bytes of other files
		want  time.Duration
	}{
		{name: "too early to tell", after: 9 * 60, logs: []log{{unlimited, steady}}},
		{name: "nothing is written", after: hour, want: NeverFull},
		{name: "no retention", after: hour, logs: []log{{unlimited, steady}}, want: (free/10 - hour) * time.Second},
		{name: "retention by time will begin in time", after: hour, want: NeverFull,
			logs: []log{{with(func(l *LogUse) { l.KeptFor = 24 * time.Hour }), steady}}},
		{name: "retention by time will begin too late", after: hour, want: (free/10 - hour) * time.Second,
			logs: []log{{with(func(l *LogUse) { l.KeptFor = 48 * time.Hour }), steady}}},
		{name: "retention by size", after: hour, want: NeverFull,
			logs: []log{{with(func(l *LogUse) { l.KeptBytes = free / 2 }), steady}}},
		{name: "retention by size, and a segment that does not fit beside it", after: hour, want: (free/10 - hour) * time.Second,
			logs: []log{{with(func(l *LogUse) { l.KeptBytes, l.SegmentBytes, l.SegmentAge = free*6/10, free/2, 48*time.Hour }), steady}}},
		{name: "one log levels off, and the other fills the rest", after: hour, want: ((free-201_000)/10 - hour) * time.Second,
			logs: []log{{with(func(l *LogUse) { l.KeptBytes, l.SegmentBytes = 200_000, 1000 }), steady}, {with(func(l *LogUse) { l.SegmentBytes = 10 }), steady}}},
		{name: "retention keeps up, just before it deletes a segment", after: 4*hour - 10, want: NeverFull,
			logs: []log{{with(func(l *LogUse) { l.KeptFor, l.SegmentBytes = time.Hour, 10*hour }), func(s int64) int64 { return 10 * (hour + s%hour) }}}},
		{name: "a replica is being copied", after: hour, want: NeverFull,
			logs: []log{{with(func(l *LogUse) { l.Copying = true }), steady}}},
		{name: "compaction keeps up", after: 2 * hour, want: NeverFull,
			logs: []log{{with(func(l *LogUse) { l.Compacted = true }), func(s int64) int64 { return 10 * (s % 300) }}}},
		{name: "another program fills the disk", after: hour, rest: steady, want: (free/10 - hour) * time.Second},
		{name: "only its last hour counts", after: 2 * hour, want: (free - 30*hour) / 20 * time.Second,
			rest: func(s int64) int64 { return 10*s + 10*max(s-hour, 0) }},
		{name: "a deleted segment waits for its removal", after: hour, want: NeverFull,
			rest: func(s int64) int64 { return min(max(s-hour+60, 0), 1) * free / 2 }},
	} {
		var f Forecaster
		var got time.Duration
		for second := int64(0); second <= x.after; second += 10 {
			left, uses := int64(free), []LogUse{}
			for i, l := range x.logs {
				l.ID, l.Bytes = i, l.size(second)
				left, uses = left-l.Bytes, append(uses, l.LogUse)
			}
			if x.rest != nil {
				left -= x.rest(second)
			}
			got = f.Add(time.Unix(1e9+second, 0), left, slices.Values(uses))
		}
		if (got-x.want).Abs() > time.Second || (got > 0) != (x.want > 0) || (got == 0) != (x.want == 0) {
			t.Errorf("%s: full in %v, want %v", x.name, got, x.want)
		}
	}
}
