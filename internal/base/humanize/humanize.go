// Package humanize formats counts, sizes and durations for people. The command line, the console
// and health messages all use it, so that a quantity reads the same everywhere. Output for programs
// (JSON, CSV, metrics, the formats of Apache Kafka's tools) does not.
//
// Measured values are rounded: [Decimal], [Bytes], [Duration], [CompactDuration] and [Latency].
// Configured values are not: see the functions whose names begin with Exact.
package humanize

import (
	"fmt"
	"math"

	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// Integer is the type of a number of things.
type Integer interface{ int | int16 | int32 | int64 }

// Count formats n with thousands separators: 1,204.
func Count[N Integer](n N) string { return english.Sprint(int64(n)) }

var english = message.NewPrinter(language.English)

// Plural formats n with a noun whose plural ends in s: 1 partition, 1,204 partitions.
func Plural[N Integer](n N, noun string) string { return PluralOf(n, noun, noun+"s") }

// PluralOf is [Plural] for a noun with an irregular plural: 1 batch, 2 batches.
func PluralOf[N Integer](n N, singular, plural string) string {
	return Count(n) + " " + Word(n, singular, plural)
}

// Word returns the form of a word that agrees with n, such as "is" or "are".
func Word[N Integer](n N, singular, plural string) string {
	if n == 1 {
		return singular
	}
	return plural
}

// Decimal formats a measurement with at least three digits: 0.50, 12.3, 123, 1,235.
func Decimal(n float64) string {
	if n >= 1000 && n < math.MaxInt64 {
		return Count(int64(math.Round(n)))
	}
	return threeDigits(n)
}

func threeDigits(n float64) string {
	switch {
	case n < 10:
		return fmt.Sprintf("%.2f", n)
	case n < 100:
		return fmt.Sprintf("%.1f", n)
	}
	return fmt.Sprintf("%.0f", n)
}

// byteUnits are the powers of 1024, in ascending order.
var byteUnits = []string{"B", "KiB", "MiB", "GiB", "TiB", "PiB"}

// Bytes formats a size with three digits and a binary unit: 512 B, 1.50 KiB, 76.9 MiB.
func Bytes[N int | int64 | float64](bytes N) string {
	n, i := float64(bytes), 0
	for ; n >= 1024 && i < len(byteUnits)-1; i++ {
		n /= 1024
	}
	if i == 0 {
		return fmt.Sprintf("%.0f B", n)
	}
	return threeDigits(n) + " " + byteUnits[i]
}

// ExactBytes formats a size in the largest binary unit that divides it: 1 GiB, 1536 KiB, 1000 B.
func ExactBytes(bytes int64) string {
	i := 0
	for ; bytes != 0 && bytes%1024 == 0 && i < len(byteUnits)-1; i++ {
		bytes /= 1024
	}
	return fmt.Sprintf("%d %s", bytes, byteUnits[i])
}

// ExactRate formats a configured number of bytes a second in the binary or decimal unit that makes
// it shortest: 10 MiB/s, 50 MB/s, 1234 B/s.
func ExactRate(bytesPerSecond int64) string {
	shortest, n := ExactBytes(bytesPerSecond), bytesPerSecond
	for _, unit := range []string{"kB", "MB", "GB", "TB"} {
		if n == 0 || n%1000 != 0 {
			break
		}
		n /= 1000
		if text := fmt.Sprintf("%d %s", n, unit); len(text) < len(shortest) {
			shortest = text
		}
	}
	return shortest + "/s"
}
