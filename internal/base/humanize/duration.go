package humanize

import (
	"fmt"
	"time"
)

const day = 24 * time.Hour

// Duration formats d for a sentence, in one unit: 2.1 s, 42 s, 15 minutes, 50 hours, 3 days. From
// ten seconds on it rounds down.
func Duration(d time.Duration) string {
	switch {
	case d < 10*time.Second:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < 2*time.Hour:
		return Plural(int64(d/time.Minute), "minute")
	case d < 3*day:
		return Plural(int64(d/time.Hour), "hour")
	}
	return Plural(int64(d/day), "day")
}

// CompactDuration formats d for a table, in up to two units: 0 s, 2.1 s, 42 s, 3m20s, 2h5m, 3d4h.
func CompactDuration(d time.Duration) string {
	switch {
	case d == 0:
		return "0 s"
	case d < 2*time.Minute:
		return Duration(d)
	case d < 2*time.Hour:
		return fmt.Sprintf("%dm%ds", d/time.Minute, d/time.Second%60)
	case d < 2*day:
		return fmt.Sprintf("%dh%dm", d/time.Hour, d/time.Minute%60)
	}
	return fmt.Sprintf("%dd%dh", d/day, d/time.Hour%24)
}

// Latency is [Duration] with three digits of milliseconds below one second: 0.25 ms, 12.3 ms.
func Latency(d time.Duration) string {
	if d >= time.Second-time.Millisecond/2 { // would round to 1000 ms
		return Duration(d)
	}
	return fmt.Sprintf("%.3g ms", float64(d)/float64(time.Millisecond))
}

// ExactMillis formats milliseconds in the largest unit that divides them: 7d, 36h, 90s, 250ms.
// Flags and configuration values accept this syntax. The argument is not a [time.Duration] because
// a setting such as retention.ms can exceed that type's 292 years.
func ExactMillis(ms int64) string {
	u := exactUnit(ms)
	return fmt.Sprintf("%d%s", ms/u.ms, u.symbol)
}

// ExactMillisInWords is [ExactMillis] for a sentence: 7 days, 1 hour, 250 milliseconds.
func ExactMillisInWords(ms int64) string {
	u := exactUnit(ms)
	return Plural(ms/u.ms, u.name)
}

type timeUnit struct {
	ms           int64
	symbol, name string
}

// exactUnit returns the largest unit that divides ms.
func exactUnit(ms int64) timeUnit {
	for _, u := range []timeUnit{{86_400_000, "d", "day"}, {3_600_000, "h", "hour"}, {60_000, "m", "minute"}, {1000, "s", "second"}} {
		if ms >= u.ms && ms%u.ms == 0 {
			return u
		}
	}
	return timeUnit{1, "ms", "millisecond"}
}
