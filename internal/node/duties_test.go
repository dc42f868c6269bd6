package node_test

import (
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/base/duty"
	"ottla/internal/base/vfs"
	"ottla/internal/observe/health"
	"ottla/internal/protocol/handshake"
	"ottla/internal/transport/memnet"
	"ottla/test/testnode"
)

// One read of a lone node hangs. The operator is told, and may restart the node. Producers go on.
func TestHungReadIsCriticalAndBlocksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, network := testnode.NewDisk(t), memnet.New()
		b, connect, err := testnode.StartIn(t, network, testnode.Options(t, disk, map[string]string{"listeners": "PLAINTEXT://node:9092,CONTROLLER://node:9093"}))
		if err != nil {
			t.Fatal(err)
		}
		defer testnode.MustClose(t, b)
		producer, consumer := connect(), connect()
		defer producer.Conn.Close()
		defer consumer.Conn.Close()
		old, fresh := producer.CreateTopic("old", 1), producer.CreateTopic("fresh", 1)
		for range 10 {
			producer.Produce(old, 0, testnode.Batch(100_000))
		}
		resume := make(chan struct{})
		disk.DropCaches()
		disk.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpPrefetch && strings.Contains(op.Path, "/old-0/") {
				<-resume
			}
			return nil
		})
		fetch := testnode.FetchRequest(0, testnode.FinalEpoch, testnode.From(old, 0, 0))
		consumer.Send(fetch)
		for began := time.Now(); time.Since(began) < 30*time.Second; time.Sleep(time.Second) {
			sent := time.Now()
			producer.Produce(fresh, 0, testnode.Batch(100_000))
			if waited := time.Since(sent); waited > 5*time.Second {
				t.Errorf("a producer of another topic has waited for %v", waited)
			}
		}

		client, err := kgo.NewClient(append(admin.ClientOptions("test"), kgo.SeedBrokers("node:9092"), handshake.Dialer(network.Dialer("client")))...)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		cluster := admin.New(client, time.Minute)
		h, err := cluster.Health(t.Context())
		if err != nil || h.Healthy || len(h.Problems) != 1 || h.Problems[0].Duty != duty.DiskRead || !strings.Contains(h.Problems[0].Means, "/old-0/") {
			t.Errorf("health is %+v, error %v; want only the read of old-0", h, err)
		}
		if plan, err := admin.PlanRestart(t.Context(), cluster); err != nil || plan.Blocked != nil {
			t.Errorf("a restart is blocked by %v, error %v", plan.Blocked, err)
		}
		if ready := health.Ready(b.Problems()); ready != nil || b.Live() != nil {
			t.Errorf("ready %v, live %v", ready, b.Live())
		}
		close(resume)
		if got := testnode.Fetched(testnode.ResponseTo[*kmsg.FetchResponse](consumer, fetch)); got[0] < 100_000 {
			t.Errorf("the consumer gets %v", got)
		}
		if problems := b.Problems(); len(problems) > 0 {
			t.Errorf("after the read has returned: %+v", problems)
		}
	})
}

// A pass of retention fails, at the default of one in five minutes. The warning comes within two
// minutes of that pass, and ends within a minute of its cause.
func TestFailingRetentionIsAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := testnode.NewDisk(t)
		b, connect := testnode.StartInBubble(t, disk, nil)
		defer testnode.MustClose(t, b)
		c := connect()
		defer c.Conn.Close()
		c.Produce(c.CreateTopic("t", 1, "retention.ms", "1000"), 0, testnode.Batch(100))
		time.Sleep(time.Minute)
		var repaired atomic.Bool
		disk.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpOpen && strings.Contains(op.Path, "/t-0/00000000000000000001.log") && !repaired.Load() {
				return syscall.EMFILE
			}
			return nil
		})
		time.Sleep(6 * time.Minute)
		problems := b.Problems()
		isRetention := func(p health.Problem) bool { return p.Duty == duty.Retention && strings.Contains(p.Means, "t-0") }
		if !slices.ContainsFunc(problems, isRetention) || !health.Healthy(problems) {
			t.Errorf("problems are %+v, want a warning of the retention of t-0", problems)
		}
		repaired.Store(true)
		time.Sleep(time.Minute)
		if problems := b.Problems(); len(problems) > 0 {
			t.Errorf("afterwards: %+v", problems)
		}
	})
}
