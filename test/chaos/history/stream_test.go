package history

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// polled returns a piece of a history in which a reader got records of producer 1.
func polled(reader string, offset int64, numbers ...int32) Partition {
	return Partition{Polls: []Poll{{Reader: reader, Offset: offset, Values: log(numbers...), HighWatermark: 100}}}
}

// TestStream plants each fault in a history that arrives in pieces.
func TestStream(t *testing.T) {
	three := Partition{Sent: acked(0, 1, 2)}
	other := Partition{Polls: []Poll{{Reader: "a", Offset: 2, Values: []Value{{2, 0}}, HighWatermark: 3}}}
	for name, test := range map[string]struct {
		pieces []Partition
		want   []Kind
	}{
		"sound":                         {[]Partition{polled("a", 0, 0), three, polled("b", 0, 0, 1), polled("a", 1, 1, 2), polled("c", 2, 2)}, nil},
		"never acknowledged":            {[]Partition{{Sent: acked(0, 1, Unknown)}, polled("a", 0, 0, 1), other}, nil},
		"a gap in the numbers":          {[]Partition{polled("a", 0, 0), polled("a", 1, 2)}, []Kind{Lost}},
		"the first is missing":          {[]Partition{polled("a", 0, 1)}, []Kind{Lost}},
		"the last is overwritten":       {[]Partition{three, polled("a", 0, 0, 1), other}, []Kind{Lost}},
		"likewise, acknowledged later":  {[]Partition{polled("a", 0, 0, 1), other, three}, []Kind{Lost}},
		"two at one offset":             {[]Partition{{Sent: acked(0, 0)}}, []Kind{Lost}},
		"doubled":                       {[]Partition{polled("a", 0, 0, 1), polled("a", 2, 1, 2)}, []Kind{Doubled}},
		"reordered":                     {[]Partition{polled("a", 0, 0, 2, 1)}, []Kind{Lost, Reordered}},
		"a copy lacks a record":         {[]Partition{polled("a", 0, 0, 1, 2), polled("copy", 0, 0, 2)}, []Kind{Vanished}},
		"a copy has a record twice":     {[]Partition{polled("a", 0, 0, 1, 2), polled("copy", 0, 0, 1, 1)}, []Kind{Vanished}},
		"a reader skips":                {[]Partition{polled("a", 0, 0, 1, 2), polled("b", 0, 0), polled("b", 2, 2)}, []Kind{Skipped}},
		"a reader begins after the end": {[]Partition{polled("a", 0, 0), polled("b", 2, 2)}, []Kind{Vanished}},
		"the end goes back":             {[]Partition{{Ends: []End{{5, 1}}}, {Ends: []End{{4, 2}}}}, []Kind{EndWentBack}},
	} {
		s := NewStream()
		var found []Anomaly
		for _, p := range test.pieces {
			found = append(found, s.Add(p)...)
		}
		if !slices.Equal(kinds(found), test.want) {
			t.Errorf("%s: found %v, want %v", name, found, test.want)
		}
	}
}

// A lost tail that nothing overwrites leaves all readers behind what was acknowledged.
func TestStreamLostTail(t *testing.T) {
	s := NewStream()
	s.Add(Partition{Sent: acked(0, 1, 2)})
	s.Add(polled("a", 0, 0, 1))
	if s.Acknowledged() != 3 || s.Position("a") != 2 {
		t.Errorf("acknowledged up to %d and read up to %d, want 3 and 2", s.Acknowledged(), s.Position("a"))
	}
}

func TestStreamDeletedEarly(t *testing.T) {
	for start, want := range map[int64][]Kind{1: nil, 2: {Lost}, 3: {Lost, Lost}} {
		s := NewStream()
		s.Add(Partition{Sent: []Send{{Value: Value{1, 0}, Offset: 0, Created: 10}, {Value: Value{1, 1}, Offset: 1, Created: 20}}})
		s.Add(polled("a", 0, 0, 1))
		if found := s.Delete(start, 15); !slices.Equal(kinds(found), want) {
			t.Errorf("log start %d: found %v, want %v", start, found, want)
		}
	}
}

// With new producers, readers and leaders all the time, the checkers keep only the retained part.
func TestBoundedMemory(t *testing.T) {
	const kept = 10
	s, g := NewStream(), Group{}
	for i := range int64(1000) {
		v, now := Value{int32(i), 0}, time.Duration(i)
		found := s.Add(Partition{
			Sent:  []Send{{Value: v, Offset: i, Created: now}},
			Polls: []Poll{{Reader: fmt.Sprint(i), Offset: i, Values: []Value{v}, HighWatermark: i + 1}},
			Ends:  []End{{i + 1, int32(i)}},
		})
		g.Starts = append(g.Starts, Start{Offset: i, Assigned: now, Read: now})
		g.Commits = append(g.Commits, Commit{Offset: i + 1, Sent: now, Acknowledged: now})
		if found = slices.Concat(found, s.Delete(i-kept, now-kept), g.Check()); len(found) > 0 {
			t.Fatal(found)
		}
		g.Forget(now - kept)
	}
	if sizes := []int{len(s.log), len(s.unread), len(s.latest), len(s.next), len(s.highest), len(g.Commits), len(g.Starts)}; slices.Max(sizes) > kept+2 {
		t.Errorf("the checkers have %v entries, want about %d at most", sizes, kept)
	}
	if total := g.Forgotten + len(g.Commits); total != 1000 {
		t.Errorf("%d commits are counted, want 1000", total)
	}
}
