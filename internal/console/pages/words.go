package pages

import (
	"fmt"
	"slices"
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
	return humanize.Series(names)
}

// toDuration converts n units, as JSON has them, to a duration.
func toDuration(n float64, unit time.Duration) time.Duration { return time.Duration(n * float64(unit)) }
