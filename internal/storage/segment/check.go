package segment

import (
	"cmp"
	"io"
	"slices"
)

// What rots on the disk is found before it is served: the first reader after a start has the part
// that it reads checked, and somebody may check the whole segment now and then. Rotten batches stay
// in the file; readers pass over them. The log's integrity remembers them; after a restart the
// first read finds their bytes again.

// A rot is a stretch of a segment's file that holds no sound batch.
type rot struct {
	from, to int64 // bytes
	Damage
}

// minPart is the least part of a segment that is checked at once. A segment of more than 64 of them
// has 64 larger parts, so that a word says which are checked.
const minPart = 1 << 20

func (s *Segment) part() int64 { return max(minPart, (s.found+63)/64) }

// parts returns the bits of the parts in which bytes [from, to) lie.
func (s *Segment) parts(from, to int64) (bits uint64) {
	for i := from / s.part(); i*s.part() < min(to, s.found); i++ {
		bits |= 1 << i
	}
	return bits
}

// Checked reports whether the batches in bytes [from, to) were written or checked since the segment
// was opened.
func (s *Segment) Checked(from, to int64) bool {
	return from >= s.found || s.parts(from, to)&^s.checked.Load() == 0
}

// Check reads the parts of the segment in which bytes [from, to) lie, checks their batches, and
// returns the damage that was not known. From then on readers are not led there. end is the first
// offset behind the segment. f reads the .log file: the caller may do so slowly. If the segment is
// cut meanwhile, nothing was learnt.
//
// What was written since the segment was opened is checked only as far as to: a reader asks for it
// if a damaged header hides what is behind.
func (s *Segment) Check(p *Pin, f io.ReaderAt, from, to, end int64) (found []Damage, err error) {
	part, bits, size := s.part(), s.parts(from, to), s.Size()
	from, to = from/part*part, max(to, min(s.found, (to+part-1)/part*part))
	pos, due := p.scanStart(from)
	sc := newScanner(f, p.log.Name(), s.Base, size).examine(s)
	if s.writer == nil { // no CRC covers a batch's base offset; an active segment may have grown
		sc.last = min(sc.last, end-1)
	}
	rotten, err := s.findRot(sc, pos, to, due, end)
	if s.Size() < size {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if len(rotten) > 0 {
		found = s.addRot(rotten)
	}
	s.checked.Or(bits)
	return found, nil
}

// findRot checks the batches that begin in bytes [pos, to), the first of which has offset due or
// more. The segment ends before offset end.
func (s *Segment) findRot(sc *scanner, pos, to, due, end int64) (found []rot, err error) {
	for pos < to {
		if known := s.rotAt(pos); known != nil {
			pos, due = known.to, known.To
			continue
		}
		h, damage, err := s.nextRestored(sc, pos, due)
		if err != nil {
			return found, err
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
	return found, nil
}

// addRot has readers pass over rotten stretches, and returns those that were not known.
func (s *Segment) addRot(found []rot) (news []Damage) {
	for {
		old := s.rotten.Load()
		all := slices.Clone(*old)
		news = news[:0]
		for _, r := range found {
			if i, known := slices.BinarySearchFunc(all, r, func(a, b rot) int { return cmp.Compare(a.from, b.from) }); !known {
				all = slices.Insert(all, i, r)
				news = append(news, r.Damage)
			}
		}
		if s.rotten.CompareAndSwap(old, &all) {
			return news
		}
	}
}

func (s *Segment) rot() []rot { return *s.rotten.Load() }

// rotAt returns the known rot that begins at byte pos, nil if there is none.
func (s *Segment) rotAt(pos int64) *rot {
	return s.rotWhere(func(r *rot) bool { return r.from == pos })
}

// rotHolding returns the known rot that offset lies in, nil if there is none.
func (s *Segment) rotHolding(offset int64) *rot {
	return s.rotWhere(func(r *rot) bool { return r.From <= offset && offset < r.To })
}

func (s *Segment) rotWhere(is func(r *rot) bool) *rot {
	known := s.rot()
	for i := range known {
		if is(&known[i]) {
			return &known[i]
		}
	}
	return nil
}

// Rotten returns a *CorruptError if offset is among those that are known to be rotten.
func (s *Segment) Rotten(offset int64) error {
	if r := s.rotHolding(offset); r != nil {
		return &CorruptError{Path: s.Path(LogSuffix), Pos: r.from, Reason: r.Reason, Next: r.To}
	}
	return nil
}

// AnyRot returns a *CorruptError if anything in the segment is known to be rotten.
func (s *Segment) AnyRot() error {
	if r := s.rotWhere(func(*rot) bool { return true }); r != nil {
		return s.Rotten(r.From)
	}
	return nil
}

// SoundUpTo returns up to where the file can be read from byte pos on, at most end.
func (s *Segment) SoundUpTo(pos, end int64) int64 {
	if r := s.rotWhere(func(r *rot) bool { return r.from >= pos }); r != nil {
		return min(end, r.from)
	}
	return end
}
