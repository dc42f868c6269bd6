package broker_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
	"ottla/internal/broker/hosting"
	"ottla/test/testnode"
)

// While a slow disk creates replicas, a Produce waits for all of them together, and a Fetch as long
// as it asks to wait. Then both are served.
func TestReplicasBeingOpened(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 3
		disk, opened := testnode.NewDisk(t), make(chan struct{})
		b, connect := testnode.StartInBubble(t, disk, nil)
		disk.Inject(func(op vfs.Op) error {
			if strings.Contains(op.Path, "/slow-") {
				<-opened
			}
			return nil
		})
		producer, consumer := connect(), connect()
		defer b.Close()
		topic := producer.CreateTopic("slow", partitions)

		fetch := testnode.FetchRequest(0, testnode.InitialEpoch, testnode.From(topic, 0, 0))
		fetch.MaxWaitMillis = 60_000
		consumer.Send(fetch)

		req := testnode.ProduceRequest(topic, 0, testnode.Batch(10))
		for p := int32(1); p < partitions; p++ {
			req.Topics = append(req.Topics, testnode.ProduceRequest(topic, p, testnode.Batch(10)).Topics...)
		}
		began := time.Now()
		resp := testnode.Ask[*kmsg.ProduceResponse](producer, req)
		if took := time.Since(began); took != hosting.ReadyWait {
			t.Errorf("the producer waited for %s, want %s", took, hosting.ReadyWait)
		}
		for i := range resp.Topics {
			if code := resp.Topics[i].Partitions[0].ErrorCode; code != kerr.NotLeaderForPartition.Code {
				t.Errorf("partition %d: error code %d, want NOT_LEADER_OR_FOLLOWER", i, code)
			}
		}

		close(opened)
		one := testnode.Batch(10)
		producer.Produce(topic, 0, one)
		if d := cmp.Diff(map[int32]int{0: len(one)}, testnode.Fetched(testnode.ResponseTo[*kmsg.FetchResponse](consumer, fetch))); d != "" {
			t.Errorf("bytes by partition (-want +got):\n%s", d)
		}
	})
}
