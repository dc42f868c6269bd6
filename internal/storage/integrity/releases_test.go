package integrity

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// meaning prints what a state tells the readers, the producers and the operator of a log with the
// offsets 0 to 40.
func meaning(s *State) string {
	offsets := func(holds func(int64) bool) (found []int64) {
		for offset := range int64(40) {
			if holds(offset) {
				found = append(found, offset)
			}
		}
		return found
	}
	u, _ := s.FirstUnresolved(0)
	return fmt.Sprintf("missing %v, unreplayed %v, awaited %t, unresolved from %d to %d, incomplete %t, lost %t, truncations %d",
		offsets(func(o int64) bool { return s.Lacks(o, o+1) }), offsets(func(o int64) bool { return s.NeedsSnapshot(o, o+1) }),
		s.AwaitsProducers(), u.First, u.From, s.IsIncomplete(), s.MayHaveLostAcknowledged(0), len(s.Truncations))
}

func loaded(names []string) *State {
	s := new(State)
	for _, name := range names {
		s.Load(name)
	}
	s.CheckInvariants(strings.Join(names, " "))
	return s
}

// TestReleasesAgree holds the markers against testdata/markers.txt, which has sets of markers and
// what release 0.11.0 makes of each. A set has the same meaning here. What is saved for it, and for
// each state in the life of a hole, is again a set of that file with the same meaning.
func TestReleasesAgree(t *testing.T) {
	golden, err := os.ReadFile("testdata/markers.txt")
	if err != nil {
		t.Fatal(err)
	}
	released := map[string]string{}
	for _, entry := range strings.Split(strings.TrimSpace(string(golden)), "\n\n")[1:] {
		lines := strings.Split(entry, "\n") // the source, the names, the meaning
		released[lines[1]] = lines[2]
	}
	isHole := func(r Range) bool { return r.Span == hole }
	states := []*State{withHole(), withHole(), withHole(), withHole(), withHole()}
	states[1].MarkRepaired(isHole)
	states[2].MarkReadable(isHole)
	states[3].LeaveToStore(hole, 20)
	states[4].InterruptAtEnd(5, 8)
	for names, want := range released {
		s := loaded(strings.Fields(names))
		if got := meaning(s); got != want {
			t.Errorf("%s\nmeans   %s\nand was %s", names, got, want)
		}
		states = append(states, s)
	}
	for _, s := range states {
		names := strings.Join(slices.Sorted(slices.Values(markerNames(s))), " ")
		if got, want := released[names], meaning(s); got != want {
			t.Errorf("%s\nis saved for %s\nand means    %s", names, want, got)
		}
	}
}
