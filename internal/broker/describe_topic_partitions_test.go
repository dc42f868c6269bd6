package broker_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/testnode"
)

// A limit of 0 would make the client ask for ever, so it counts as 1, as with Apache. A cursor must
// be one that the broker can have returned.
func TestDescribeTopicPartitionsPages(t *testing.T) {
	b := testnode.Start(t, testnode.NewDisk(t), nil)
	c := testnode.Dial(t, b)
	c.CreateTopic("t", 3)
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.ResponsePartitionLimit = 0
	var got []int32
	for range 5 {
		resp := testnode.Ask[*kmsg.DescribeTopicPartitionsResponse](c, req)
		for i := range resp.Topics {
			for _, p := range resp.Topics[i].Partitions {
				got = append(got, p.Partition)
			}
		}
		if resp.NextCursor == nil {
			break
		}
		req.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: resp.NextCursor.Topic, Partition: resp.NextCursor.Partition}
	}
	if len(got) != 3 || got[0] != 0 || got[1] != 1 || got[2] != 2 {
		t.Errorf("partitions %v, want 0, 1, 2", got)
	}
	req.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "t"}}
	for _, cursor := range []kmsg.DescribeTopicPartitionsRequestCursor{{Topic: "t", Partition: -1}, {Topic: "a"}, {Topic: "u"}} {
		req.Cursor = &cursor
		resp := testnode.Ask[*kmsg.DescribeTopicPartitionsResponse](c, req)
		if len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != kerr.InvalidRequest.Code {
			t.Errorf("a cursor at %s-%d was answered with %+v, want INVALID_REQUEST", cursor.Topic, cursor.Partition, resp.Topics)
		}
	}
}
