package broker_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/test/testnode"
)

// joinStreams turns a heartbeat into the first of a member that reads topic t.
func joinStreams(r *kmsg.StreamsGroupHeartbeatRequest, changelogs ...kmsg.TopicInfo) {
	none := []kmsg.TaskIDs{}
	r.MemberEpoch, r.RebalanceTimeoutMillis, r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = 0, 6000, none, none, none
	r.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
		{SubtopologyID: "0", SourceTopics: []string{"t"}, StateChangelogTopics: changelogs}}}
}

// A streams group gives its members no rights on topics that they do not have themselves.
func TestRightsOfStreamsGroups(t *testing.T) {
	var denied atomic.Int32 // an operation on topic "log" and on the cluster
	o := testnode.Options(t, testnode.NewDisk(t), map[string]string{"offsets.topic.num.partitions": "1", "num.partitions": "2",
		"group.streams.heartbeat.interval.ms": "1", "group.streams.min.heartbeat.interval.ms": "1"})
	b, metrics := testnode.StartWith(t, o), o.Registerer.(prometheus.Gatherer)
	b.Broker().Authorizer().Decide = func(ctx context.Context, op auth.Operation, kind auth.ResourceType, name string) bool {
		return auth.IsNode(ctx) || int32(op) != denied.Load() || kind != auth.Cluster && name != "log"
	}
	b.Broker().Topics.Create(t.Context(), []kmsg.CreateTopicsRequestTopic{b.Broker().Topics.NewTopic("t"), b.Broker().Topics.NewTopic(records.GroupTopic)})
	join := &kmsg.StreamsGroupHeartbeatRequest{Version: 1, Group: "g", MemberID: "m"}
	joinStreams(join, kmsg.TopicInfo{Topic: "log"})
	status := func() string {
		return fmt.Sprint(exchangeOnce(t, b.Addr(""), join).(*kmsg.StreamsGroupHeartbeatResponse).Status)
	}

	denied.Store(int32(auth.Create))
	testnode.Await(t, "the member learns that it may not create its changelog", func() bool {
		return strings.Contains(status(), "creating log failed with TOPIC_AUTHORIZATION_FAILED")
	})
	if b.View().Image().TopicByName("log") != nil {
		t.Fatal("the changelog was created all the same")
	}
	testnode.Await(t, "the metrics show that the group cannot run", func() bool {
		all, err := metrics.Gather()
		return err == nil && strings.Contains(fmt.Sprint(all), "NotReady")
	})

	denied.Store(int32(auth.Describe))
	for _, req := range []kmsg.Request{join, &kmsg.StreamsGroupDescribeRequest{Version: 1, Groups: []string{"g"}}} {
		resp := exchangeOnce(t, b.Addr(""), req)
		if !protocol.HasCode(resp, kerr.TopicAuthorizationFailed.Code) || strings.Contains(string(resp.AppendTo(nil)), "log") {
			t.Errorf("without the right to describe the changelog: %+v", resp)
		}
	}

	denied.Store(0)
	testnode.Await(t, "the changelog is created", func() bool {
		return !strings.Contains(status(), "missing") && b.View().Image().TopicByName("log") != nil
	})
	if n := b.View().Image().TopicByName("log").PartitionCount(); n != 2 {
		t.Errorf("the changelog has %d partitions, and its input 2", n)
	}
}
