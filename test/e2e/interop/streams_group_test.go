//go:build interop

package interop

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/records"
)

// TestStreamsGroup has the broker assign the tasks of the word count, with exactly_once_v2. A
// second instance warms up before it takes over. Then the directory goes to Apache Kafka and back
// under the running application. At last the application moves to a classic group, and back.
func TestStreamsGroup(t *testing.T) {
	// A transaction that timed out during a restart would make its thread join again.
	const protocol = "group.protocol=streams transaction.timeout.ms=120000"
	common := []string{"group.streams.heartbeat.interval.ms=300", "group.streams.min.heartbeat.interval.ms=300", "transaction.state.log.num.partitions=3",
		"group.streams.initial.rebalance.delay.ms=100", "group.streams.assignment.interval.ms=0", "group.streams.num.standby.replicas=1"}
	own, isOttla := common, os.Getenv("AGAINST") != "apache"
	if isOttla { // Apache has neither this assignor nor a store for descriptions
		own = append(slices.Clone(common), "group.streams.assignors=highly_available")
	}
	dir := t.TempDir()
	w := startWordCount(t, dir, "exactly_once_v2", own...)
	count := func() {
		t.Helper()
		w.write(t)
		w.checkCounts(t)
	}
	w.start(t, "a", protocol, "application.server=a:1")
	count()
	w.start(t, "b", protocol, "application.server=b:1", "group.instance.id=b")
	before := w.awaitTasks(t, 4, 4)
	count()
	if isOttla && !slices.ContainsFunc(w.broker.records(t, records.GroupTopic), givesWarmup) {
		t.Error("the second instance got its tasks without warming up")
	}

	w.broker.stop(t)
	w.broker = startApacheProcess(t, w.broker.port, dir, slices.Concat(groupSettings, common)...)
	count()
	if after := w.awaitTasks(t, 4, 4); after != before {
		t.Errorf("Apache has changed the group:\n%s", firstDifference(after, before))
	}
	w.end(t, "stop", "a") // so that Apache writes an assignment
	before = w.awaitTasks(t, 2, 0)

	w.broker.stop(t)
	w.broker = startBrokerAt(t, w.broker.port, dir, slices.Concat(groupSettings, own)...)
	count()
	if after := w.awaitTasks(t, 2, 0); after != before {
		t.Errorf("the group that Apache left has changed:\n%s", firstDifference(after, before))
	}
	if isOttla {
		eventually(t, "the description of the topology names the store", func() bool {
			return strings.Contains(fmt.Sprint(w.describe(t).TopologyDescription), "[counts-store]")
		})
	}
	w.end(t, "halt", "b") // its members are static, and get their tasks back
	w.start(t, "b", protocol, "group.instance.id=b")
	count()
	w.end(t, "stop", "b")

	eventually(t, "the streams group is empty", func() bool { return w.describe(t).State == "Empty" })
	w.start(t, "c", "group.protocol=classic")
	count()
	w.end(t, "stop", "c")
	eventually(t, "the classic group is empty", func() bool {
		groups, err := w.broker.admin.ListGroups(t.Context())
		return err == nil && groups["wordcount"].State == "Empty"
	})
	w.start(t, "d", protocol)
	count()
	w.end(t, "stop", "d")
}

func givesWarmup(r *kgo.Record) bool {
	_, value, _ := records.DecodeGroup(r.Key, r.Value) // what cannot be read is no assignment
	v, ok := value.(*records.StreamsGroupCurrentMemberAssignmentValue)
	return ok && len(v.WarmupTasks) > 0
}

// describe returns the streams group, or nothing if the broker does not answer.
func (w *wordCount) describe(t *testing.T) (g kmsg.StreamsGroupDescribeResponseGroup) {
	req := &kmsg.StreamsGroupDescribeRequest{Groups: []string{"wordcount"}, IncludeTopologyDescription: true}
	if resp, err := req.RequestWith(t.Context(), w.broker.client.Broker(1)); err == nil {
		g = resp.Groups[0]
	}
	return g
}

// awaitTasks waits until the eight tasks are spread evenly, and prints the group.
func (w *wordCount) awaitTasks(t *testing.T, members, standbys int) (group string) {
	t.Helper()
	count := func(list []kmsg.TaskIDs) (n int) {
		for _, tasks := range list {
			n += len(tasks.Partitions)
		}
		return n
	}
	var g kmsg.StreamsGroupDescribeResponseGroup
	settled := within(patience, func() bool {
		g = w.describe(t)
		group = fmt.Sprintln("epoch", g.Epoch)
		even, copies := true, 0
		for _, m := range g.Members {
			even = even && count(m.Assignment.ActiveTasks) == 8/members
			copies += count(m.Assignment.StandbyTasks)
			group += fmt.Sprintln(m.MemberID, m.MemberEpoch, text(m.InstanceID), m.ProcessID, m.UserEndpoint, m.Assignment, m.TargetAssignment)
		}
		return g.State == "Stable" && len(g.Members) == members && even && copies == standbys
	})
	if !settled {
		t.Fatalf("waited for %d members with %d standby tasks: %+v", members, standbys, g)
	}
	return sortedLines(group)
}
