package node_test

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/vfs"
	"ottla/internal/node"
	"ottla/internal/observe/health"
	"ottla/internal/observe/history"
	"ottla/internal/protocol"
	"ottla/internal/protocol/handshake"
	"ottla/internal/transport/memnet"
	"ottla/test/testenv"
	"ottla/test/testnode"
)

func problemsOf(b *node.Node) (text string) {
	for _, p := range b.Problems() {
		text += p.What + ": " + p.Means
	}
	return text
}

// writtenTo returns the bytes that the charts have of a topic.
func writtenTo(c *testnode.Client, topic string) float32 {
	req := &protocol.DescribeHistoryRequest{Kind: int16(history.Topic), Span: int16(history.Week), EndMs: time.Now().UnixMilli(), Names: []string{topic}, Totals: true}
	for _, s := range testnode.Ask[*protocol.DescribeHistoryResponse](c, req).Series {
		return history.Decode(s.Values)[history.Written]
	}
	return 0
}

// A file of the charts that cannot be written delays no request, also none for the charts. Health
// reports it, until the file is written.
func TestChartsOnAFailingDisk(t *testing.T) {
	for _, x := range []struct {
		name, says string
		err        error // nil: the write hangs
	}{
		{"full", "cannot save its charts", syscall.ENOSPC}, {"failing", "cannot save its charts", syscall.EIO}, {"stalled", history.FilePrefix, nil},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, resume := testnode.NewDisk(t), make(chan struct{})
				b, connect := testnode.StartInBubble(t, disk, nil)
				defer testnode.MustClose(t, b)
				c := connect()
				defer c.Conn.Close()
				topic, batch := c.CreateTopic("t", 1), testnode.Batch(1000)
				disk.Inject(func(op vfs.Op) error {
					if op.Kind != vfs.OpWrite || !strings.Contains(op.Path, history.FilePrefix) {
						return nil
					}
					if x.err == nil {
						<-resume
					}
					return x.err
				})
				for i := range 6 {
					time.Sleep(10 * time.Second)
					sent := time.Now()
					c.Produce(topic, 0, batch)
					if got := writtenTo(c, "t"); got != float32((i+1)*len(batch)) || time.Since(sent) > 100*time.Millisecond {
						t.Errorf("after %v the charts have %v bytes of %d batches", time.Since(sent), got, i+1)
					}
				}
				if got := problemsOf(b); !strings.Contains(got, x.says) {
					t.Errorf("health says %q", got)
				}
				disk.Inject(nil)
				close(resume)
				time.Sleep(15 * time.Second)
				if got := problemsOf(b); got != "" {
					t.Errorf("with an intact disk, health says %q", got)
				}
			})
		})
	}
}

func TestCorruptChartsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, batch := testnode.NewDisk(t), testnode.Batch(1000)
		b, connect := testnode.StartInBubble(t, disk, nil)
		c := connect()
		c.Produce(c.CreateTopic("t", 1), 0, batch)
		c.Conn.Close()
		testnode.MustClose(t, b)
		if err := disk.Flip("/data/"+history.FilePrefix+"week", 20, 1); err != nil {
			t.Fatal(err)
		}

		b, connect = testnode.StartInBubble(t, disk, nil)
		defer testnode.MustClose(t, b)
		c = connect()
		defer c.Conn.Close()
		if got := problemsOf(b); !strings.Contains(got, "has lost a part of its charts") || !strings.Contains(got, "charts-week") || health.Ready(b.Problems()) != nil {
			t.Errorf("health says %q", got)
		}
		if got := writtenTo(c, "t"); got != float32(len(batch)) {
			t.Errorf("the week has %v bytes, though the hour is intact", got)
		}
	})
}

// The forecast for a disk follows the retention of the topic that fills it, in health and in what
// the commands and the console read.
func TestDiskForecastFollowsRetention(t *testing.T) {
	testenv.Slow(t)
	for retention, want := range map[string]string{"-1": admin.Filling, "1200000": admin.Stable} {
		synctest.Test(t, func(t *testing.T) {
			disk, network := testnode.NewDisk(t), memnet.New()
			disk.SetCapacity(100 << 30) // the node's own files, which also grow, would take years
			b, connect, err := testnode.StartIn(t, network, testnode.Options(t, disk, map[string]string{"listeners": "PLAINTEXT://node:9092,CONTROLLER://node:9093"}))
			if err != nil {
				t.Fatal(err)
			}
			defer testnode.MustClose(t, b)
			c := connect()
			defer c.Conn.Close()
			client, err := kgo.NewClient(append(admin.ClientOptions("test"), kgo.SeedBrokers("node:9092"), handshake.Dialer(network.Dialer("client")))...)
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			dir := func() admin.LogDir {
				brokers, err := admin.New(client, time.Minute).Brokers(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				return brokers[0].Dirs[0]
			}
			if got := dir().Outlook; got != admin.UnknownOutlook {
				t.Errorf("at the start the disk is %s", got)
			}
			topic := c.CreateTopic("t", 1, "retention.ms", retention, "segment.bytes", "1048576")
			before, began := dir(), time.Now()
			for range 12 * 6 {
				c.Produce(topic, 0, testnode.Batch(200_000))
				time.Sleep(10 * time.Second)
			}
			got := dir()
			if got.Outlook != want {
				t.Fatalf("with retention.ms=%s the disk is %+v", retention, got)
			}
			perSecond := float64(before.FreeBytes-got.FreeBytes) / time.Since(began).Seconds()
			if left := float64(got.FreeBytes) / perSecond; want == admin.Filling && (float64(*got.FullInSeconds) < 0.9*left || float64(*got.FullInSeconds) > 1.1*left) {
				t.Errorf("the disk is full in %d s, want about %.0f", *got.FullInSeconds, left)
			}
		})
	}
}
