//go:build slow

package acceptance

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
	"ottla/internal/protocol"
	"ottla/internal/queue/state"
)

// A worker fetches partition 0 of a topic for share group "g".
type worker struct {
	*wire
	id    string
	topic [16]byte
	epoch int32
}

// startQueue starts a broker on which group "g" has yet to read the three records of topic "t". It
// returns how to connect a member.
func startQueue(t *testing.T, settings ...string) (*ottla.Broker, func(id string) *worker) {
	properties := map[string]string{"share.coordinator.state.topic.num.partitions": "1", "ottla.console.listener": "127.0.0.1:0"}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		properties[key] = value
	}
	b := start(t, ottla.Config{Properties: properties})
	w := dial(t, b.Addr())
	topic := w.createTopics(newTopic("t"))[0].TopicID
	w.produce("t", newBatch("a", "b", "c").bytes())
	await(t, "NONE", func() string {
		metadataCreating := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("__share_group_state")}}}
		call[*kmsg.MetadataResponse](w, metadataCreating)
		return errorName(call[*kmsg.InitializeShareGroupStateResponse](w, &kmsg.InitializeShareGroupStateRequest{
			GroupID: "g", Topics: []kmsg.InitializeShareGroupStateRequestTopic{{TopicID: topic, Partitions: make([]kmsg.InitializeShareGroupStateRequestTopicPartition, 1)}},
		}).Topics[0].Partitions[0].ErrorCode)
	})
	return b, func(id string) *worker { return &worker{wire: dial(t, b.Addr()), id: id, topic: topic} }
}

// request returns the worker's next ShareFetch. It acknowledges the offsets from 0 on with types.
func (w *worker) request(types ...int8) *kmsg.ShareFetchRequest {
	var p kmsg.ShareFetchRequestTopicPartition
	if len(types) > 0 {
		p.AcknowledgementBatches = []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{{LastOffset: int64(len(types) - 1), AcknowledgeTypes: types}}
	}
	w.epoch++
	return &kmsg.ShareFetchRequest{
		Version: 2, GroupID: kmsg.StringPtr("g"), MemberID: &w.id, ShareSessionEpoch: w.epoch - 1, MaxWaitMillis: 60_000, MaxBytes: 1 << 20, MaxRecords: 100, BatchSize: 100,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: w.topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{p}}},
	}
}

// fetch returns the errors of an answer, and its acquired records as "0-2x1".
func (w *worker) fetch(req *kmsg.ShareFetchRequest) string {
	resp := call[*kmsg.ShareFetchResponse](w.wire, req)
	var out []string
	note := func(where string, code int16) {
		if code != 0 {
			out = append(out, where+errorName(code))
		}
	}
	note("", resp.ErrorCode)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			note("partition: ", p.ErrorCode)
			note("acknowledgement: ", p.AcknowledgeErrorCode)
			for _, r := range p.AcquiredRecords {
				out = append(out, fmt.Sprintf("%d-%dx%d", r.FirstOffset, r.LastOffset, r.DeliveryCount))
			}
		}
	}
	return strings.Join(out, " ")
}

// TestQueue: records go to one member, and to the next when that one's connection ends. Operators
// see what is in flight.
func TestQueue(t *testing.T) {
	b, join := startQueue(t)
	first, second := join("first"), join("second")
	equal(t, "first", first.fetch(first.request()), "0-2x1")
	equal(t, "second", second.fetch(second.request()), "")
	equal(t, "another's record", second.fetch(second.request(state.Accept)), "acknowledgement: INVALID_RECORD_STATE")
	equal(t, "a renewal that is not announced", first.fetch(first.request(state.Renew)), "acknowledgement: INVALID_REQUEST")
	equal(t, "accept and release", first.fetch(first.request(state.Accept, state.Release)), "1-1x2")

	p := call[*protocol.DescribeQueuesResponse](first.wire, &protocol.DescribeQueuesRequest{Group: "g"}).Partitions[0]
	equal(t, "in flight", words(p.Topic, p.Acquired, p.OldestMs >= 0), "t 2 true")
	text := metrics(t, b)
	for _, line := range []string{
		`ottla_share_unfinished_records{group="g",state="acquired",topic="t"} 2`, `ottla_share_records_total{event="delivered"} 4`, `ottla_share_sessions 2`,
	} {
		if !strings.Contains(text, line+"\n") {
			t.Errorf("the metrics lack %s", line)
		}
	}

	first.conn.Close()
	waiting := second.request()
	waiting.MinBytes = 1
	equal(t, "after the first has gone", second.fetch(waiting), "1-1x3 2-2x2")
}

