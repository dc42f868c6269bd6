package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/observe/grouplag"
)

// A watchedGroup is group g, which reads partition 0 of topic t.
type watchedGroup struct {
	Readers
	begin time.Time
}

// look returns the group's problem at a second, or a zero one.
func (w *watchedGroup) look(second int, committed int64, lag grouplag.Lag) Problem {
	late := w.Look(w.at(second), slices.Values([]Reading{{Group: "g", Topic: "t", Committed: committed, Lag: lag}}))
	return append(Problems(Facts{Late: late}), Problem{})[0]
}

func (w *watchedGroup) at(second int) time.Time {
	return w.begin.Add(time.Duration(second) * time.Second)
}

func inTxn(offset int64, seconds int) grouplag.Lag {
	age := time.Duration(seconds) * time.Second
	return grouplag.Lag{Records: 1, Age: age, Next: offset, Txn: &grouplag.OpenTxn{ProducerID: 7, Age: age}}
}

func TestWaitForTransaction(t *testing.T) {
	w := watchedGroup{begin: time.Unix(1_800_000_000, 0)}
	w.look(0, 5, grouplag.Lag{})
	if p := w.look(10, 5, inTxn(5, 7)); p.Kind != "" || !w.HasWaits() {
		t.Errorf("after 7 s: %+v", p)
	}
	for _, second := range []int{14, 600, 3000} { // it is never behind, or stuck
		if p := w.look(second, 5, inTxn(5, second-3)); p.Kind != GroupWaits || !p.Since.Equal(w.at(3)) || p.Group != "g" || p.Topic != "t" ||
			!strings.Contains(p.Means, "offset 5 in partition 0 of t until the transaction of producer 7") {
			t.Errorf("in second %d: %+v", second, p)
		}
	}
	if p := w.look(3002, 5, grouplag.Lag{Records: -1, Age: -1}); p.Kind != GroupWaits {
		t.Errorf("without the leader: %+v", p)
	}
	if p := w.look(3004, 5, grouplag.Lag{Records: 9, Age: 3000 * time.Second}); p.Kind != "" || w.HasWaits() {
		t.Errorf("before the group could read what was committed: %+v", p)
	}

	// The group was on its way when this transaction began.
	w.look(4000, 20, grouplag.Lag{Records: 9, Age: time.Minute})
	w.look(4010, 25, inTxn(25, 50))
	if p := w.look(4016, 25, inTxn(25, 56)); !p.Since.Equal(w.at(4005)) {
		t.Errorf("%+v", p)
	}
}

// TestWaitsForCheckpoints: the readers of a Flink job wait for each checkpoint. That soon counts as
// the rule, but a checkpoint that does not come is reported.
func TestWaitsForCheckpoints(t *testing.T) {
	w := watchedGroup{begin: time.Unix(1_800_000_000, 0)}
	for second := 1; second < 780; second += 2 {
		checkpoint := min(second/60, 10)
		p := w.look(second, int64(checkpoint), inTxn(int64(checkpoint), second-60*checkpoint))
		if want := checkpoint < usualSeries && second%60 > 10 || second > 600+2*59; (p.Kind == GroupWaits) != want {
			t.Fatalf("in second %d: %+v", second, p)
		}
	}
}

// TestMoreMembersHelpOnlyGroupsThatMove: a group that stands at a record is told so as soon as it
// is behind. A new coordinator gives no advice before it knows.
func TestMoreMembersHelpOnlyGroupsThatMove(t *testing.T) {
	behind := grouplag.Lag{Records: 9, Age: 301 * time.Second, AgeEstimated: true, Next: 6}
	w := watchedGroup{begin: time.Unix(1_800_000_000, 0)}
	w.look(0, 5, grouplag.Lag{Records: 1})
	if p := w.look(301, 5, behind); p.Kind != GroupBehind || !strings.Contains(p.Means, "waited for ~5 minutes. It does not get past offset 6") || strings.Contains(p.Means, "members") {
		t.Errorf("at one record: %+v", p)
	}
	if p := w.look(900, 5, behind); p.Kind != GroupStuck || !p.Since.Equal(w.at(0)) {
		t.Errorf("after a quarter of an hour: %+v", p)
	}
	w = watchedGroup{begin: w.begin}
	if p := w.look(0, 5, behind); p.Kind != GroupBehind || strings.Contains(p.Means, "More members") {
		t.Errorf("at the first look: %+v", p)
	}
	if p := w.look(10, 6, behind); !strings.Contains(p.Means, "More members help") {
		t.Errorf("when it moves: %+v", p)
	}
}

// TestSlowGroupRestsInAPartition: a consumer that takes its partitions in turn is slow, and no
// record is to blame. One is once the other partition stands too, or has caught up.
func TestSlowGroupRestsInAPartition(t *testing.T) {
	behind := grouplag.Lag{Records: 9, Age: 10 * time.Minute}
	var r Readers
	look := func(second int, committed int64, other grouplag.Lag) (blamed bool) {
		now := time.Unix(1_800_000_000+int64(second), 0)
		g := r.Look(now, slices.Values([]Reading{{"g", "t", 0, 5, behind}, {"g", "t", 1, committed, other}}))[0]
		if (g.Stuck != nil) != (len(r.Stuck(now, "g")) > 0) {
			t.Errorf("second %d: health has %v, and the group's page %v", second, g.Stuck, r.Stuck(now, "g"))
		}
		return g.Stuck != nil
	}
	look(0, 1, behind)
	if look(200, 2, behind) {
		t.Error("a record is blamed while the group works through another partition")
	}
	if !look(300, 2, behind) || !look(310, 3, grouplag.Lag{Records: 1, Age: time.Second}) || !look(900, 4, behind) {
		t.Error("no record is blamed when both stand, the other has caught up, or a quarter of an hour is over")
	}
}
