package controller

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/testenv"
)

// TestLongRequests: a request of some megabytes that names very much is answered at once. While the
// controller evaluates it, nobody else in the cluster is answered.
func TestLongRequests(t *testing.T) {
	testenv.Long(t)
	replicas := creationOf("t")
	replicas.Topics[0].NumPartitions, replicas.Topics[0].ReplicationFactor = -1, -1
	assignment := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
	for id := range int32(500_000) {
		assignment.Replicas = append(assignment.Replicas, id)
	}
	replicas.Topics[0].ReplicaAssignment = append(replicas.Topics[0].ReplicaAssignment, assignment)

	keys := alterationOf("t")
	for i := range 150_000 {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Op = fmt.Sprintf("%06d", i), kmsg.IncrementalAlterConfigOpDelete
		keys.Resources[0].Configs = append(keys.Resources[0].Configs, c)
	}

	policies := creationOf("t")
	items := make([]string, 5000)
	for i := range items {
		items[i] = fmt.Sprintf("%05d", i)
	}
	list := strings.Join(items, ",")
	policy := kmsg.NewCreateTopicsRequestTopicConfig()
	policy.Name, policy.Value = "cleanup.policy", &list
	policies.Topics[0].Configs = append(policies.Topics[0].Configs, policy)
	for i := range 600 {
		topic := policies.Topics[0]
		topic.Topic = fmt.Sprint(i)
		policies.Topics = append(policies.Topics, topic)
	}
	for _, test := range []struct {
		name string
		req  kmsg.Request
	}{{"replicas", replicas}, {"keys", keys}, {"items of a list", policies}} {
		t.Run(test.name, func(t *testing.T) {
			s := racked(t, "a")
			s.ask(creationOf("u"))
			began := time.Now()
			s.ask(test.req)
			if took := time.Since(began); took > 10*time.Second {
				t.Errorf("it took %v", took)
			}
		})
	}
}

// TestRepeatedReassignment: a request names the same partition again and again, each time with
// other replicas. That must not fill the metadata log.
func TestRepeatedReassignment(t *testing.T) {
	s := racked(t, "ab")
	s.ask(creationOf("t"))
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.SetVersion(req.MaxVersion())
	topic := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	topic.Topic = "t"
	for i := range int32(100) {
		p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
		p.Replicas = []int32{i % 2}
		topic.Partitions = append(topic.Partitions, p)
	}
	req.Topics = append(req.Topics, topic)
	before := s.img.Offset
	s.ask(req)
	if records := s.img.Offset - before; records > 1 {
		t.Errorf("%d records", records)
	}
}

// TestListGrowsTooLong: each string of a request is short enough for Apache Kafka to read, but a
// list to which several requests append is not. Its nodes and clients could not read the record, or
// the answer to DescribeConfigs.
func TestListGrowsTooLong(t *testing.T) {
	s := racked(t, "a")
	s.ask(creationOf("t"))
	for i, want := range []int16{0, kerr.InvalidConfig.Code} {
		req, items := alterationOf("t"), make([]string, 4000)
		for j := range items {
			items[j] = fmt.Sprintf("%d:%d", i, j)
		}
		c, list := kmsg.NewIncrementalAlterConfigsRequestResourceConfig(), strings.Join(items, ",")
		c.Name, c.Op, c.Value = "leader.replication.throttled.replicas", kmsg.IncrementalAlterConfigOpAppend, &list
		req.Resources[0].Configs = append(req.Resources[0].Configs, c)
		if got := s.ask(req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode; got != want {
			t.Errorf("list %d: error code %d, want %d", i+1, got, want)
		}
	}
}

// alterationOf returns a request that changes nothing of a topic yet.
func alterationOf(topic string) *kmsg.IncrementalAlterConfigsRequest {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.SetVersion(req.MaxVersion())
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeTopic, topic
	req.Resources = append(req.Resources, r)
	return req
}
