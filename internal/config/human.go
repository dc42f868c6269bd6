package config

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"ottla/internal/base/humanize"
)

// FromHuman converts a size or a time as people write it ("512MiB", "7d", "1h30m", "unlimited") to
// the number that Kafka expects. Plain numbers and the values of other keys stay unchanged. An
// error says how to write it.
func (k *Key) FromHuman(text string) (string, error) {
	unit := k.Unit()
	text = strings.TrimSpace(text)
	if unit == "" || text == "" {
		return text, nil
	}
	if _, err := strconv.ParseInt(text, 10, 64); err == nil {
		return text, nil
	}
	if text == "unlimited" || text == "forever" {
		return "-1", nil
	}
	if unit == "bytes" {
		n, err := ParseSize(text)
		return strconv.FormatInt(n, 10), err
	}
	ms, err := ParseMilliseconds(text)
	if err != nil {
		return "", err
	}
	per := map[string]int64{"ms": 1, "s": 1000, "min": 60_000, "h": 3_600_000}[unit]
	if ms%per != 0 {
		return "", fmt.Errorf("%s is not a whole number of the unit of %s", text, k.Name)
	}
	return strconv.FormatInt(ms/per, 10), nil
}

// ForPeople returns a time or a size with a unit, if that is shorter, and [Key.FromHuman] reads it
// back. Other values stay unchanged.
func (k *Key) ForPeople(text string) string {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 1000 {
		return text
	}
	for _, short := range []string{humanize.ExactMillis(n), strings.ReplaceAll(humanize.ExactBytes(n), " ", "")} {
		if back, err := k.FromHuman(short); err == nil && back == text && len(short) < len(text) {
			return short
		}
	}
	return text
}

var sizeUnits = []struct {
	suffix string
	bytes  float64
}{
	{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"TiB", 1 << 40}, {"PiB", 1 << 50},
	{"KB", 1e3}, {"kB", 1e3}, {"MB", 1e6}, {"GB", 1e9}, {"TB", 1e12},
	{"Ki", 1 << 10}, {"Mi", 1 << 20}, {"Gi", 1 << 30}, {"Ti", 1 << 40},
	{"K", 1 << 10}, {"k", 1 << 10}, {"M", 1 << 20}, {"G", 1 << 30}, {"T", 1 << 40}, {"B", 1},
}

// ParseSize parses a size such as 512MiB, 1.5GiB, 10MB or a plain number, and returns bytes. A bare
// K, M, G or T is a power of 1024.
func ParseSize(text string) (int64, error) {
	digits, unit := text, 1.0
	for _, u := range sizeUnits {
		if rest, ok := strings.CutSuffix(text, u.suffix); ok {
			digits, unit = strings.TrimSpace(rest), u.bytes
			break
		}
	}
	n, err := strconv.ParseFloat(digits, 64)
	if err != nil || math.IsNaN(n) || n < 0 || n*unit >= 1<<63 {
		return 0, fmt.Errorf("%q is not a size (write 1048576, 512KiB, 1.5GiB)", text)
	}
	return int64(n * unit), nil
}

// timeUnits has the milliseconds of each unit.
var timeUnits = map[string]float64{"ms": 1, "s": 1e3, "m": 6e4, "h": 36e5, "d": 864e5, "w": 7 * 864e5}

// timeTerm matches a number with its unit, at the start of a text.
var timeTerm = regexp.MustCompile(`^(\d+\.?\d*|\.\d+)\s*(ms|[smhdw])\s*`)

// thousands matches a number with separators before a word, as in "2,100 milliseconds".
var thousands = regexp.MustCompile(`^(\d{1,3})(?:,(\d{3}))?,(\d{3} )`)

// timeWords shortens the units that sentences and the console spell out. A longer word precedes its
// prefix.
var timeWords = strings.NewReplacer("milliseconds", "ms", "millisecond", "ms", "seconds", "s", "second", "s", "minutes", "m", "minute", "m", "min", "m",
	"hours", "h", "hour", "h", "days", "d", "day", "d", "weeks", "w", "week", "w", "\u00a0", " ")

// ParseMilliseconds parses a time such as 7d, 1h30m, 2.1 s, 15 minutes or a plain number, and
// returns milliseconds.
func ParseMilliseconds(text string) (int64, error) {
	bad := fmt.Errorf("%q is not a duration (write 250ms, 90s, 1h30m, 7d)", text)
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n >= 0 {
		return n, nil
	}
	total := 0.0
	for rest := timeWords.Replace(thousands.ReplaceAllString(text, "$1$2$3")); rest != ""; {
		term := timeTerm.FindStringSubmatch(rest)
		if term == nil {
			return 0, bad
		}
		n, _ := strconv.ParseFloat(term[1], 64) // infinite if it is too large
		total, rest = total+n*timeUnits[term[2]], rest[len(term[0]):]
	}
	if text == "" || total >= 1<<63 {
		return 0, bad
	}
	return int64(math.Round(total)), nil
}
