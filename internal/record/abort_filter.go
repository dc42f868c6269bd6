package record

import (
	"cmp"
	"slices"
)

// An AbortedTxn has a producer's batches from FirstOffset up to its next abort marker.
type AbortedTxn struct{ ProducerID, FirstOffset int64 }

// An AbortFilter finds the committed batches of one fetch, as a consumer with read_committed does.
type AbortFilter struct {
	pending []AbortedTxn   // by first offset
	open    map[int64]bool // by producer id
}

// NewAbortFilter returns the filter for the aborted transactions of a fetch.
func NewAbortFilter[T ~struct{ ProducerID, FirstOffset int64 }](txns []T) AbortFilter {
	aborted := make([]AbortedTxn, len(txns))
	for i, t := range txns {
		aborted[i] = AbortedTxn(t)
	}
	slices.SortFunc(aborted, func(a, b AbortedTxn) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	return AbortFilter{pending: aborted, open: map[int64]bool{}}
}

// Committed checks the next batch's CRC, and reports whether it has committed records.
func (a *AbortFilter) Committed(h *Header, batch []byte) (bool, error) {
	if err := CheckCRC(batch); err != nil {
		return false, err
	}
	for len(a.pending) > 0 && a.pending[0].FirstOffset <= h.LastOffset() {
		a.open[a.pending[0].ProducerID], a.pending = true, a.pending[1:]
	}
	if h.Count == 0 { // Compaction has emptied it.
		return false, nil
	}
	if !h.Attributes.Control() {
		return !h.Attributes.Transactional() || !a.open[h.ProducerID], nil
	}
	marker, ok, err := ParseEndTxnMarker(batch)
	if ok && !marker.Commit {
		delete(a.open, h.ProducerID)
	}
	return false, err
}
