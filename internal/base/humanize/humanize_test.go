package humanize

import (
	"math"
	"testing"
	"time"
)

type cases []struct{ got, want string }

func (cs cases) check(t *testing.T) {
	t.Helper()
	for _, c := range cs {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}

// TestNumbers checks separators, plurals and the number of digits.
func TestNumbers(t *testing.T) {
	cases{
		{Count(0), "0"}, {Count(999), "999"}, {Count(1204), "1,204"}, {Count(-123), "-123"},
		{Count(-1234567), "-1,234,567"}, {Count(int64(math.MinInt64)), "-9,223,372,036,854,775,808"},
		{Plural(0, "record"), "0 records"}, {Plural(1, "record"), "1 record"}, {Plural(2000, "record"), "2,000 records"},
		{PluralOf(1, "batch", "batches"), "1 batch"}, {PluralOf(2, "batch", "batches"), "2 batches"},
		{Word(1, "is", "are"), "is"}, {Word(0, "is", "are"), "are"},
		{Decimal(0.5), "0.50"}, {Decimal(12.34), "12.3"}, {Decimal(123.4), "123"}, {Decimal(1234.5), "1,235"},
		{Decimal(math.Inf(1)), "+Inf"},
	}.check(t)
}

// TestSizes checks the choice of the unit, rounded and exact.
func TestSizes(t *testing.T) {
	cases{
		{Bytes(0), "0 B"}, {Bytes(1023), "1023 B"}, {Bytes(1536), "1.50 KiB"}, {Bytes(76.9 * (1 << 20)), "76.9 MiB"},
		{Bytes(int64(200 << 30)), "200 GiB"}, {Bytes(int64(math.MaxInt64)), "8192 PiB"},
		{ExactBytes(0), "0 B"}, {ExactBytes(1000), "1000 B"}, {ExactBytes(1536 << 10), "1536 KiB"},
		{ExactBytes(1 << 30), "1 GiB"}, {ExactBytes(1 << 62), "4096 PiB"},
	}.check(t)
}

// TestDurations checks both sides of each change of the unit.
func TestDurations(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	cases{
		{Duration(0), "0.0 s"}, {Duration(2120 * ms), "2.1 s"}, {Duration(10 * s), "10 s"}, {Duration(120*s - 1), "119 s"},
		{Duration(120 * s), "2 minutes"}, {Duration(2*time.Hour - 1), "119 minutes"}, {Duration(2 * time.Hour), "2 hours"},
		{Duration(3*day - 1), "71 hours"}, {Duration(3 * day), "3 days"},
		{CompactDuration(0), "0 s"}, {CompactDuration(2120 * ms), "2.1 s"}, {CompactDuration(42400 * ms), "42 s"},
		{CompactDuration(200 * s), "3m20s"}, {CompactDuration(7500 * s), "2h5m"}, {CompactDuration(273_600 * s), "3d4h"},
		{Latency(ms / 4), "0.25 ms"}, {Latency(12340 * time.Microsecond), "12.3 ms"}, {Latency(999 * ms), "999 ms"},
		{Latency(s - 1), "1.0 s"}, {Latency(1500 * ms), "1.5 s"},
		{ExactMillis(0), "0ms"}, {ExactMillis(1500), "1500ms"}, {ExactMillis(90_000), "90s"}, {ExactMillis(36 * 3_600_000), "36h"},
		{ExactMillis(7 * 86_400_000), "7d"}, {ExactMillis(math.MaxInt64), "9223372036854775807ms"},
		{ExactMillisInWords(3_600_000), "1 hour"}, {ExactMillisInWords(7 * 86_400_000), "7 days"},
		{ExactMillisInWords(250), "250 milliseconds"},
	}.check(t)
}

func TestExactRate(t *testing.T) {
	cases{
		{ExactRate(10 << 20), "10 MiB/s"}, {ExactRate(50e6), "50 MB/s"}, {ExactRate(2e9), "2 GB/s"}, {ExactRate(1234), "1234 B/s"}, {ExactRate(0), "0 B/s"},
	}.check(t)
}

func TestStandardTime(t *testing.T) {
	cases{
		{StandardTime("2026-03-04 10:15:30+00:00"), "2026-03-04T10:15:30+00:00"},
		{StandardTime("2026-03-04T10:15:30.25-0530"), "2026-03-04T10:15:30.25-05:30"},
		{StandardTime("2026-03-04 10:15:30 +0100"), "2026-03-04T10:15:30+01:00"},
		{StandardTime("2026-03-04 10:15:30+02"), "2026-03-04T10:15:30+02:00"},
		{StandardTime("2026-03-04 10:15:30"), "2026-03-04T10:15:30"},
		{StandardTime("2026-03-04 10:15:30 CET"), "2026-03-04 10:15:30 CET"},
	}.check(t)
}
