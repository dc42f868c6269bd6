package pages

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

const (
	// minRun is how many partitions in a row must have one offset to be written as a range.
	minRun = 16
	// maxPositionPartitions bounds the memory of a position that a client sends.
	maxPositionPartitions = 100_000
)

// A Place is where an earlier search or tail broke off. The zero value is none.
type Place struct {
	Position Position
	TopicID  string // see [Batch]; empty if it is not known
}

// isInAnother reports whether the place is in an earlier topic of the same name.
func (p Place) isInAnother(topic kadm.TopicDetail) bool {
	return p.Position != nil && p.TopicID != "" && p.TopicID != topic.ID.String()
}

// A Position has an offset for each partition. It is -1 if the partition could not be read yet.
type Position map[int32]int64

// String returns a position as 0:12,1:7,2-99:0.
func (p Position) String() string {
	var parts []string
	for ids := slices.Sorted(maps.Keys(p)); len(ids) > 0; {
		first, n := ids[0], 1
		for n < len(ids) && ids[n] == ids[n-1]+1 && p[ids[n]] == p[first] {
			n++
		}
		if n < minRun {
			n, parts = 1, append(parts, fmt.Sprintf("%d:%d", first, p[first]))
		} else {
			parts = append(parts, fmt.Sprintf("%d-%d:%d", first, ids[n-1], p[first]))
		}
		ids = ids[n:]
	}
	return strings.Join(parts, ",")
}

// ParsePosition reads what String returns. For an empty text it returns nil.
func ParsePosition(s string) (Position, error) {
	if s == "" {
		return nil, nil
	}
	p, count := Position{}, int64(0)
	for part := range strings.SplitSeq(s, ",") {
		partitions, offset, _ := strings.Cut(part, ":")
		from, to, isRange := strings.Cut(partitions, "-")
		if !isRange {
			to = from
		}
		first, badFirst := strconv.ParseInt(from, 10, 32)
		last, badLast := strconv.ParseInt(to, 10, 32)
		at, badOffset := strconv.ParseInt(offset, 10, 64)
		if errors.Join(badFirst, badLast, badOffset) != nil || last < first {
			return nil, fmt.Errorf("position %.50q is not like 0:12,1:7,2-99:0", part)
		}
		if count += last - first + 1; count > maxPositionPartitions {
			return nil, fmt.Errorf("the position has more than %d partitions", maxPositionPartitions)
		}
		for id := first; id <= last; id++ {
			p[int32(id)] = at
		}
	}
	return p, nil
}
