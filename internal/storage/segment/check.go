package segment

import (
	"cmp"
	"context"
	"io"
	"slices"
	"sync"

	"ottla/internal/record"
	"ottla/internal/storage/iosched"
)

// What comes from the disk is verified before it is served. The bytes that a segment had when it
// was opened are unverified, and so are those of each read that misses the page cache. A reader
// checks the unverified bytes that it is going to send, and the scrub checks whole segments.
//
// Corrupt batches stay in the file; readers pass over them. The log's integrity remembers them;
// after a restart the first read finds their bytes again.

// A corruption is a range of a segment's file that holds no intact batch.
type corruption struct {
	from, to int64 // bytes
	Damage
}

// FirstUnverified returns the first byte in [from, to) that is unverified or not in the page cache,
// or to if there is none. Then the bytes may be sent without a check.
func (p *Pin) FirstUnverified(from, to int64) int64 {
	if a := p.s.writer; a != nil && a.isRecent(from, to) {
		return p.s.unverified.first(from, to)
	}
	cachedTo := to
	if !p.isCached(from, to) { // asked first: a load marks its bytes before they are cached
		cachedTo = from
		const step = 64 << 10
		for next := from/step*step + step; next < to && p.isCached(cachedTo, next); next += step {
			cachedTo = next
		}
	}
	return p.s.unverified.first(from, cachedTo)
}

// MarkUnverified has the next reader of bytes [from, to) check them, even if they are cached.
func (s *Segment) MarkUnverified(from, to int64) { s.unverified.add(from, to) }

// verifyWindow is how many bytes a verification reads at once: few enough for a processor's cache.
const verifyWindow = 128 << 10

var verifyWindows = sync.Pool{New: func() any { return new([verifyWindow]byte) }}

// Verify is [Segment.Check] for a reader of a class that is about to send bytes [from, to). It
// loads them into the page cache, and checks them from the first unverified one on. If another
// reader is doing that, it waits for that one, or until ctx ends. upTo is the byte that the check
// has reached, also after an error.
func (p *Pin) Verify(ctx context.Context, class iosched.Class, from, to, end int64) (found []Damage, upTo int64, err error) {
	for from = p.FirstUnverified(from, to); from < to; from = p.FirstUnverified(from, to) {
		c, begun := p.s.unverified.beginCheck(from, to)
		if begun {
			return p.verify(c, class, end)
		}
		select {
		case <-c.ended:
		case <-ctx.Done():
			return nil, from, ctx.Err()
		}
	}
	return nil, to, nil
}

func (p *Pin) verify(c *runningCheck, class iosched.Class, end int64) (found []Damage, upTo int64, err error) {
	p.load(class, c.from, c.to)
	pos, due := p.scanStart(c.from)
	memory := verifyWindows.Get().(*[verifyWindow]byte) // only now: a reader that waits for the disk holds none
	defer verifyWindows.Put(memory)
	p.s.unverified.beginReading(c)
	w := window{f: &scheduledFile{File: p.log.File, pin: p, class: class}, buf: memory[:], loaded: c.to}
	found, upTo, err = p.check(w, pos, due, c.byteRange, end)
	p.s.unverified.endCheck(c, upTo)
	return found, upTo, err
}

// Check verifies the batches that have some of bytes [from, to): their CRCs, and that their offsets
// and leader epochs continue. It returns the corruption that was not known. From then on readers
// are not led there. end is the first offset after the segment. f reads the .log file: the caller
// may do so slowly. If the segment is truncated meanwhile, nothing was learnt.
func (s *Segment) Check(p *Pin, f io.ReaderAt, from, to, end int64) (found []Damage, err error) {
	pos, due := p.scanStart(from)
	found, _, err = p.check(window{f: f, buf: make([]byte, min(scanChunk, max(s.Size(), record.HeaderSize)))}, pos, due, byteRange{from, to}, end)
	return found, err
}

// check begins at the batch that [Pin.scanStart] has returned.
func (p *Pin) check(w window, pos, due int64, in byteRange, end int64) (found []Damage, upTo int64, err error) {
	s, sc := p.s, p.scanner(w)
	if s.writer == nil { // no CRC covers a batch's base offset; an active segment may have grown
		sc.last = min(sc.last, end-1)
	}
	corrupt, upTo, err := s.findCorruption(sc, pos, due, byteRange{in.from, min(in.to, sc.end)}, end)
	if s.Size() < sc.end {
		return nil, in.from, nil
	}
	if len(corrupt) > 0 {
		found = s.addCorruption(corrupt)
	}
	return found, upTo, err
}

