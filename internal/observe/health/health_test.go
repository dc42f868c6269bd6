package health

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ottla/internal/base/duty"
)

// TestProblems: for what a node knows, the problems it tells of, whether it is healthy, and whether
// it is ready.
func TestProblems(t *testing.T) {
	partitions := func(p ...Partition) iter.Seq[Partition] { return slices.Values(p) }
	sound := Partition{Topic: "a", Led: true, Replicas: 3, ISR: 3}
	for _, test := range []struct {
		name    string
		facts   Facts
		want    string // severity, kind and what of each
		means   string // part of the first one's
		unready string // part of what Ready says; empty: it is ready
	}{
		{name: "all is well", facts: Facts{Node: 1, State: "running", Controller: true,
			Dirs: []Dir{{Path: "/d", Total: 100, Free: 50}}, Partitions: partitions(sound)}},
		{name: "a partition of one replica, with the cluster's min.insync.replicas of 2",
			facts: Facts{Node: 1, State: "running", Partitions: partitions(Partition{Topic: "a", Led: true, Replicas: 1, ISR: 1, MinISR: 2})}},
		{name: "the node has failed", facts: Facts{Node: 1, State: "running", Failure: errors.New("no log directory is left")},
			want: "critical node_failed Node 1 has failed", means: "No log directory is left.", unready: "No log directory is left."},
		{name: "a broker that starts", facts: Facts{Node: 1, State: "starting"},
			want: "critical not_in_service Broker 1 is not in service", unready: `It is in state "starting"`},
		{name: "a broker that its controller has fenced", facts: Facts{Node: 1, State: "running", Fenced: []Broker{{ID: 1, Replicas: 4}}},
			want: "critical not_in_service Broker 1 is not in service", unready: "fenced"},
		{name: "another broker is fenced", facts: Facts{Node: 1, State: "running", Fenced: []Broker{{2, 4, "b"}, {3, 0, ""}}},
			want: "critical broker_fenced Broker 2 in rack b is out of service\nwarning broker_fenced Broker 3 is out of service", means: "4 replicas"},
		{name: "no quorum, on a broker", facts: Facts{Node: 1, State: "running", Unheard: true},
			want: "critical no_controller No active controller answers"},
		{name: "no quorum, on a controller", facts: Facts{Node: 1, Controller: true, Unheard: true},
			want: "critical no_controller No active controller answers", unready: "majority"},
		{name: "a controller in its roll call", facts: Facts{Node: 1, Controller: true, Vote: Vote{Pending: "it waits"}},
			want: "warning controller_missing Controller 1 is not ready", unready: "It waits."},
		{name: "a controller that the others cannot reach", facts: Facts{Node: 1, Controller: true, Unheard: true, Vote: Vote{Pending: "it waits", PeersRespond: true}},
			want: "critical no_controller No active controller answers\nwarning controller_missing Controller 1 is not ready", unready: "Other controllers run"},
		{name: "a controller that need not vote", facts: Facts{Node: 1, Controller: true, Vote: Vote{None: true}},
			want: "warning controller_missing Controller 1 is not a voter", means: "`ottla quorum add 1`"},
		{name: "a configured voter that was removed", facts: Facts{Node: 1, Controller: true, Vote: Vote{None: true, Configured: true}},
			want: "warning controller_missing Controller 1 is not a voter", unready: "controller.quorum.voters"},
		{name: "a controller with a new disk", facts: Facts{Node: 1, Controller: true, Vote: Vote{None: true, OtherDirectory: true}},
			want: "warning controller_missing Controller 1 is not a voter", unready: "`ottla quorum remove 1`, then `ottla quorum add 1`"},
		{name: "a controller that joins", facts: Facts{Node: 1, Controller: true, Vote: Vote{None: true, Joins: true}},
			want: "warning controller_missing Controller 1 is not a voter", unready: "once it has caught up"},
		{name: "one of three controllers is gone", facts: Facts{Node: 1, Controller: true, Voters: 3, Missing: []int32{2}},
			want: "critical controller_missing Controller 2 is a voter and does not respond", means: "Of 3 voters, 2 respond, and a majority needs 2. If another one stops"},
		{name: "one of five controllers is gone", facts: Facts{Node: 1, Controller: true, Voters: 5, Missing: []int32{2}},
			want: "warning controller_missing Controller 2 is a voter and does not respond", means: "`ottla quorum remove 2`"},
		{name: "a log directory failed, another fills up", facts: Facts{Node: 1, State: "running", Dirs: []Dir{
			{Path: "/full", Total: 200 << 30, Free: 9 << 30}, {Path: "/bad", Failure: errors.New("input/output error")}, {Path: "/unknown"}}},
			want:  "critical log_dir_failed Log directory /bad of node 1 has failed\nwarning little_space Log directory /full of node 1 is nearly full",
			means: "Input/output error.", unready: "/bad"},
		{name: "hardly any space is left", facts: Facts{Node: 1, State: "running", Dirs: []Dir{{Path: "/d", Total: 200 << 30, Free: 1 << 30}}},
			want: "critical little_space Log directory /d of node 1 is nearly full", means: "1.00 GiB of 200 GiB are free."},
		{name: "a disk fills", facts: Facts{Node: 1, State: "running", Dirs: []Dir{{Path: "/d", Total: 200 << 30, Free: 40 << 30, FullIn: 5*time.Hour + time.Minute}}},
			want: "warning little_space Log directory /d of node 1 is nearly full", means: "it is full in 5 hours."},
		{name: "a disk fills slowly", facts: Facts{Node: 1, State: "running", Dirs: []Dir{{Path: "/d", Total: 200 << 30, Free: 40 << 30, FullIn: 25 * time.Hour}}}},
		{name: "a disk is full", facts: Facts{Node: 1, State: "running", Dirs: []Dir{{Path: "/d", Total: 200 << 30, Free: 1 << 30, Full: true}}},
			want: "critical little_space Log directory /d of node 1 is full", means: "Records are refused"},
		{name: "certificates", facts: Facts{Node: 1, State: "running", Certificates: []Certificate{
			{Listener: "A", Left: 31 * 24 * time.Hour}, {Listener: "B", Left: 29*24*time.Hour + time.Minute}, {Listener: "C", Left: 90 * time.Minute}, {Listener: "D", Left: -time.Second}}},
			want: "critical cert_expiry In 90 minutes the certificate of listener C of node 1 will expire\ncritical cert_expiry The certificate of listener D of node 1 has expired\n" +
				"warning cert_expiry In 29 days the certificate of listener B of node 1 will expire", means: "Replace its file"},
		{name: "a new certificate is broken", facts: Facts{Node: 1, State: "running", Certificates: []Certificate{{Listener: "A", Left: 1000 * time.Hour, Failure: errors.New("it has no private key")}}},
			want: "warning cert_expiry The new certificate of listener A of node 1 cannot be used", means: "It has no private key. The old one stays in force."},
		{name: "the object store is away", facts: Facts{Node: 1, State: "running", Waiting: 3 << 30,
			Stalled: []duty.State{{Work: duty.Work{Duty: duty.Upload, Subject: "a-0", Err: errors.New("connection refused")}}},
			Dirs:    []Dir{{Path: "/a", Total: 200 << 30, Free: 100 << 30}, {Path: "/b", Total: 200 << 30, Free: 100 << 30, FullIn: 50 * time.Hour}}},
			want: "warning remote_storage Broker 1 cannot copy segments to tiered storage",
			means: "Connection refused. Check the object store, its credentials, and the network to it. " +
				"3.00 GiB wait on its disks, and stay there until it can. At the rate of the last hour, the first disk is full in 50 hours."},
		{name: "directories set aside", facts: Facts{Node: 1, State: "running", Dirs: []Dir{{Path: "/d", SetAside: []string{"a-0.x-stray", "b-0.y-stray"}}}},
			want: "warning set_aside Log directory /d of node 1 holds 2 partitions marked as stray", means: "a-0.x-stray, b-0.y-stray"},
		{name: "a broker lags behind", facts: Facts{Node: 1, State: "running", Partitions: partitions(
			Partition{Topic: "a", Led: true, Replicas: 3, ISR: 2, Lacking: []int32{3}}, Partition{Topic: "b", Led: true, Replicas: 3, ISR: 1, Lacking: []int32{2, 3}})},
			want: "critical under_replicated_partitions 2 partitions are under-replicated", means: "Missing: 2 on broker 3, 1 on broker 2."},
		{name: "a broker that has started gets in sync", facts: Facts{Node: 3, State: "running", Behind: true, Partitions: partitions(
			Partition{Topic: "a", Led: true, Replicas: 3, ISR: 2, Lacking: []int32{3}})},
			want: "critical under_replicated_partitions 1 partition is under-replicated", unready: "Missing: 1 on broker 3."},
		{name: "a transaction hangs", facts: Facts{Node: 1, State: "running", Stalled: []duty.State{{Work: duty.Work{Duty: duty.Transaction, Subject: "a-3", Awaited: true}}}},
			want: "critical hanging_transactions Partitions led by broker 1 are blocked by a hanging transaction", means: "a-3"},
		{name: "partitions, each counted for its worst", facts: Facts{Node: 1, State: "running", Partitions: partitions(
			sound, Partition{Topic: "b", ID: 1, Replicas: 3, ISR: 1, MinISR: 2}, Partition{Topic: "b", ID: 2, Replicas: 3, ISR: 1},
			Partition{Topic: "c", Led: true, Replicas: 3, ISR: 1, MinISR: 2}, Partition{Topic: "d", Led: true, Replicas: 3, ISR: 2, MinISR: 2, Lacking: []int32{3}})},
			want: "critical offline_partitions 2 partitions are offline\n" +
				"critical under_min_isr_partitions 1 partition is below min.insync.replicas\n" +
				"critical under_replicated_partitions 1 partition is under-replicated", means: "b-1, b-2"},
		{name: "without a controller, a leader knows more than the metadata", facts: Facts{Node: 1, State: "running", Unheard: true,
			Partitions: partitions(sound, Partition{Topic: "b", Led: true, Replicas: 3, ISR: 2, MinISR: 2, Lacking: []int32{3}}),
			Led:        partitions(Partition{Topic: "a", Led: true, Replicas: 3, ISR: 1, MinISR: 2})},
			want: "critical no_controller No active controller answers\n" +
				"critical under_min_isr_partitions 1 partition led by broker 1 is below min.insync.replicas\n" +
				"critical under_replicated_partitions 1 partition is under-replicated", means: "only the last state"},
	} {
		problems := Problems(test.facts)
		var got []string
		for _, p := range problems {
			got = append(got, string(p.Severity)+" "+string(p.Kind)+" "+p.What)
		}
		if diff := cmp.Diff(test.want, strings.Join(got, "\n")); diff != "" {
			t.Errorf("%s: %s", test.name, diff)
			continue
		}
		if len(problems) > 0 && !strings.Contains(problems[0].Means, test.means) {
			t.Errorf("%s: %q does not say %q", test.name, problems[0].Means, test.means)
		}
		if healthy := !strings.Contains(test.want, "critical"); Healthy(problems) != healthy {
			t.Errorf("%s: healthy is %v", test.name, !healthy)
		}
		if err := Ready(problems); (err != nil) != (test.unready != "") || err != nil && !strings.Contains(err.Error(), test.unready) {
			t.Errorf("%s: ready says %v, want %q", test.name, err, test.unready)
		}
	}
}

