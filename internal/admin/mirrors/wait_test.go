package mirrors

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestDescribeAbsent(t *testing.T) {
	resp := &kmsg.MetadataResponse{
		Brokers: []kmsg.MetadataResponseBroker{{NodeID: 2}},
		Topics:  []kmsg.MetadataResponseTopic{{Partitions: []kmsg.MetadataResponseTopicPartition{{Replicas: []int32{3, 2}}, {Replicas: []int32{1, 3}}}}},
	}
	if got, want := describeAbsent(resp), "; brokers [1 3] are not in service: start them"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: 1}, kmsg.MetadataResponseBroker{NodeID: 3})
	if got := describeAbsent(resp); got != "" {
		t.Errorf("got %q while all brokers are in service", got)
	}
}
