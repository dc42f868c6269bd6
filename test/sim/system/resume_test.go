//go:build slow

package system

import (
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// resume has each broker asked for the last acknowledged record of partition 0 of a topic, as by a
// consumer with stale metadata that takes the partition over from another. A former leader must not
// respond with OFFSET_OUT_OF_RANGE: the consumer would reset its position.
func resume(r *run, s step) {
	p := r.topic(s.text("topic")).partition(0)
	var consumers sync.WaitGroup
	for broker := range int32(r.brokers) {
		consumers.Go(func() {
			c := r.newClient()
			defer c.close()
			c.versions[kmsg.Fetch] = 10 // followers refuse this version
			r.during(s, 200*time.Millisecond, func() bool {
				c.resumeAt(broker+1, p)
				return !r.history.isDeleted(p)
			})
		})
	}
	consumers.Wait()
}

func (c *client) resumeAt(broker int32, p *partition) {
	from := kmsg.NewFetchRequestTopicPartition()
	from.Partition, from.PartitionMaxBytes = p.index, 1
	c.history.update(func() {
		for _, e := range p.entries {
			from.FetchOffset = max(from.FetchOffset, e.offset)
		}
	})
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.SessionEpoch = -1, -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: p.topicName, Partitions: []kmsg.FetchRequestTopicPartition{from}}}
	resp, err := call[*kmsg.FetchResponse](c, broker, req)
	if !errors.Is(err, kerr.OffsetOutOfRange) || from.FetchOffset < resp.Topics[0].Partitions[0].LogStartOffset {
		return
	}
	if !c.history.isLossy(p) && !get(c.history, func() bool { return p.deleted || p.mirrored != nil }) {
		c.fail("out-of-range", "node %d calls offset %d of %v out of range, which was acknowledged", broker, from.FetchOffset, p)
	}
}
