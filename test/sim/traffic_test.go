//go:build slow

package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/protocol"
)

// TestTraffic: the leader of a partition tells what clients write to it, and the controller how
// long that took, until nobody writes any more.
func TestTraffic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 2)
		topic := w.createReplicated("t", 1, 1)
		look := func() (in, p99 float64) {
			for _, topic := range mustAsk[*protocol.DescribeReplicasResponse](w.leaderOf("t"), new(protocol.DescribeReplicasRequest)).Topics {
				for _, p := range topic.Partitions {
					in += p.In
				}
			}
			for _, b := range mustAsk[*protocol.DescribeBalanceResponse](w.brokers()[0], new(protocol.DescribeBalanceRequest)).Brokers {
				p99 = max(p99, b.ProduceP99)
			}
			return in, p99
		}
		for range 60 {
			w.write("t", topic, "a record")
			time.Sleep(time.Second)
		}
		if in, p99 := look(); in < 50 || in > 200 || p99 <= 0 { // bytes a second, for a batch of one record
			t.Errorf("%v bytes a second, p99 %v s", in, p99)
		}
		time.Sleep(time.Minute)
		if in, p99 := look(); in != 0 || p99 != 0 {
			t.Errorf("a minute after the last record: %v bytes a second, p99 %v s", in, p99)
		}
	})
}
