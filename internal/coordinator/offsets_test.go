package coordinator

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestDeleteOfARepeatedPartition: a partition gets one tombstone, however often a request names it.
func TestDeleteOfARepeatedPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		want(t, "commit", commitCode(b.ask(commit("g", 5))()), 0)
		_, before := b.logOf("g").Bounds()
		topic := kmsg.OffsetDeleteRequestTopic{Topic: "t", Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 100)}
		req := &kmsg.OffsetDeleteRequest{Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{topic, topic}}
		want(t, "the last result", b.ask(req)().(*kmsg.OffsetDeleteResponse).Topics[1].Partitions[99].ErrorCode, 0)
		_, after := b.logOf("g").Bounds()
		want(t, "tombstones", after-before, 1)
		want(t, "offset", b.committed("g"), "-1")
	})
}
