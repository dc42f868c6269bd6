package broker_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
	"ottla/internal/broker/hosting"
	"ottla/test/testnode"
)

// TestOpeningReplicaHoldsNoOtherAppend: a Produce waits for a replica that is being opened. Its
// batch for an earlier partition is committed meanwhile.
func TestOpeningReplicaHoldsNoOtherAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, opened := testnode.NewDisk(t), make(chan struct{})
		b, connect := testnode.StartInBubble(t, disk, map[string]string{"ottla.acks.durable": "true"})
		defer b.Close()
		defer close(opened)
		producer, consumer := connect(), connect()
		topic := producer.CreateTopic("t", 1)
		producer.Produce(topic, 0, testnode.Batch(10))
		disk.Inject(func(op vfs.Op) error {
			if strings.Contains(op.Path, "/slow-") {
				<-opened
			}
			return nil
		})
		req := testnode.ProduceRequest(topic, 0, testnode.Batch(10))
		req.Topics = append(req.Topics, testnode.ProduceRequest(producer.CreateTopic("slow", 1), 0, testnode.Batch(10)).Topics...)
		producer.Send(req)
		time.Sleep(hosting.ReadyWait / 2)
		fetch := testnode.FetchRequest(0, -1, testnode.From(topic, 0, 0))
		if hw := testnode.Ask[*kmsg.FetchResponse](consumer, fetch).Topics[0].Partitions[0].HighWatermark; hw != 2 {
			t.Errorf("the high watermark is %d, want 2", hw)
		}
	})
}
