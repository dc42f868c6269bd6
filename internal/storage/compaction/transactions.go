package compaction

import (
	"cmp"
	"slices"

	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// Transactions tells which batches belong to aborted transactions, and which markers nobody needs
// any more, while the batches of a log go by in their order. Source: Kafka's
// CleanedTransactionMetadata.
type Transactions struct {
	aborted []segment.AbortedTxn // that have not begun yet, by their first offset
	open    map[int64]*abortedTxn
	// committed are the producers of which a batch has gone by since their last marker, and that is
	// not aborted.
	committed map[int64]bool
}

// An abortedTxn is one that has begun.
type abortedTxn struct {
	segment.AbortedTxn
	seen bool // a batch of it has gone by
}

// NewTransactions returns the Transactions of a log with these aborted ones.
func NewTransactions(aborted []segment.AbortedTxn) *Transactions {
	t := &Transactions{aborted: slices.Clone(aborted), open: map[int64]*abortedTxn{}, committed: map[int64]bool{}}
	slices.SortFunc(t.aborted, func(a, b segment.AbortedTxn) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	return t
}

func (t *Transactions) begin(upTo int64) {
	for len(t.aborted) > 0 && t.aborted[0].FirstOffset <= upTo {
		t.open[t.aborted[0].ProducerID] = &abortedTxn{AbortedTxn: t.aborted[0]}
		t.aborted = t.aborted[1:]
	}
}

// abortedAt returns the aborted transaction that a batch belongs to. Its producer may have another
// one open whose marker has not gone by, because compaction removed that, or nobody read its part.
func (t *Transactions) abortedAt(h *record.Header) *abortedTxn {
	t.begin(h.LastOffset())
	if a := t.open[h.ProducerID]; a != nil && h.BaseOffset <= a.LastOffset {
		return a
	}
	return nil
}

// Aborted reports whether the records of a batch were aborted. The batch is none of markers.
func (t *Transactions) Aborted(h *record.Header) bool {
	if !h.Attributes.Transactional() {
		return false
	}
	if a := t.abortedAt(h); a != nil {
		a.seen = true
		return true
	}
	t.committed[h.ProducerID] = true
	return false
}

// Ended takes in a control batch. needed is false if it ends a transaction of which no batch has
// gone by: compaction has removed them all. aborted is the transaction if it is known and aborted.
func (t *Transactions) Ended(h *record.Header, batch []byte) (needed bool, aborted *segment.AbortedTxn, err error) {
	m, ok, err := record.ParseEndTxnMarker(batch)
	if err != nil || !ok { // it is another kind, or was emptied
		return h.Count > 0, nil, err
	}
	a := t.abortedAt(h)
	if m.Commit {
		needed = t.committed[h.ProducerID]
		delete(t.committed, h.ProducerID)
		return needed, nil, nil
	}
	delete(t.open, h.ProducerID)
	if a == nil {
		return false, nil, nil
	}
	return a.seen, &a.AbortedTxn, nil
}
