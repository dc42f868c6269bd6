package health

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ottla/internal/base/duty"
	"ottla/internal/protocol"
)

// TestJoinCauses: what several nodes report becomes one problem for each cause.
func TestJoinCauses(t *testing.T) {
	lacking := func(brokers ...int32) Partition {
		return Partition{Topic: "a", Led: true, Replicas: 3, ISR: 3 - len(brokers), Lacking: brokers}
	}
	evicts := func(node int32) Facts {
		return Facts{Node: node, Sickness: Sickness{Evicted: SickBroker{ID: 2, Cause: "late"}}}
	}
	mirror := func(node int32, problems ...string) Facts {
		return Facts{Node: node, Mirrors: []protocol.MirrorStatus{{Spec: protocol.MirrorSpec{Name: "dr"}, Problems: problems,
			Partitions: []protocol.MirrorPartition{{Topic: "a", Partition: node, Problem: protocol.MirrorBlocked}}}}}
	}
	bad := errors.New("bad")
	for _, test := range []struct {
		name  string
		nodes []Facts
		want  string
		means string // part of the first one's
	}{
		{"a stopped node", []Facts{evicts(3), {Node: 1, Fenced: []Broker{{ID: 2, Replicas: 2}}, Voters: 3, Missing: []int32{2},
			Partitions: slices.Values([]Partition{lacking(2), {Topic: "b", Replicas: 1, Lacking: []int32{2}}})}},
			"critical Broker 2 is out of service, so 1 partition is offline and 1 partition is under-replicated", "Controller 2 is a voter and does not respond. Of 3 voters"},
		{"a stopped node, and another that lags", []Facts{{Node: 1, Fenced: []Broker{{ID: 2, Replicas: 2}}, Partitions: slices.Values([]Partition{lacking(2), lacking(3)})}},
			"critical Broker 2 is out of service\ncritical 2 partitions are under-replicated", ""},
		{"a stalled disk", []Facts{evicts(1), evicts(3), {Node: 2, Sickness: Sickness{StalledDirs: []string{"/d"}},
			Stalled: []duty.State{{Work: duty.Work{Duty: duty.DiskWrite, Subject: "/d/a-0/0.log", Awaited: true}}}}},
			"critical The disk of /d on node 2 is stalled", "A write to a disk of node 2 hangs. This concerns /d/a-0/0.log."},
		{"a slow follower is as bad as its effect", []Facts{evicts(1), {Partitions: slices.Values([]Partition{lacking(2)})}},
			"critical Broker 2 is evicted by broker 1: it stopped replicating, so 1 partition is under-replicated", "Not all replicas of a-0"},
		{"two failed disks", []Facts{{Node: 1, Dirs: []Dir{{Path: "/a", Failure: bad}, {Path: "/b", Failure: bad}}}},
			"critical Log directory /a of node 1 has failed\ncritical Log directory /b of node 1 has failed", ""},
		{"a source that is down", []Facts{mirror(1, "Refused at port 1."), mirror(2, "Refused at port 2."), mirror(3)},
			"warning Mirror dr cannot follow its source", "Refused at port 1."},
	} {
		var reported []Problem
		for _, f := range test.nodes {
			reported = append(reported, Problems(f)...)
		}
		var got []string
		joined := JoinCauses(reported)
		for _, p := range joined {
			got = append(got, string(p.Severity)+" "+p.What)
		}
		if diff := cmp.Diff(test.want, strings.Join(got, "\n")); diff != "" || !strings.Contains(joined[0].Means, test.means) {
			t.Errorf("%s: %s\n%s", test.name, diff, joined[0].Means)
		}
	}
}

// TestIdentityOutlastsSymptoms: a problem stays the same one while its cause shows in other ways.
func TestIdentityOutlastsSymptoms(t *testing.T) {
	blocked := []protocol.MirrorPartition{{Problem: protocol.MirrorBlocked}}
	for _, facts := range [][2]Facts{
		{{Sickness: Sickness{Evicted: SickBroker{ID: 2, Cause: "late"}}}, {Sickness: Sickness{Evicted: SickBroker{ID: 2, Cause: "silent"}}}},
		{{Mirrors: []protocol.MirrorStatus{{Partitions: blocked}}}, {Mirrors: []protocol.MirrorStatus{{Partitions: blocked, Problems: []string{"Down."}}}}},
		{{Refused: []RefusedTopic{{Name: "b", First: time.Hour}}}, {Refused: []RefusedTopic{{Name: "a", First: time.Hour, Last: time.Minute}}}},
	} {
		var d Diary
		began, later := time.Unix(1, 0), Problems(facts[1])
		d.Date(Problems(facts[0]), began)
		if d.Date(later, began.Add(time.Minute)); len(later) != 1 || !later[0].Since.Equal(began) {
			t.Errorf("%+v", later)
		}
	}
}
