package mirror_test

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol"
	"ottla/internal/transport/memnet"
)

// A slowLink counts the connections of a mirror, each of which carries slowRate bytes a second.
type slowLink struct {
	dials, open, bytes atomic.Int64
	limit              int64 // further connections are closed at once; 0 for no limit
}

const slowRate = 32 << 10

type slowConn struct {
	net.Conn
	link   *slowLink
	closed sync.Once
}

func (l *slowLink) wrap(conn net.Conn) net.Conn {
	l.dials.Add(1)
	c := &slowConn{Conn: conn, link: l}
	if l.open.Add(1) > l.limit && l.limit > 0 {
		_ = c.Close()
	}
	return c
}

func (c *slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), slowRate/8)])
	time.Sleep(time.Duration(n) * time.Second / slowRate)
	c.link.bytes.Add(int64(n))
	return n, err
}

func (c *slowConn) Close() error {
	c.closed.Do(func() { c.link.open.Add(-1) })
	return c.Conn.Close()
}

// controlConns is the most connections of a mirror that are no lanes: to a seed, and to the broker.
const controlConns = 2

// withSlowLink runs a test in which b reaches a over a link with a round trip of 100 ms.
func withSlowLink(t *testing.T, link *slowLink, test func(a, b *cluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Second) }) // for the reads that are under way
		network := memnet.New()
		a, b := startCluster(t, network, "a", nil), startClusterWith(t, network, "b", nil, link.wrap)
		network.Delay(a.host, b.host, 50*time.Millisecond)
		test(a, b)
	})
}

// fill writes batches of 32 KiB to each of the first partitions of the topic t.
func (c *cluster) fill(partitions int32, batches int) {
	c.t.Helper()
	value := make([]byte, 32<<10)
	for range batches {
		var records []*kgo.Record
		for p := range partitions {
			records = append(records, &kgo.Record{Topic: "t", Partition: p, Value: value})
		}
		must(c.t, c.client.ProduceSync(c.t.Context(), records...).FirstErr())
	}
}

func TestConnectionsFollowTheLag(t *testing.T) {
	link := new(slowLink)
	withSlowLink(t, link, func(a, b *cluster) {
		t := a.t
		a.createTopic("t", 64)
		a.write("t", 63, "a")
		b.mirror(a, "t")
		b.awaitCopy(a, "t")
		if n := link.open.Load(); n > controlConns+1 {
			t.Errorf("%d connections without lag", n)
		}

		a.fill(64, 12)
		var mostOpen, mostDials, mostBytes int64
		for range 40 {
			time.Sleep(time.Second)
			mostOpen, mostDials, mostBytes = max(mostOpen, link.open.Load()), max(mostDials, link.dials.Swap(0)), max(mostBytes, link.bytes.Swap(0))
		}
		if mostOpen < 64 || mostOpen > controlConns+65 || mostDials > 11 || mostBytes < 60*slowRate {
			t.Errorf("with lag: up to %d connections, %d new ones a second, and the throughput of %d", mostOpen, mostDials, mostBytes/slowRate)
		}
		b.awaitCopy(a, "t")

		time.Sleep(8 * time.Minute)
		a.fill(1, 1)
		b.awaitCopy(a, "t")
		if n := link.open.Load(); n > controlConns+1 {
			t.Errorf("%d connections after the lag", n)
		}
	})
}

func TestSourceRefusesMoreConnections(t *testing.T) {
	link := &slowLink{limit: controlConns + 2}
	withSlowLink(t, link, func(a, b *cluster) {
		a.createTopic("t", 8)
		a.fill(8, 4)
		began := time.Now()
		b.mirror(a, "t")
		b.awaitCopy(a, "t")
		// A refusal is followed by a pause. Until it is known, up to three lanes start, and the
		// client of each dials twice. Without the pause the pacer would allow 40 in that time.
		const pause, dialsPerPause = 4 * time.Second, 3 * 2
		if n, took := link.dials.Load(), time.Since(began); n > 10+dialsPerPause*int64(took/pause) {
			a.t.Errorf("%d attempts to connect in %v", n, took)
		}
	})
}

func TestThrottledMirrorAddsFewConnections(t *testing.T) {
	link := new(slowLink)
	withSlowLink(t, link, func(a, b *cluster) {
		a.createTopic("t", 32)
		a.fill(32, 2)
		must(a.t, b.mirrors.Create(a.t.Context(), protocol.MirrorSpec{Name: "m", Source: "a:9092", Topics: "t", Rate: slowRate / 2}, false))
		time.Sleep(30 * time.Second)
		if n := link.open.Load(); n > controlConns+3 || link.bytes.Load() < 10*slowRate {
			a.t.Errorf("%d connections have carried %d bytes", n, link.bytes.Load())
		}
	})
}