// findCorruption checks the batches that have bytes of a range. It begins with the batch at pos,
// which has offset due or more, and returns the byte that it has reached. The segment ends before
// offset end.
func (s *Segment) findCorruption(sc *scanner, pos, due int64, in byteRange, end int64) (found []corruption, upTo int64, err error) {
	for pos < in.to {
		if known := s.corruptionAt(pos); known != nil {
			pos, due = known.to, known.To
			continue
		}
		if h, ok := sc.skip(pos, due, in.from); ok {
			pos, due = pos+int64(h.Size()), h.NextOffset()
			continue
		}
		h, damage, err := s.nextRestored(sc, pos, due)
		if err != nil {
			return found, pos, err
		}
		if damage == nil {
			pos, due = pos+int64(h.Size()), h.NextOffset()
			continue
		}
		if damage.To < 0 {
			damage.To = max(due, end)
		}
		found = append(found, *damage)
		pos, due = damage.to, damage.To
	}
	return found, pos, nil
}

// skip passes over the batch at pos without its CRC, if it ends before byte to and its neighbours
// confirm its offsets and length.
func (r *scanner) skip(pos, due, to int64) (h record.Header, ok bool) {
	if pos >= to {
		return h, false
	}
	if h, ok, _ = r.header(pos); !ok || h.BaseOffset != due || pos+int64(h.Size()) > to {
		return h, false
	}
	if bad, err := r.checkHeader(pos, due); bad != "" || err != nil {
		return h, false
	}
	next, ok, _ := r.header(pos + int64(h.Size()))
	return h, ok && next.BaseOffset == h.NextOffset()
}

// addCorruption has readers pass over corrupt ranges, and returns those that were not known.
func (s *Segment) addCorruption(found []corruption) (news []Damage) {
	for {
		old := s.corrupt.Load()
		all := slices.Clone(*old)
		news = news[:0]
		for _, r := range found {
			if i, known := slices.BinarySearchFunc(all, r, func(a, b corruption) int { return cmp.Compare(a.from, b.from) }); !known {
				all = slices.Insert(all, i, r)
				news = append(news, r.Damage)
			}
		}
		if s.corrupt.CompareAndSwap(old, &all) {
			return news
		}
	}
}

func (s *Segment) corruptions() []corruption { return *s.corrupt.Load() }

// corruptionAt returns the known corruption that begins at byte pos, nil if there is none.
func (s *Segment) corruptionAt(pos int64) *corruption {
	return s.corruptionWhere(func(r *corruption) bool { return r.from == pos })
}

// corruptionHolding returns the known corruption that offset lies in, nil if there is none.
func (s *Segment) corruptionHolding(offset int64) *corruption {
	return s.corruptionWhere(func(r *corruption) bool { return r.From <= offset && offset < r.To })
}

func (s *Segment) corruptionWhere(is func(r *corruption) bool) *corruption {
	known := s.corruptions()
	for i := range known {
		if is(&known[i]) {
			return &known[i]
		}
	}
	return nil
}

// CorruptAt returns a *CorruptError if offset is among those that are known to be corrupt.
func (s *Segment) CorruptAt(offset int64) error {
	if r := s.corruptionHolding(offset); r != nil {
		return &CorruptError{Path: s.Path(LogSuffix), Pos: r.from, Reason: r.Reason, Next: r.To}
	}
	return nil
}

// AnyCorruption returns a *CorruptError if anything in the segment is known to be corrupt.
func (s *Segment) AnyCorruption() error {
	if known := s.corruptions(); len(known) > 0 {
		return s.CorruptAt(known[0].From)
	}
	return nil
}

// IntactUpTo returns up to where the file can be read from byte pos on, at most end.
func (s *Segment) IntactUpTo(pos, end int64) int64 {
	if r := s.corruptionWhere(func(r *corruption) bool { return r.to > pos }); r != nil {
		return min(end, max(pos, r.from))
	}
	return end
}
