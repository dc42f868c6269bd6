package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/observe/grouplag"
)

// TestReaders: a group is stuck if it stands at a record that others have passed, and behind if it
// gets on too slowly. Groups that have been late for the longest time come first.
func TestReaders(t *testing.T) {
	var r Readers
	begin := time.Unix(1_800_000_000, 0)
	look := func(minute int, readings ...Reading) (said string) {
		for _, g := range r.Look(begin.Add(time.Duration(minute)*time.Minute), slices.Values(readings)) {
			said += fmt.Sprintf("%s since %d", g.Name, int(g.Since.Sub(begin).Minutes()))
			if g.Stuck != nil {
				said += fmt.Sprintf(" at %s-%d:%d since %d", g.Stuck.Topic, g.Stuck.Partition, g.Stuck.Committed, int(g.Stuck.Since.Sub(begin).Minutes()))
			}
			said += "\n"
		}
		return said
	}
	at := func(group string, partition int32, committed, unread int64, age time.Duration) Reading {
		return Reading{Group: group, Topic: "t", Partition: partition, Committed: committed, Lag: grouplag.Lag{Records: unread, Age: age, Next: committed}}
	}
	for _, step := range []struct {
		minute   int
		readings []Reading
		want     string
	}{
		{0, []Reading{at("a", 0, 7, 0, 0), at("b", 0, 1, 1, time.Minute)}, ""},
		{1, []Reading{at("a", 0, 7, 1, 0), at("a", 1, 3, 1, 0), at("b", 0, 2, 9, 6*time.Minute)}, "b since 1\n"},
		{15, []Reading{at("a", 0, 7, 2, 0), at("a", 1, 4, 1, 0), at("b", 0, 3, 9, 6*time.Minute)}, "b since 1\n"},
		{16, []Reading{at("a", 0, 7, 2, 0), at("a", 1, 4, 1, 0), at("b", 0, 4, 9, 6*time.Minute)}, "b since 1\na since 16 at t-0:7 since 1\n"},
		{17, []Reading{at("a", 0, 9, 0, 0), at("a", 1, 5, 1, 0), at("b", 0, 4, 9, 7*time.Minute)}, "b since 1 at t-0:4 since 16\n"},
		{31, []Reading{at("b", 0, 4, 9, 21*time.Minute)}, "b since 1 at t-0:4 since 16\n"},
		{32, nil, ""},
		{33, []Reading{at("b", 0, 4, 9, 23*time.Minute)}, "b since 33\n"},
	} {
		if got := look(step.minute, step.readings...); got != step.want {
			t.Errorf("in minute %d:\n got %s\nwant %s", step.minute, got, step.want)
		}
	}
}

// TestManyLateGroups: the first ones are named. The others, and those without a name that can be
// shown, are counted.
func TestManyLateGroups(t *testing.T) {
	f := Facts{Node: 1, Late: []LateGroup{{Name: "\xff", Kind: GroupBehind}, {Name: strings.Repeat("x", 300), Kind: GroupBehind}}}
	for i := range 10_000 {
		f.Late = append(f.Late, LateGroup{Name: fmt.Sprint("a/", i), Kind: GroupStuck, Stuck: &Stuck{Topic: "t", Partition: 3, Committed: 7}})
	}
	problems, groups := Problems(f), 0
	for _, p := range problems {
		groups += p.Groups
	}
	if len(problems) != namesInAList+2 || groups != len(f.Late) || !Healthy(problems) || Ready(problems) != nil {
		t.Errorf("%d problems about %d groups: %+v", len(problems), groups, problems)
	}
	if p := problems[0]; p.What != "Group a/0 is stuck" || p.Path != "/groups/a%2F0" || !strings.Contains(p.Means, "offset 7 in partition 3 of t") {
		t.Errorf("%+v", p)
	}
	if p := problems[len(problems)-1]; p.What != "More groups are behind: 2 that broker 1 coordinates" || p.Group != OtherGroups {
		t.Errorf("%+v", p)
	}
}

// TestSuggestedCommandQuotesTheGroup: a client chooses the name, and an operator pastes it.
func TestSuggestedCommandQuotesTheGroup(t *testing.T) {
	for name, want := range map[string]string{
		"$(reboot)": "`ottla group describe '$(reboot)'`",
		"-bhost:1":  "`ottla group describe -- -bhost:1`",
		"a*":        "`ottla group describe 'a\\*'`",
	} {
		if p := Problems(Facts{Late: []LateGroup{{Name: name, Kind: GroupBehind}}})[0]; !strings.Contains(p.Means, want) {
			t.Errorf("%s lacks %s", p.Means, want)
		}
	}
}

// One offset that no broker could read may be a marker, so a group before it is not stuck.
func TestUnreadOffsetMayBeAMarker(t *testing.T) {
	for records, want := range map[int64]int{1: 0, 2: 1} {
		var r Readers
		begin := time.Unix(1_800_000_000, 0)
		readings := slices.Values([]Reading{{Group: "g", Topic: "t", Lag: grouplag.Lag{Records: records, RecordsEstimated: true, Age: -1}}})
		r.Look(begin, readings)
		if late := r.Look(begin.Add(StuckAfter), readings); len(late) != want {
			t.Errorf("before %d offsets: %+v", records, late)
		}
	}
}
