// Package compaction holds the rules by which a log is compacted: of all records with the same key
// only the last one stays. It reads and writes no files. Package storage does, in compact.go.
//
// A round goes over the log twice. First [Keys] learns the last offset of each key in the part that
// was not compacted yet. Then a [Filter] decides about every batch from the start of the log on.
//
// What always holds: offsets never change. The last record of a key stays, unless it is a tombstone
// that everybody had delete.retention.ms to read. Records behind what Keys knows stay. So does what
// tells a producer's last sequence numbers, and the marker of a transaction that has records left.
// On the same input the same records stay as with Apache Kafka's LogCleaner, which is the source of
// these rules.
package compaction

import (
	"time"

	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// A Filter decides what is left of each batch of a log. They are given to it in order.
type Filter struct {
	Keys            *Keys
	Transactions    *Transactions
	Now             time.Time
	DeleteRetention time.Duration // delete.retention.ms
	// Last reports whether a batch is one that a producer may still retry. Its header stays, with
	// the sequence numbers that a retry is recognised by, or the epoch that the producer goes on
	// from.
	Last func(h *record.Header) bool
	// Settled is the first offset whose record may delete others that the round does not see: those
	// that only remote storage or a lagging follower has. From there on tombstones and markers
	// stay, and the time after which they go does not begin. math.MaxInt64: the round sees all.
	Settled int64
	// KeepEpochs says that the header of a leader epoch's first batch stays. A replica that copies
	// the log knows by it where the epoch began, and so where a follower's log diverges. Remote
	// storage has the epochs in its metadata.
	KeepEpochs bool
	// OldEpochsEnd is the start of a leader epoch, or 0. KeepEpochs holds only from there on. A
	// follower whose log ends at or before it cannot be compared once an earlier header is gone.
	OldEpochsEnd int64
	// KeepAborted says that the headers of aborted batches stay. A replica that copies the log
	// knows by them where the transaction began, whose records remote storage may still have.
	KeepAborted bool
	// LogEnd is the log end offset, or 0. A batch that ends there keeps its header, its tombstones
	// and its marker. Followers could not reach the end of a log that ends in a gap, nor many
	// consumers that of one whose last batch is empty.
	LogEnd int64
	// Aborted is told of each aborted transaction whose marker stays.
	Aborted func(segment.AbortedTxn)
	// Purged is set by the Filter: the offset after the last tombstone or marker that it has
	// removed because its time was over, or after OldEpochsEnd if it has removed an epoch's start.
	Purged int64

	epoch int32  // of the last batch
	kept  []bool // the records of the running batch
}

// Append appends to dst what is left of a batch, which must be whole and sound.
func (f *Filter) Append(dst, batch []byte) ([]byte, error) {
	h, err := record.ParseHeader(batch)
	if err != nil {
		return dst, err
	}
	unneeded, all, err := f.judge(&h, batch) // all: no record stays
	if err != nil {
		return dst, err
	}
	first := h.LeaderEpoch != f.epoch
	f.epoch = h.LeaderEpoch
	left, tombstones, err := f.choose(&h, batch, all)
	if err != nil {
		return dst, err
	}
	beginsEpoch := first && f.KeepEpochs
	keepsHeader := beginsEpoch && h.BaseOffset >= f.OldEpochsEnd || all && f.KeepAborted && !h.Attributes.Control() || h.NextOffset() == f.LogEnd
	if left == 0 && !keepsHeader && (!h.HasProducer() || !f.Last(&h)) {
		if beginsEpoch {
			f.Purged = max(f.Purged, f.OldEpochsEnd+1)
		}
		return dst, nil
	}
	horizon := record.NoTimestamp
	if (tombstones || unneeded) && !h.Attributes.DeleteHorizon() && h.LastOffset() < f.Settled {
		horizon = f.Now.Add(f.DeleteRetention).UnixMilli()
	}
	if left == len(f.kept) && horizon == record.NoTimestamp {
		return append(dst, batch[:h.Size()]...), nil
	}
	return record.AppendRemainder(dst, batch, f.kept, horizon)
}

// choose fills f.kept for a batch. It returns how many records stay, and whether a tombstone does.
// With none set, no record stays.
func (f *Filter) choose(h *record.Header, batch []byte, none bool) (left int, tombstones bool, err error) {
	if f.kept = f.kept[:0]; f.Keys.replacedAll(h) {
		f.kept = append(f.kept, make([]bool, h.Count)...)
		return 0, false, nil
	}
	err = f.Keys.scan(batch, func(r record.Summary, key keyHash) error {
		stays := !none && (h.Attributes.Control() || f.stays(h, &r, key))
		if stays {
			left++
			tombstones = tombstones || r.Tombstone
		}
		f.kept = append(f.kept, stays)
		return nil
	})
	return left, tombstones, err
}

// judge looks at the transaction that a batch belongs to. unneeded says that the batch is a marker
// without any records left, and all that none of its records stays. Such a marker stays for as long
// as a tombstone does: a consumer may have read records that are gone by now, and waits for it.
func (f *Filter) judge(h *record.Header, batch []byte) (unneeded, all bool, err error) {
	if !h.Attributes.Control() {
		return false, f.Transactions.Aborted(h), nil
	}
	needed, aborted, err := f.Transactions.Ended(h, batch)
	needed = needed || h.LastOffset() >= f.Settled
	if needed && aborted != nil {
		f.Aborted(*aborted)
	}
	if all = !needed && f.past(h); all && h.Count > 0 {
		f.Purged = max(f.Purged, h.NextOffset())
	}
	return !needed, all, err
}

// stays reports whether a data record stays.
func (f *Filter) stays(h *record.Header, r *record.Summary, key keyHash) bool {
	switch {
	case r.Offset >= f.Keys.Next():
		return true
	case !r.HasKey: // it was written before the topic was compacted
		return false
	case f.Keys.replaced(key, r.Offset):
		return false
	case r.Tombstone && f.past(h):
		f.Purged = max(f.Purged, r.Offset+1)
		return false
	}
	return true
}

// past reports whether the delete horizon of a batch is over.
func (f *Filter) past(h *record.Header) bool {
	return h.NextOffset() != f.LogEnd && h.LastOffset() < f.Settled && h.Attributes.DeleteHorizon() && f.Now.UnixMilli() >= h.BaseTimestamp
}
