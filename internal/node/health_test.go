package node_test

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/node"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/test/testnode"
)

// TestHealthOfFailedDirectory: a broker whose disk fails is out of service, but need not be
// restarted. The disk's partitions are offline. Metrics and ottla's own client report that.
func TestHealthOfFailedDirectory(t *testing.T) {
	disk := testnode.NewDisk(t)
	for _, dir := range []string{"/a", "/b"} {
		if err := disk.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	o := testnode.Options(t, disk, map[string]string{"log.dirs": "/a,/b", "metadata.log.dir": "/data"})
	registry := prometheus.NewRegistry()
	o.Registerer = registry
	b, err := node.Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close() // it returns the disk's error
	c := testnode.Dial(t, b)
	c.CreateTopic("t", 2) // one partition in each directory
	if problems := b.Problems(); len(problems) > 0 {
		t.Fatalf("at first: %+v", problems)
	}
	testnode.BreakDisk(disk, "/b")
	c.CreateTopic("u", 2) // the broker notices the failure
	wrong := func() (kinds string) {
		for _, p := range b.Problems() {
			kinds += string(p.Kind) + " "
		}
		return kinds
	}
	defer func() { t.Log(wrong()) }()
	testnode.Await(t, "the failed directory and its partitions to be told of", func() bool { return wrong() == "log_dir_failed offline_partitions " })
	problems := b.Problems()
	if !strings.Contains(problems[0].What, "/b") || !strings.Contains(problems[0].Means, syscall.EIO.Error()) || problems[0].Since.IsZero() {
		t.Errorf("the directory's problem is %+v", problems[0])
	}
	if health.Ready(problems) == nil || b.Live() != nil {
		t.Errorf("ready %v, live %v; want only live", health.Ready(problems), b.Live())
	}
	resp := testnode.Ask[*protocol.DescribeHealthResponse](c, new(protocol.DescribeHealthRequest))
	if len(resp.Problems) != 2 || resp.Problems[0].What != problems[0].What || resp.Problems[0].Severity != "critical" || !resp.Problems[0].OfNode || resp.Problems[1].OfNode {
		t.Errorf("a client is told %+v", resp.Problems)
	}
	for name, want := range map[string]float64{"ottla_log_dirs_offline": 1, "ottla_controller_active": 1} {
		if got := gauge(t, registry, name); got != want {
			t.Errorf("%s is %v, want %v", name, got, want)
		}
	}
	// One of t, and one of u unless the failure was noticed before u was placed.
	if n := gauge(t, registry, "ottla_controller_offline_partitions"); n != 1 && n != 2 {
		t.Errorf("%v partitions are offline", n)
	}
	if free := gauge(t, registry, "ottla_log_dir_free_bytes"); free <= 0 {
		t.Errorf("free space is %v", free)
	}
}

// TestHealthNamesSetAside: a directory that was set aside is reported until it is discarded. It
// does not make the node unhealthy.
func TestHealthNamesSetAside(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stray = "/data/gone-0.0123456789abcdef0123456789abcdef-stray"
		disk := testnode.NewDisk(t)
		if err := disk.MkdirAll(stray, 0o755); err != nil {
			t.Fatal(err)
		}
		b, _ := testnode.StartInBubble(t, disk, nil)
		defer b.Close()
		time.Sleep(2 * time.Second)
		problems := b.Problems()
		if len(problems) != 1 || problems[0].Kind != health.SetAside || !strings.Contains(problems[0].Means, "gone-0.") || !health.Healthy(problems) {
			t.Errorf("problems are %+v", problems)
		}
		if err := disk.RemoveAll(stray); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if problems := b.Problems(); len(problems) > 0 {
			t.Errorf("afterwards, problems are %+v", problems)
		}
	})
}

// TestHealthNamesHangingTransaction: a transaction that nobody ends is reported once it has held
// readers up for longer than any transaction may.
func TestHealthNamesHangingTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := testnode.StartInBubble(t, testnode.NewDisk(t), map[string]string{"transaction.partition.verification.enable": "false", "transaction.max.timeout.ms": "60000"})
		defer b.Close()
		c := connect()
		defer c.Conn.Close()
		topic := c.CreateTopic("t", 1)
		records := record.NewBuilder(nil, record.BatchOptions{Flags: record.FlagTransactional, Producer: &record.ProducerState{ID: 7}})
		records.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("ghost")})
		req := testnode.ProduceRequest(topic, 0, records.Bytes())
		req.Version, req.Topics[0].Topic, req.TransactionID = 11, "t", kmsg.StringPtr("ghost")
		if code := testnode.Ask[*kmsg.ProduceResponse](c, req).Topics[0].Partitions[0].ErrorCode; code != 0 {
			t.Fatal(kerr.ErrorForCode(code))
		}
		time.Sleep(time.Minute)
		if problems := b.Problems(); len(problems) > 0 {
			t.Errorf("after a minute: %+v", problems)
		}
		time.Sleep(time.Minute)
		problems := b.Problems()
		if len(problems) != 1 || problems[0].Kind != health.HangingTxn || !strings.Contains(problems[0].Means, "t-0") || health.Healthy(problems) {
			t.Errorf("problems are %+v", problems)
		}
	})
}

// gauge returns the first value of a metric.
func gauge(t *testing.T, from prometheus.Gatherer, name string) float64 {
	t.Helper()
	families, err := from.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == name {
			return f.Metric[0].GetGauge().GetValue()
		}
	}
	t.Fatalf("there is no metric %s", name)
	return 0
}
