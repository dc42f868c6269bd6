package group

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"ottla/internal/capacity"
)

const eightDays = 8 * 24 * time.Hour

// offsetsOf counts a group's committed offsets.
func (w *world) offsetsOf(id string) (n int) {
	for _, s := range w.machine.survey() {
		if s.Group == id {
			n += len(s.Offsets["t"])
		}
	}
	return n
}

// TestUnreadOffsetsOutliveRetention: a group has committed 7 in both partitions of a topic. It has
// read all of the second.
func TestUnreadOffsetsOutliveRetention(t *testing.T) {
	for _, c := range []struct {
		name      string
		first     LogRange
		offline   bool
		set       []string
		retention int64 // of the commit, in ms
		kept      bool
	}{
		{name: "unread records", first: LogRange{0, 100}, kept: true},
		{name: "the log starts at the offset", first: LogRange{7, 8}, kept: true},
		{name: "no leader responds", offline: true, kept: true},
		{name: "all is read", first: LogRange{0, 7}},
		{name: "the log starts after the offset", first: LogRange{8, 100}},
		{name: "the key is set", first: LogRange{0, 100}, set: []string{"offsets.retention.minutes=10080"}},
		{name: "the commit names its retention", first: LogRange{0, 100}, retention: 60_000},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newLimitedWorld(t, 2, c.set...)
			w.ranges, w.offline = map[string]LogRange{"t-0": c.first, "t-1": {0, 7}}, c.offline
			commit := w.commitOf("g", "")
			if c.retention > 0 {
				commit.Version, commit.RetentionTimeMillis = 4, c.retention
			}
			w.as("User:a", commit)
			w.advance(eightDays)
			w.load(1 << 40)
			w.advance(time.Hour)
			if got, want := w.offsetsOf("g"), map[bool]int{true: 2}[c.kept]; got != want {
				t.Fatalf("the group has %d offsets, want %d", got, want)
			}

			w.ranges, w.offline = map[string]LogRange{"t-0": {100, 100}, "t-1": {7, 7}}, false
			w.advance(time.Hour)
			if w.machine.groupCount() > 0 || w.used() > 0 || len(w.evicted) > 0 {
				t.Errorf("after the records' deletion: %d groups in %d bytes, and %q evicted", w.machine.groupCount(), w.used(), w.evicted)
			}
		})
	}
}

// TestKeptGroupsGoFirst: other groups fill the memory. The oldest kept groups go, and only as many
// as it takes.
func TestKeptGroupsGoFirst(t *testing.T) {
	w := newLimitedWorld(t, 1, "ottla.memory.groups.bytes=1000000")
	w.ranges = map[string]LogRange{"t-0": {0, 100}}
	var idle []string
	for i := range 10 {
		idle = append(idle, fmt.Sprint("idle-", 9-i))
		w.as("User:a", w.commitOf(idle[i], ""))
		w.advance(time.Minute)
	}
	each := w.used() / int64(len(idle))
	w.advance(eightDays)
	w.as("User:a", w.commitOf(idle[0], "")) // it has returned

	groups := w.trackers[capacity.Groups]
	groups.Charge("User:b", 500_000-w.used()+2*each+1)
	w.advance(scarcityInterval)
	if !slices.Equal(w.evicted, idle[1:4]) {
		t.Errorf("evicted %q, want %q", w.evicted, idle[1:4])
	}
	for _, id := range idle {
		if has := w.offsetsOf(id) > 0; has == slices.Contains(w.evicted, id) {
			t.Errorf("group %s has an offset: %v", id, has)
		}
	}
}
