package pages

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// How sentences say lists, numbers, times and sizes.

// brokers names brokers by id.
func brokers(ids []int32) string {
	slices.Sort(ids)
	names := make([]string, 0, len(ids))
	for _, id := range ids {
		names = append(names, fmt.Sprint("broker ", id))
	}
	return list(names)
}

// namesInAList is how many names a sentence has. The others are counted.
const namesInAList = 3

func list(names []string) string {
	if more := len(names) - namesInAList; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:namesInAList], ", "), more)
	}
	return series(names)
}

// series returns all names as a sentence has them.
func series(names []string) string {
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}

// verb returns a verb as it stands behind a number.
func verb(n int, plural string) string {
	if n == 1 {
		return plural + "s"
	}
	return plural
}

func are(n int) string {
	if n == 1 {
		return "is"
	}
	return "are"
}

func plural(n int, word string) string {
	if n == 1 {
		return "1 " + word
	}
	return fmt.Sprintf("%d %ss", n, word)
}

// duration says how long something is, in one unit.
func duration(seconds float64) string {
	switch d := time.Duration(seconds * float64(time.Second)); {
	case d < 10*time.Second:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", int(d.Hours()))
	default:
		return fmt.Sprintf("%d days", int(d.Hours()/24))
	}
}

func milliseconds(n float64) string {
	if n >= 1000 {
		return duration(n / 1000)
	}
	return fmt.Sprintf("%.3g ms", n)
}

// many says a large number in a sentence.
func many(n float64) string {
	switch {
	case n >= 1e6:
		return fmt.Sprintf("%.1f million", n/1e6)
	case n >= 10_000:
		return fmt.Sprintf("%.0f thousand", n/1000)
	}
	return fmt.Sprintf("%.0f", n)
}

// inWords returns a value as people say it, if it is a time or a size that is a whole number of a
// larger unit.
func inWords(key, value string) string {
	n, err := strconv.ParseInt(value, 10, 64)
	if err != nil || n <= 0 {
		return value
	}
	for _, unit := range []struct {
		key, name string
		size      int64
	}{
		{".ms", "day", 86_400_000}, {".ms", "hour", 3_600_000}, {".ms", "minute", 60_000}, {".ms", "second", 1000},
		{"bytes", "GiB", 1 << 30}, {"bytes", "MiB", 1 << 20}, {"bytes", "KiB", 1 << 10},
	} {
		switch whole := n % unit.size; {
		case whole != 0 || !strings.HasSuffix(key, unit.key):
		case unit.key == "bytes":
			return fmt.Sprint(n/unit.size, " ", unit.name)
		default:
			return plural(int(n/unit.size), unit.name)
		}
	}
	return value
}
