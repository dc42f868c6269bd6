package pages

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/humanize"
)

// How sentences say lists and settings. Package humanize formats quantities.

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
	if len(names) > namesInAList {
		return humanize.Few(names, namesInAList)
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

// toDuration converts n units, as JSON has them, to a duration.
func toDuration(n float64, unit time.Duration) time.Duration { return time.Duration(n * float64(unit)) }

// inWords returns a setting's value with a unit, if it is a whole number of seconds or of KiB.
func inWords(key, value string) string {
	switch n, err := strconv.ParseInt(value, 10, 64); {
	case err != nil || n <= 0:
	case strings.HasSuffix(key, ".ms") && n%1000 == 0:
		return humanize.ExactMillisInWords(n)
	case strings.HasSuffix(key, "bytes") && n%1024 == 0:
		return humanize.ExactBytes(n)
	}
	return value
}
