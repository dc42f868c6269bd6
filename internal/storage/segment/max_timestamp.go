package segment

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"ottla/internal/record"
)

// A TimedOffset is a record that a search by timestamp has found.
type TimedOffset struct {
	Offset      int64
	Timestamp   int64 // ms since 1970
	LeaderEpoch int32 // in which the record was written
}

// NoTimedOffset is the result of a search that has found nothing.
var NoTimedOffset = TimedOffset{Offset: -1, Timestamp: record.NoTimestamp, LeaderEpoch: -1}

// rank orders records as the search for the highest timestamp prefers them (KIP-734): the higher
// timestamp first, and of equal ones the lower offset. A record without a timestamp ranks behind
// NoTimedOffset.
func rank(a, b TimedOffset) int {
	return cmp.Or(cmp.Compare(b.Timestamp, a.Timestamp), cmp.Compare(a.Offset, b.Offset))
}

// A TimeRange is a part of a log that can be searched for its highest timestamp.
type TimeRange struct {
	// No record of the part has an offset below Base, or a timestamp above Ceiling (ms). The
	// ceiling comes from an index, so it may be that of a record that is deleted or not yet
	// committed.
	Base, Ceiling int64
	// Search returns the first record with the highest timestamp in the part, or NoTimedOffset.
	Search func() (TimedOffset, error)
}

// MaxTimestampOf returns the first record with the highest timestamp among best and the ranges. It
// searches only ranges that may hold a better record than those found so far, usually one. It
// reorders ranges.
func MaxTimestampOf(best TimedOffset, ranges []TimeRange) (TimedOffset, error) {
	bound := func(r TimeRange) TimedOffset { return TimedOffset{Offset: r.Base, Timestamp: r.Ceiling} }
	slices.SortFunc(ranges, func(a, b TimeRange) int { return rank(bound(a), bound(b)) })
	for _, r := range ranges {
		if rank(bound(r), best) >= 0 {
			break
		}
		found, err := r.Search()
		if err != nil {
			return NoTimedOffset, err
		}
		if rank(found, best) < 0 {
			best = found
		}
	}
	return best, nil
}

// MaxTimestamp returns the first record with the highest timestamp among offsets [from, to), or
// NoTimedOffset if none has a timestamp. The time index answers unless the record that it names is
// outside the range or was compacted away. Then the batch headers of the range are read.
func (s *Segment) MaxTimestamp(from, to int64) (TimedOffset, error) {
	// The index knows the highest timestamp below offset indexed.
	ceiling, err := s.LargestTimestamp()
	if err != nil {
		return NoTimedOffset, err
	}
	indexed := to
	if a := s.writer; a != nil { // its newest records are often above the high watermark
		m := a.floor(byOffset, to-1-s.Base)
		if ceiling, indexed = m.timestamp, s.Base+int64(m.offset)+1; m.pos == 0 {
			indexed = from
		}
	}
	best := NoTimedOffset
	if from < indexed && ceiling >= 0 {
		r, epoch, found, err := s.FindTimestamp(ceiling, from)
		if err != nil {
			return NoTimedOffset, err
		}
		if found && r.Offset < indexed {
			best, from = TimedOffset{r.Offset, r.Timestamp, epoch}, indexed
		}
	}
	if from >= to {
		return best, nil
	}
	p, err := s.Pin()
	if err != nil {
		return NoTimedOffset, err
	}
	defer p.Release()
	return p.walkMaxTimestamp(best, from, to)
}

// walkMaxTimestamp returns the better of best and the records in [from, to). It decodes at most
// three batches: those that the bounds lie in, and the one whose header has the highest timestamp.
func (p *Pin) walkMaxTimestamp(best TimedOffset, from, to int64) (TimedOffset, error) {
	size := p.s.Size()
	_, pos, err := p.Find(from, size)
	if err == io.EOF {
		return best, nil
	}
	if err != nil {
		return NoTimedOffset, err
	}
	p.RestoreHeaders(pos, size)
	w := p.Walk(pos, size)
	defer w.Close()
	inner, innerPos := record.Header{MaxTimestamp: best.Timestamp}, int64(-1) // the best batch within the bounds
	for {
		h, pos, err := w.Next()
		switch {
		case err == io.EOF || err == nil && h.BaseOffset >= to:
			if innerPos < 0 {
				return best, nil
			}
			return p.maxTimestampIn(best, &inner, innerPos, from, to)
		case err != nil:
		case h.Count == 0 || h.MaxTimestamp <= inner.MaxTimestamp: // compaction keeps the header of an emptied batch
		case h.BaseOffset >= from && h.NextOffset() <= to:
			inner, innerPos = h, pos
		default:
			best, err = p.maxTimestampIn(best, &h, pos, from, to)
		}
		if err != nil {
			return NoTimedOffset, err
		}
	}
}

// maxTimestampIn returns the better of best and the records in [from, to) of the batch at pos.
func (p *Pin) maxTimestampIn(best TimedOffset, h *record.Header, pos, from, to int64) (TimedOffset, error) {
	b, err := p.readBatch(h, pos)
	if err != nil {
		return NoTimedOffset, err
	}
	err = record.Scan(b, nil, func(r record.Summary) error {
		if found := (TimedOffset{r.Offset, r.Timestamp, h.LeaderEpoch}); r.Offset >= from && r.Offset < to && rank(found, best) < 0 {
			best = found
		}
		return nil
	})
	return best, err
}

// readBatch returns the batch at pos, whose header is h. It is a *CorruptError if the CRC does not
// match.
func (p *Pin) readBatch(h *record.Header, pos int64) ([]byte, error) {
	b := make([]byte, h.Size())
	if _, err := p.log.ReadAt(b, pos); err != nil {
		return nil, fmt.Errorf("read %s at %d: %w", p.log.Name(), pos, err)
	}
	if err := record.CheckCRC(b); err != nil {
		return nil, &CorruptError{Path: p.log.Name(), Pos: pos, Reason: err.Error()}
	}
	return b, nil
}
