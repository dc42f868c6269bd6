// Package arrival says by when the records of a log had arrived in the cluster. Retention counts
// from that time, which a record's timestamp does not tell: its producer chooses that. The package
// does no I/O and reads no clock.
//
// Every time here is an upper bound. So whatever is lost or left out makes records look younger,
// and deletes none early.
package arrival

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sort"
)

// A Mark says that all records below the offset End had arrived by Time, in ms since 1970. The zero
// Mark says nothing.
type Mark struct{ End, Time int64 }

// Marks are those of one log. Both End and Time rise from one to the next. They name offsets and no
// segments, so they outlast compaction and repair. No method changes its receiver.
type Marks []Mark

// Last returns the mark with the highest offset, or the zero Mark.
func (ms Marks) Last() Mark {
	if len(ms) == 0 {
		return Mark{}
	}
	return ms[len(ms)-1]
}

// search returns the index of the first mark that covers all records below end, or len(ms).
func (ms Marks) search(end int64) int {
	return sort.Search(len(ms), func(i int) bool { return ms[i].End >= end })
}

// Covering returns the earliest mark that covers all records below end, if there is one.
func (ms Marks) Covering(end int64) (m Mark, ok bool) {
	if i := ms.search(end); i < len(ms) {
		return ms[i], true
	}
	return Mark{}, false
}

// Implies reports whether the marks say all that m does.
func (ms Marks) Implies(m Mark) bool {
	known, ok := ms.Covering(m.End)
	return m.End <= 0 || ok && known.Time <= m.Time
}

// With returns the marks with m, and without those that m implies.
func (ms Marks) With(m Mark) Marks {
	if ms.Implies(m) {
		return ms
	}
	earlier := sort.Search(len(ms), func(i int) bool { return ms[i].Time >= m.Time })
	return slices.Concat(ms[:earlier], Marks{m}, ms[ms.search(m.End+1):])
}

// TruncateEnd returns what the marks say of the records below end.
func (ms Marks) TruncateEnd(end int64) Marks {
	i := ms.search(end)
	if i == len(ms) {
		return ms
	}
	return ms[:i].With(Mark{End: end, Time: ms[i].Time})
}

// Thin returns only the marks that date the first and the last record of each segment, and the last
// mark. bases are the base offsets of the segments.
func (ms Marks) Thin(bases []int64) (kept Marks) {
	keep := func(end int64) {
		if m, ok := ms.Covering(end); ok && m != kept.Last() {
			kept = append(kept, m)
		}
	}
	for i, base := range bases {
		if i > 0 {
			keep(base)
		}
		keep(base + 1)
	}
	if ms.Last().End > kept.Last().End {
		kept = append(kept, ms.Last())
	}
	return kept
}

// markSize is the bytes of an encoded mark: End and Time, big endian.
const markSize = 16

// Encode returns the marks as [Decode] reads them.
func (ms Marks) Encode() []byte {
	b := make([]byte, 0, len(ms)*markSize)
	for _, m := range ms {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(m.End)), uint64(m.Time))
	}
	return b
}

// Decode reads encoded marks. It fails unless they are whole, and rise.
func Decode(b []byte) (ms Marks, err error) {
	if len(b)%markSize != 0 {
		return nil, fmt.Errorf("%d bytes are not whole marks", len(b))
	}
	for c := range slices.Chunk(b, markSize) {
		m := Mark{End: int64(binary.BigEndian.Uint64(c)), Time: int64(binary.BigEndian.Uint64(c[8:]))}
		if last := ms.Last(); m.End <= last.End || len(ms) > 0 && m.Time <= last.Time {
			return nil, fmt.Errorf("the mark %+v does not follow %+v", m, last)
		}
		ms = append(ms, m)
	}
	return ms, nil
}
