package history

import (
	"slices"
	"testing"
	"time"
)

// log returns the values of producer 1 with these numbers.
func log(numbers ...int32) []Value {
	var values []Value
	for _, n := range numbers {
		values = append(values, Value{1, n})
	}
	return values
}

// acked returns sends of producer 1 that were acknowledged at these offsets.
func acked(offsets ...int64) []Send {
	var sends []Send
	for n, offset := range offsets {
		sends = append(sends, Send{Value: Value{1, int32(n)}, Offset: offset})
	}
	return sends
}

func kinds(found []Anomaly) []Kind {
	var all []Kind
	for _, a := range found {
		all = append(all, a.Kind)
	}
	return all
}

// TestPartition plants each fault in a history that is sound without it.
func TestPartition(t *testing.T) {
	for name, test := range map[string]struct {
		p    Partition
		want []Kind
	}{
		"sound": {Partition{
			Sent:  append(acked(0, 1, 2), Send{Value: Value{1, 3}, Offset: Unknown}, Send{Value: Value{2, 0}, Offset: Unknown}),
			Polls: []Poll{{"a", 0, log(0, 1), 2}, {"b", 1, log(1), 3}, {"a", 2, log(2, 3), 4}},
			Ends:  []End{{0, 0}, {3, 1}, {2, 0}, {3, 1}, {4, 2}},
			Log:   log(0, 1, 2, 3),
		}, nil},
		"two producers in turn": {Partition{Sent: acked(0, 2), Log: []Value{{1, 0}, {2, 0}, {1, 1}, {2, 1}}}, nil},
		"the last one is lost":  {Partition{Sent: acked(0, 1, 2), Log: log(0, 1)}, []Kind{Lost}},
		"all are lost":          {Partition{Sent: acked(0, 1)}, []Kind{Lost, Lost}},
		"an unknown one is missing before others": {
			Partition{Sent: []Send{{Value: Value{1, 0}, Offset: 0}, {Value: Value{1, 1}, Offset: Unknown}, {Value: Value{1, 2}, Offset: 1}}, Log: log(0, 2)}, []Kind{Lost}},
		"twice":                          {Partition{Sent: acked(0, 1), Log: log(0, 1, 1)}, []Kind{Doubled}},
		"an unknown one twice":           {Partition{Sent: []Send{{Value: Value{1, 0}, Offset: Unknown}}, Log: log(0, 0)}, []Kind{Doubled}},
		"in another order":               {Partition{Sent: acked(1, 0), Log: log(1, 0)}, []Kind{Reordered}},
		"at another offset":              {Partition{Sent: acked(0, 2), Log: log(0, 1)}, []Kind{Moved}},
		"read, then gone from the end":   {Partition{Polls: []Poll{{"a", 0, log(0, 1), 2}}, Log: log(0)}, []Kind{Vanished}},
		"read, then replaced":            {Partition{Polls: []Poll{{"a", 0, log(0, 1), 2}}, Log: []Value{{1, 0}, {2, 0}}}, []Kind{Vanished}},
		"a reader misses one":            {Partition{Polls: []Poll{{"a", 0, log(0), 1}, {"a", 2, log(2), 3}}, Log: log(0, 1, 2)}, []Kind{Skipped}},
		"a reader gets one again":        {Partition{Polls: []Poll{{"a", 0, log(0), 1}, {"a", 0, log(0), 1}}, Log: log(0)}, []Kind{Repeated}},
		"read above the high watermark":  {Partition{Polls: []Poll{{"a", 0, log(0, 1), 1}}, Log: log(0, 1)}, []Kind{Uncommitted}},
		"the end goes back":              {Partition{Ends: []End{{5, 1}, {4, 1}}}, []Kind{EndWentBack}},
		"the end goes back in a new one": {Partition{Ends: []End{{5, 1}, {4, 2}}}, []Kind{EndWentBack}},
	} {
		if got := kinds(test.p.Check()); !slices.Equal(got, test.want) {
			t.Errorf("%s: found %v, want %v", name, got, test.want)
		}
	}
}

func TestGroup(t *testing.T) {
	commits := []Commit{
		{Offset: 10, Sent: 1 * time.Second, Acknowledged: 2 * time.Second}, {Offset: 20, Sent: 3 * time.Second, Acknowledged: 4 * time.Second},
		{Offset: 30, Sent: 6 * time.Second},
	}
	for _, test := range []struct {
		offset         int64
		assigned, read time.Duration
		want           []Kind
	}{
		{0, 1 * time.Second, 1 * time.Second, nil},
		{10, 3 * time.Second, 5 * time.Second, nil},
		{20, 3 * time.Second, 5 * time.Second, nil}, // while the second commit was under way
		{20, 5 * time.Second, 7 * time.Second, nil},
		{30, 5 * time.Second, 7 * time.Second, nil}, // without an answer, and yet committed
		{0, 3 * time.Second, 5 * time.Second, []Kind{CommitLost}},
		{10, 5 * time.Second, 7 * time.Second, []Kind{CommitLost}},
		{30, 5 * time.Second, 5 * time.Second, []Kind{CommitUnknown}},
		{31, 5 * time.Second, 7 * time.Second, []Kind{CommitUnknown}},
	} {
		g := Group{Commits: commits, Starts: []Start{{Offset: test.offset, Assigned: test.assigned, Read: test.read}}}
		if got := kinds(g.Check()); !slices.Equal(got, test.want) {
			t.Errorf("begun at %d, assigned after %v and read after %v: found %v, want %v", test.offset, test.assigned, test.read, got, test.want)
		}
	}
}

func TestOlderOffsetReplacesNewer(t *testing.T) {
	newer := Commit{Offset: 20, Sent: 3, Acknowledged: 4, Generation: 29}
	for name, test := range map[string]struct {
		older Commit
		want  []Kind
	}{
		"held back by the network":           {Commit{Offset: 10, Sent: 1}, nil},
		"held back until its member rejoins": {Commit{Offset: 10, Sent: 1, Acknowledged: 5, Generation: 30}, nil},
		"of a generation that is over":       {Commit{Offset: 10, Sent: 1, Acknowledged: 5, Generation: 27}, []Kind{CommitLost}},
		"answered before the newer was sent": {Commit{Offset: 10, Sent: 1, Acknowledged: 2, Generation: 29}, []Kind{CommitLost}},
	} {
		g := Group{Commits: []Commit{test.older, newer}, Starts: []Start{{Offset: 10, Assigned: 6, Read: 7}}}
		if got := kinds(g.Check()); !slices.Equal(got, test.want) {
			t.Errorf("%s: found %v, want %v", name, got, test.want)
		}
	}
}
