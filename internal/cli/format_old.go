package cli

import (
	"time"

	"ottla/internal/base/humanize"
)

// These forward to package humanize until their last callers are converted. Do not add callers.

func count[N humanize.Integer](n N) string               { return humanize.Count(n) }
func plenty[N humanize.Integer](n N, word string) string { return humanize.Plural(n, word) }
func size[N int | int64 | float64](bytes N) string       { return humanize.Bytes(bytes) }
func threeDigits(n float64) string                       { return humanize.Decimal(n) }
func span(d time.Duration) string                        { return humanize.ExactMillis(d.Milliseconds()) }

func plentyOf[N humanize.Integer](n N, one, many string) string {
	return humanize.PluralOf(n, one, many)
}