// TestManyPartitions: a sentence stays a sentence, and leads to the topic if there is only one.
func TestManyPartitions(t *testing.T) {
	offline := func(topics ...string) Problem {
		return Problems(Facts{Partitions: func(yield func(Partition) bool) {
			for i := range 1000 {
				if !yield(Partition{Topic: topics[i%len(topics)], ID: int32(i), Replicas: 1}) {
					return
				}
			}
		}})[0]
	}
	if p := offline("a"); p.Path != "/topics/a" || !strings.Contains(p.Means, "a-0, a-1, a-2, a-3, a-4 and 995 more") {
		t.Errorf("%+v", p)
	}
	if p := offline("a", "b"); p.Path != "/topics" {
		t.Errorf("%+v", p)
	}
}

// TestUsersTopicsFirst: however many internal partitions come before them.
func TestUsersTopicsFirst(t *testing.T) {
	var f Facts
	var partitions []Partition
	for _, topic := range []string{"__consumer_offsets", "_schemas", "orders"} {
		for id := range int32(4) {
			partitions = append(partitions, Partition{Topic: topic, ID: id})
			f.Stalled = append(f.Stalled, duty.State{Work: duty.Work{Duty: duty.Commit, Subject: fmt.Sprintf("%s-%d", topic, id)}})
		}
	}
	f.Partitions = slices.Values(partitions)
	problems := Problems(f)
	for _, p := range problems {
		if !strings.Contains(p.Means, " orders-0, orders-1, orders-2, orders-3, __consumer_offsets-0 and 7 more") || len(problems) != 2 {
			t.Errorf("%+v", p)
		}
	}
}

// TestDiary: a problem keeps its date while it lasts, even if its wording changes, and gets a new
// one when it comes back.
func TestDiary(t *testing.T) {
	var d Diary
	at := func(minute int) time.Time { return time.Date(2026, 1, 2, 3, minute, 0, 0, time.UTC) }
	failed := func(paths ...string) []Problem {
		f := Facts{Node: 1}
		for _, path := range paths {
			f.Dirs = append(f.Dirs, Dir{Path: path, Failure: errors.New("bad")})
		}
		return Problems(f)
	}
	for minute, step := range []struct {
		problems []Problem
		want     []int // minutes
	}{
		{failed("/a"), []int{0}}, {failed("/a", "/b"), []int{0, 1}}, {failed("/b"), []int{1}}, {failed("/a", "/b"), []int{3, 1}},
	} {
		d.Date(step.problems, at(minute))
		for i, p := range step.problems {
			if !p.Since.Equal(at(step.want[i])) {
				t.Errorf("in minute %d problem %d is since %v, want minute %d", minute, i, p.Since, step.want[i])
			}
		}
	}
}
