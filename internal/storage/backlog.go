package storage

import (
	"io"

	"ottla/internal/record"
)

// A Backlog is the records that a consumer can get in a range of offsets. Transaction markers,
// aborted records and the gaps of compaction have offsets too, and do not count.
type Backlog struct {
	First     int64 // offset of the first of them; the end of the range if there is none
	Timestamp int64 // the largest of that record's batch, in ms; -1 if unknown
	Records   int64
	Estimated bool // Records is not exact
}

// These limits bound the headers that [Log.Backlog] reads, however far behind a consumer is.
const (
	// After skipBatches batches without a readable record, the rest of an aborted transaction is
	// passed over unread, at the risk of missing other producers' records within it.
	skipBatches = 1024
	maxBatches  = 4 * skipBatches
	// The sample begins with the first readable batch. It ends after sampleBatches batches, or
	// after sampleBytes if it has leastSample batches.
	sampleBatches, leastSample = 512, 8
	sampleBytes                = 1 << 20
)

// IsDenseFrom reports whether each offset from this one on is that of a readable record, provided
// that all of them were appended since the log was opened. It does no I/O. Remote segments
// are compacted without a mark in this log, so it vouches only for local ones.
func (l *Log) IsDenseFrom(offset int64) bool {
	return offset >= max(l.producers.txnEnd.Load(), l.Compaction().Marks().Compacted, l.LocalStart())
}

// Backlog counts the readable records in offsets [from, to), by the headers of their batches. Of a
// long range it reads a sample, and takes the rest to be alike. Errors are as of Read.
func (l *Log) Backlog(from, to int64) (Backlog, error) {
	c := backlogCount{Backlog: Backlog{First: to, Timestamp: -1}, next: from, to: to}
	for !c.isDone() {
		s, err := l.Read(c.next, 0, l.End(), true)
		if err == nil {
			err = c.walk(&s)
		}
		if err != nil {
			return Backlog{}, err
		}
	}
	switch rest := to - c.next; {
	case rest <= 0:
	case c.Records == 0:
		c.First, c.Records, c.Estimated = c.next, rest, true
	default:
		c.Records += int64(float64(rest) * float64(c.Records) / float64(c.next-c.First))
		c.Estimated = true
	}
	return c.Backlog, nil
}

// A backlogCount is one call of [Log.Backlog]. It has counted the offsets below next.
type backlogCount struct {
	Backlog
	next, to       int64
	skipped        int // batches before the sample
	batches, bytes int // of the sample
}

func (c *backlogCount) isDone() bool {
	return c.next >= c.to || c.skipped >= maxBatches || c.batches >= sampleBatches || c.batches >= leastSample && c.bytes >= sampleBytes
}

// walk counts the batches from the first of s on, as long as they follow each other in its segment.
// It releases s.
func (c *backlogCount) walk(s *Slice) error {
	defer s.Release()
	if s.size == 0 {
		c.next = c.to
		return nil
	}
	w := s.pin.Walk(s.pos, s.pin.Segment().Size())
	defer w.Close()
	for began := c.next; !c.isDone(); {
		h, _, err := w.Next()
		switch {
		case err == io.EOF && c.next > began:
			return nil
		case err != nil:
			return err
		case h.BaseOffset >= c.to:
			c.next = c.to
			return nil
		case h.NextOffset() <= c.next: // a corrupt header must not keep the count from ending
			return io.ErrNoProgress
		}
		marker, aborted := abortMarkerOf(s, &h)
		if aborted && c.Records == 0 && c.skipped >= skipBatches {
			c.next, c.skipped, c.Estimated = marker+1, c.skipped+1, true
			return nil
		}
		c.add(&h, !aborted && !h.Attributes.Control())
	}
	return nil
}

func (c *backlogCount) add(h *record.Header, readable bool) {
	from, to := max(c.next, h.BaseOffset), min(c.to, h.NextOffset())
	if readable && h.Count > 0 {
		if c.Records == 0 {
			c.First, c.Timestamp = from, h.MaxTimestamp
		}
		c.Records += min(int64(h.Count), to-from)
		// The header does not say which of a batch's records compaction has removed.
		c.Estimated = c.Estimated || from > h.BaseOffset && h.Count <= h.LastOffsetDelta
	}
	if c.next = to; c.Records == 0 {
		c.skipped++
	} else {
		c.batches, c.bytes = c.batches+1, c.bytes+h.Size()
	}
}

// abortMarkerOf returns the offset of the marker that has aborted a batch of s, if one has.
func abortMarkerOf(s *Slice, h *record.Header) (offset int64, aborted bool) {
	if !h.Attributes.Transactional() || h.Attributes.Control() {
		return 0, false
	}
	for _, t := range s.Aborted(h.BaseOffset, h.NextOffset()) {
		if t.ProducerID == h.ProducerID {
			return t.LastOffset, true
		}
	}
	return 0, false
}