func TestBadShareFetch(t *testing.T) {
	_, join := startQueue(t)
	for name, c := range map[string]struct {
		spoil func(*kmsg.ShareFetchRequest)
		want  string
	}{
		"no group":          {func(r *kmsg.ShareFetchRequest) { r.GroupID = nil }, "INVALID_REQUEST"},
		"long member id":    {func(r *kmsg.ShareFetchRequest) { *r.MemberID = strings.Repeat("m", 37) }, "INVALID_REQUEST"},
		"unknown mode":      {func(r *kmsg.ShareFetchRequest) { r.ShareAcquireMode = 2 }, "INVALID_REQUEST"},
		"renews and waits":  {func(r *kmsg.ShareFetchRequest) { r.IsRenewAck = true }, "INVALID_REQUEST"},
		"no session":        {func(r *kmsg.ShareFetchRequest) { r.ShareSessionEpoch = 7 }, "SHARE_SESSION_NOT_FOUND"},
		"negative limits":   {func(r *kmsg.ShareFetchRequest) { r.MaxRecords, r.MaxBytes = -1, -1 }, ""},
		"unknown topic":     {func(r *kmsg.ShareFetchRequest) { r.Topics[0].TopicID[0]++ }, "partition: UNKNOWN_TOPIC_ID"},
		"unknown partition": {func(r *kmsg.ShareFetchRequest) { r.Topics[0].Partitions[0].Partition = -1 }, "partition: UNKNOWN_TOPIC_OR_PARTITION"},
		"unknown group":     {func(r *kmsg.ShareFetchRequest) { *r.GroupID = "other" }, "partition: UNKNOWN_SERVER_ERROR"},
	} {
		w := join(name)
		req := w.request()
		c.spoil(req)
		equal(t, name, w.fetch(req), c.want)
	}
}

// TestQueueQuota: consumer_byte_rate counts for share groups, and costs no record its delivery.
func TestQueueQuota(t *testing.T) {
	b, join := startQueue(t)
	w := join("greedy")
	w.clientID = w.id
	adm := adminOf(t, b)
	if _, err := adm.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &w.id}}, Ops: []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 1}},
	}}); err != nil {
		t.Fatal(err)
	}
	w.createTopics(newTopic("later")) // then the broker has applied the quota, too
	resp := call[*kmsg.ShareFetchResponse](w.wire, w.request())
	equal(t, "throttled, ranges", words(resp.ThrottleMillis > 5000, len(resp.Topics[0].Partitions[0].AcquiredRecords)), "true 1")
}

// TestQueueRights: a member that loses its right to the topic loses it within its session.
func TestQueueRights(t *testing.T) {
	b, join := startQueue(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
	w := join("a")
	equal(t, "allowed", w.fetch(w.request()), "0-2x1")
	_, err := adminOf(t, b).CreateACLs(t.Context(), kadm.NewACLs().Topics("t").ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:*").Operations(kadm.OpAll))
	must(t, err)
	await(t, "partition: TOPIC_AUTHORIZATION_FAILED", func() string {
		req := w.request()
		req.Topics = nil
		return w.fetch(req)
	})
	equal(t, "accept", w.fetch(w.request(state.Accept)), "partition: TOPIC_AUTHORIZATION_FAILED acknowledgement: TOPIC_AUTHORIZATION_FAILED")
	equal(t, "described", words(call[*protocol.DescribeQueuesResponse](w.wire, &protocol.DescribeQueuesRequest{Group: "g"}).Partitions), "[]")
}
