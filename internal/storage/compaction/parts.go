package compaction

import (
	"errors"
	"math"

	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// A Part is a segment of a log that a round goes over.
type Part struct {
	Base, Next int64 // offsets [Base, Next)
	Size       int64 // bytes
	// Each calls f with each batch, which is valid during the call only. It returns the first
	// error, also f's.
	Each func(f func(h *record.Header, batch []byte) error) error
}

// Fit returns how many of the parts, from the first on, fit into one segment of most bytes.
func Fit(parts []Part, most int64) int {
	size := parts[0].Size
	for i, p := range parts[1:] {
		if size += p.Size; size > most || p.Next-parts[0].Base > math.MaxInt32 {
			return i + 1
		}
	}
	return len(parts)
}

// LearnParts notes the keys of successive parts from an offset on, until there is no room for more.
// Records of the aborted transactions do not count.
func (k *Keys) LearnParts(parts []Part, from int64, aborted []segment.AbortedTxn) error {
	transactions := NewTransactions(aborted)
	k.Advance(from)
	for _, p := range parts {
		if p.Next <= from {
			continue
		}
		err := p.Each(func(h *record.Header, batch []byte) error {
			if h.Attributes.Control() {
				_, _, err := transactions.Ended(h, batch)
				return err
			}
			if transactions.Aborted(h) || h.LastOffset() < from {
				return nil
			}
			err := k.Learn(batch, from)
			if err == nil {
				k.Advance(h.NextOffset())
			}
			return err
		})
		if errors.Is(err, ErrFull) {
			return nil
		}
		if err != nil {
			return err
		}
		k.Advance(p.Next)
	}
	return nil
}

// chunk is how many bytes Rewrite hands on at once.
const chunk = 1 << 20

// Rewrite calls write with what is left of successive parts, whole batches at a time. They are
// valid during the call only.
func (f *Filter) Rewrite(parts []Part, write func(b []byte, headers []record.Header) error) error {
	var left []byte
	var headers []record.Header
	for _, p := range parts {
		err := p.Each(func(_ *record.Header, whole []byte) (err error) {
			at := len(left)
			if left, err = f.Append(left, whole); err != nil || len(left) == at {
				return err
			}
			h, err := record.ParseHeader(left[at:])
			if err != nil {
				return err
			}
			if headers = append(headers, h); len(left) < chunk {
				return nil
			}
			err = write(left, headers)
			left, headers = left[:0], headers[:0]
			return err
		})
		if err != nil {
			return err
		}
	}
	if len(left) == 0 {
		return nil
	}
	return write(left, headers)
}
