package state

import (
	"math"
	"slices"
)

// A record is one that a client has produced. It takes one byte. Disks and objects share it, so two
// records are the same if their pointers are.
type record struct {
	offset    int64
	epoch     int32
	time      int64 // ms
	key       byte  // 'a' to 'z'
	tombstone bool
	fate      // for the oracle only
}

// between returns the records in the offsets [from, to).
func between(records []*record, from, to int64) []*record {
	for len(records) > 0 && records[0].offset < from {
		records = records[1:]
	}
	n := 0
	for n < len(records) && records[n].offset < to {
		n++
	}
	return records[:n:n]
}

// maxTimestamp returns the time of the last record, or -1.
func maxTimestamp(records []*record) int64 {
	if len(records) == 0 {
		return -1
	}
	return records[len(records)-1].time
}

// lastByKey has the last record of each key.
type lastByKey [26]*record

func lastOf(records []*record) (last lastByKey) {
	for _, r := range records {
		last[r.key-'a'] = r
	}
	return last
}

// compacted returns the records that none of by replaces, without the tombstones below settled.
// purged is the offset after the last tombstone that it has removed for that reason.
func compacted(records, by []*record, settled int64) (kept []*record, purged int64) {
	last := lastOf(by)
	for _, r := range records {
		switch later := last[r.key-'a']; {
		case later != nil && later.offset > r.offset:
			r.compacted = true
		case r.tombstone && r.offset < settled:
			r.compacted, purged = true, r.offset+1
		default:
			kept = append(kept, r)
		}
	}
	return kept, purged
}

// epochs stands in for a leaderepoch.Cache.
type epochs []EpochStart

func (l epochs) FirstAbove(epoch int32) int64 {
	for _, e := range l {
		if e.Epoch > epoch {
			return e.Offset
		}
	}
	return math.MaxInt64
}

func (l epochs) Skips(epoch int32) bool {
	return len(l) > 0 && l[0].Epoch < epoch && !slices.ContainsFunc(l, func(e EpochStart) bool { return e.Epoch == epoch })
}

func (l epochs) latest() int32 {
	if len(l) == 0 {
		return NoEpoch
	}
	return l[len(l)-1].Epoch
}

func (l epochs) below(offset int64) epochs {
	for len(l) > 0 && l[len(l)-1].Offset >= offset {
		l = l[:len(l)-1]
	}
	return slices.Clip(l)
}

func (l epochs) from(offset int64) epochs {
	for len(l) > 1 && l[1].Offset <= offset {
		l = l[1:]
	}
	if len(l) > 0 && l[0].Offset < offset {
		l = slices.Clone(l)
		l[0].Offset = offset
	}
	return l
}

func (l epochs) with(epoch int32, offset int64) epochs {
	if l.latest() == epoch {
		return l
	}
	return append(l.below(offset), EpochStart{epoch, offset})
}

// earlyEpochs end with a segment. The log may have had any later epoch.
type earlyEpochs struct{ epochs }

func (l earlyEpochs) Skips(epoch int32) bool { return epoch < l.latest() && l.epochs.Skips(epoch) }

// A diskLog is the model's storage.Log.
type diskLog struct {
	epochs
	// history has all records that precede the log end, by offset, wherever they are now. It takes
	// the place of the protocol by which a follower finds where it diverges.
	history []*record
	records []*record // on the disk
	bases   []int64   // of the segments; the last one is active

	first, verified, hw int64
	compactedTo, purged int64

	marked     bool  // as tiered
	copiedTo   int64 // see storage.RemoteLimits
	mayCompact bool
}

func newLog() *diskLog { return &diskLog{bases: []int64{0}} }

func (l *diskLog) end() int64        { return int64(len(l.history)) }
func (l *diskLog) localStart() int64 { return max(l.first, l.bases[0]) }
func (l *diskLog) activeBase() int64 { return l.bases[len(l.bases)-1] }

func (l *diskLog) roll() {
	if l.activeBase() < l.end() {
		l.bases = append(l.bases, l.end())
	}
}

// segments returns all segments except an empty active one.
func (l *diskLog) segments() []LocalSegment {
	all, rest := make([]LocalSegment, 0, len(l.bases)), l.records
	for i, base := range l.bases {
		next := l.end()
		if i+1 < len(l.bases) {
			next = l.bases[i+1]
		}
		if in := between(rest, base, next); next > base {
			all, rest = append(all, LocalSegment{next, int64(len(in)), l.history[next-1].time}), rest[len(in):]
		}
	}
	return all
}

// sealed returns the segment that has an offset, if it is sealed and committed.
func (l *diskLog) sealed(offset int64) (Range, bool) {
	for i, next := range l.bases[1:] {
		if next > offset {
			return Range{l.bases[i], next}, next <= l.hw
		}
	}
	return Range{}, false
}

// expiredTo returns the end of the last segment below upTo that a retention does not keep, or 0.
func (l *diskLog) expiredTo(limit Retention, upTo, now int64) (to int64) {
	left := int64(len(l.records))
	for _, s := range l.segments() {
		if left -= s.Size; s.Next > upTo || !exceeds(limit, now-s.Timestamp, left) {
			break
		}
		to = s.Next
	}
	return to
}

// deleteBelow deletes the segments that end at or below an offset.
func (l *diskLog) deleteBelow(offset int64) {
	if offset >= l.end() {
		l.roll()
	}
	for len(l.bases) > 1 && l.bases[1] <= offset {
		l.bases = l.bases[1:]
	}
	l.records = between(l.records, l.bases[0], l.end())
}

func (l *diskLog) raiseStart(offset int64) {
	if l.verified = max(l.verified, offset); offset > l.first {
		l.first, l.epochs = offset, l.from(offset)
		l.deleteBelow(offset)
	}
}

// truncate removes the records from an offset on.
func (l *diskLog) truncate(to int64) {
	if l.epochs = l.below(to); to == l.end() {
		return
	}
	l.history, l.records = l.history[:to], between(l.records, 0, to)
	l.bases = append(slices.DeleteFunc(l.bases, func(base int64) bool { return base >= to }), to)
	for _, offset := range []*int64{&l.first, &l.verified, &l.hw, &l.compactedTo, &l.purged, &l.copiedTo} {
		*offset = min(*offset, to)
	}
}

// startAfter empties the log, which then continues a history.
func (l *diskLog) startAfter(history []*record, known epochs, first int64) {
	end := int64(len(history))
	*l = diskLog{epochs: known, history: history, bases: []int64{end}, first: first, verified: first, hw: end, marked: l.marked || known != nil}
}

// sharedLength returns the first offset at which two histories differ.
func sharedLength(a, b []*record) int64 {
	n := min(len(a), len(b))
	for n > 0 && a[n-1] != b[n-1] {
		n--
	}
	return int64(n)
}
