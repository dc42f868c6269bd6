package storage

import "testing"

// No CRC covers a batch's base offset. One that points past its sealed segment is corruption of
// that batch, and is not served.
func TestBaseOffsetPastItsSegment(t *testing.T) {
	fsys, o := newMem(t), LogOptions{Config: patientConfig(), Clean: true}
	o.Config.SegmentBytes = 4500
	l := open(t, fsys, o)
	appendInEpoch(t, l, 0, 10)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	first := l.Segments()[0]
	corruptInPlace(t, fsys, first.Path, flipBit(8*int(first.Bytes/4+5)+4)) // offset 1 becomes 1048577
	l = open(t, fsys, o)
	defer l.Close()
	if s, err := l.Read(1, 1<<20, l.End(), true); err == nil {
		t.Errorf("offset 1 is served as %d", s.FirstOffset)
		s.Release()
	}
	if d := l.Damage(); len(d) != 1 || d[0].From != 1 || d[0].To != 2 {
		t.Errorf("noted as corrupt is %+v", d)
	}
}

// A base offset that was raised within its segment is told from a gap by the batch after it.
func TestBaseOffsetWithinItsSegment(t *testing.T) {
	for _, clean := range []bool{true, false} {
		fsys, o := newMem(t), LogOptions{Config: patientConfig(), Clean: clean}
		o.Config.SegmentBytes = 4500
		l := open(t, fsys, o)
		appendInEpoch(t, l, 0, 10)
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		first := l.Segments()[0]
		corruptInPlace(t, fsys, first.Path, flipBit(8*int(first.Bytes/4+7)+1)) // offset 1 becomes 3
		l = open(t, fsys, o)
		if s, err := l.Read(1, 1<<20, l.End(), true); err == nil {
			if s.FirstOffset != 2 {
				t.Errorf("clean=%t: a read at offset 1 is served offset %d", clean, s.FirstOffset)
			}
			s.Release()
		}
		if d := l.Damage(); len(d) != 1 || d[0].From != 1 || d[0].To != 2 {
			t.Errorf("clean=%t: noted as corrupt is %+v", clean, d)
		}
		l.Close()
	}
}
