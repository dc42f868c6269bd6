package history

import (
	"maps"
	"slices"
	"time"
)

// A Stream checks a partition while clients use it. It keeps only the records that the partition
// still has, so retention bounds its memory. The first reader of an offset defines its record;
// every other reader, and the producer's acknowledgement, must agree.
type Stream struct {
	start   int64            // the offset of log[0]
	log     []entry          // as far as it was read
	unread  map[int64]Send   // acknowledged records beyond log, by offset
	latest  map[int32]latest // by producer
	next    map[string]int64 // by reader
	highest map[int32]int64  // the highest end of each leader epoch
}

type entry struct {
	value   Value
	created time.Duration // 0 unless it was acknowledged
}

// latest is the record of a producer with the highest number so far.
type latest struct {
	number int32
	offset int64
}

// NewStream returns the Stream of an empty partition.
func NewStream() *Stream {
	return &Stream{unread: map[int64]Send{}, latest: map[int32]latest{}, next: map[string]int64{}, highest: map[int32]int64{}}
}

func (s *Stream) end() int64 { return s.start + int64(len(s.log)) }

// Add checks what clients have seen since the last call, and returns the promises that were broken.
// It ignores p.Log.
func (s *Stream) Add(p Partition) []Anomaly {
	var found anomalies
	for _, send := range p.Sent {
		s.acknowledge(&found, send)
	}
	for _, poll := range p.Polls {
		poll.checkPosition(&found, s.next)
		s.read(&found, poll)
	}
	p.checkEnds(&found, s.highest)
	return found
}

func (s *Stream) acknowledge(found *anomalies, send Send) {
	switch other, taken := s.unread[send.Offset]; {
	case send.Offset == Unknown:
	case send.Offset < s.start:
		found.add(Lost, "%v was acknowledged at %d after %v, and the log starts at %d", send.Value, send.Offset, send.Acknowledged, s.start)
	case taken:
		found.add(Lost, "%v and %v were both acknowledged at %d", other.Value, send.Value, send.Offset)
	case send.Offset >= s.end():
		s.unread[send.Offset] = send
	case s.log[send.Offset-s.start].value != send.Value:
		found.add(Lost, "%v was acknowledged at %d after %v, where the log has %v", send.Value, send.Offset, send.Acknowledged, s.log[send.Offset-s.start].value)
	default:
		s.log[send.Offset-s.start].created = send.Created
	}
}

func (s *Stream) read(found *anomalies, poll Poll) {
	if poll.Offset < s.start || poll.Offset > s.end() {
		found.add(Vanished, "%s got offset %d, outside of [%d, %d]", poll.Reader, poll.Offset, s.start, s.end())
		return
	}
	for i, v := range poll.Values {
		offset := poll.Offset + int64(i)
		if offset == s.end() {
			s.append(found, poll.Reader, v)
		} else if have := s.log[offset-s.start].value; have != v {
			found.add(Vanished, "%s got %v at %d, where the first reader got %v", poll.Reader, v, offset, have)
		}
	}
}

// append adds a record that was read for the first time.
func (s *Stream) append(found *anomalies, reader string, v Value) {
	offset, want := s.end(), int32(0)
	if l, began := s.latest[v.Producer]; began {
		want = l.number + 1
	}
	if v.Number > want {
		found.add(Lost, "%s got %v at %d, and number %d is missing", reader, v, offset, want)
	}
	if v.Number >= want {
		s.latest[v.Producer] = latest{v.Number, offset}
	} else if first := s.Find(v); first != Unknown {
		found.add(Doubled, "%s got %v at %d, and it is at %d", reader, v, offset, first)
	} else {
		found.add(Reordered, "%s got %v at %d, behind number %d", reader, v, offset, want-1)
	}
	s.log = append(s.log, entry{value: v})
	if send, acknowledged := s.unread[offset]; acknowledged {
		delete(s.unread, offset)
		s.acknowledge(found, send)
	}
}

// Find returns the offset of a record that was read and not deleted, or Unknown.
func (s *Stream) Find(v Value) int64 {
	i := slices.IndexFunc(s.log, func(e entry) bool { return e.value == v })
	if i < 0 {
		return Unknown
	}
	return s.start + int64(i)
}

// Acknowledged returns the offset after the last record that was acknowledged or read.
func (s *Stream) Acknowledged() int64 {
	end := s.end()
	for offset := range s.unread {
		end = max(end, offset+1)
	}
	return end
}

// Position returns the offset that a reader gets next.
func (s *Stream) Position(reader string) int64 { return s.next[reader] }

// Delete forgets all below the partition's log start offset. Those records must have been read, and
// retention may only have deleted them if they were created before the time expired.
func (s *Stream) Delete(start int64, expired time.Duration) []Anomaly {
	var found anomalies
	if start > s.end() {
		found.add(Lost, "the log starts at %d, and was read up to %d", start, s.end())
	}
	for ; s.start < start && len(s.log) > 0; s.start, s.log = s.start+1, s.log[1:] {
		if e := s.log[0]; e.created > expired {
			found.add(Lost, "%v at %d is deleted; it was created after %v, and only those before %v have expired", e.value, s.start, e.created, expired)
		}
	}
	maps.DeleteFunc(s.latest, func(_ int32, l latest) bool { return l.offset < s.start })
	maps.DeleteFunc(s.next, func(_ string, next int64) bool { return next < s.start })
	maps.DeleteFunc(s.highest, func(_ int32, end int64) bool { return end < s.start })
	return found
}
