package reach

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// A cluster has the checkers of brokers 1 to 3. Only that of broker 1 runs.
type cluster struct {
	t        *testing.T
	checkers map[int32]*Checker

	mu      sync.Mutex
	leadsTo map[int32]int32 // the broker that responds at an address: 0 for none, old for a foreign one
}

const old = -1

func startCluster(t *testing.T, leadsTo map[int32]int32, active []int32, settings ...string) *cluster {
	c := &cluster{t: t, checkers: map[int32]*Checker{}, leadsTo: leadsTo}
	for id := int32(1); id <= 3; id++ {
		static, err := config.Parse(config.Sources{Set: append([]string{"node.id=" + strconv.Itoa(int(id))}, settings...)})
		if err != nil {
			t.Fatal(err)
		}
		c.checkers[id] = NewChecker(Options{View: view.New(static, ""), Call: c.call, Heartbeat: func() {}, Logger: slog.New(slog.DiscardHandler)})
	}
	c.activate(active...)
	go func() { _ = c.checkers[1].Run(t.Context()) }() // it returns nil
	return c
}

// activate has broker 1 see these brokers as unfenced, and no others.
func (c *cluster) activate(ids ...int32) {
	d := metadata.NewDelta(metadata.Empty)
	for _, id := range ids {
		if err := d.Replay(&records.RegisterBrokerRecord{BrokerID: id}); err != nil {
			c.t.Fatal(err)
		}
	}
	c.checkers[1].o.View.Publish(d.Apply(1, 1))
}

func (c *cluster) call(ctx context.Context, broker int32, _ string, req kmsg.Request) (kmsg.Response, error) {
	c.mu.Lock()
	to := c.leadsTo[broker]
	c.mu.Unlock()
	if to == 0 {
		<-ctx.Done()
		return nil, errors.New("the address hangs")
	}
	resp := kmsg.NewPtrDescribeClusterResponse()
	if check, ok := protocol.ReachCheckOf(req.(*kmsg.DescribeClusterRequest)); ok && to != old {
		protocol.SetReachResult(resp, c.checkers[to].Handle(ctx, "PLAINTEXT", check))
	}
	return resp, nil
}

// expect checks broker 1 after some time. cause is a part of its error, or empty for none.
func (c *cluster) expect(after time.Duration, want protocol.Readiness, cause string) {
	c.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	got, err := c.checkers[1].Readiness(), c.checkers[1].Err()
	if got != want || (err == nil) != (cause == "") || err != nil && !strings.Contains(err.Error(), cause) {
		c.t.Errorf("broker 1 %v (%v); want that it %v (%s)", got, err, want, cause)
	}
}

func TestCheck(t *testing.T) {
	for name, test := range map[string]struct {
		leadsTo map[int32]int32
		cause   string
	}{
		"reached":                     {leadsTo: map[int32]int32{1: 1, 2: 2, 3: 3}},
		"reached, a peer hangs":       {leadsTo: map[int32]int32{1: 1, 3: 3}},
		"old peers":                   {leadsTo: map[int32]int32{2: old, 3: old}},
		"an old peer, and one hangs":  {leadsTo: map[int32]int32{2: old}},
		"its address hangs":           {map[int32]int32{2: 2, 3: 3}, "its call back: the address hangs"},
		"an old peer, and a new one":  {map[int32]int32{2: old, 3: 3}, "with broker 3"},
		"another has its address":     {map[int32]int32{1: 3, 2: 2, 3: 3}, "the address of broker 1 leads to broker 3"},
		"an old peer has its address": {map[int32]int32{1: old, 2: 2, 3: 3}, "does not take part"},
		"all addresses hang":          {map[int32]int32{}, "the address hangs"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				want := protocol.Ready
				if test.cause != "" {
					want = protocol.Unreached
				}
				startCluster(t, test.leadsTo, []int32{1, 2, 3}).expect(10*time.Second, want, test.cause)
			})
		})
	}
}

// TestCheckOverTime: the first broker of a cluster is ready, is checked once it has a peer, and
// stays ready once it has been reached.
func TestCheckOverTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, map[int32]int32{2: 2}, []int32{1})
		setAddress := func(to int32) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.leadsTo[1] = to
		}
		c.expect(0, protocol.Ready, "")
		c.activate(1, 2)
		c.expect(time.Second, protocol.Ready, "")
		c.expect(5*time.Second, protocol.Unreached, "hangs")
		c.activate(1)
		c.expect(10*time.Second, protocol.Ready, "")
		c.activate(1, 2)
		c.expect(3*time.Second, protocol.Unreached, "hangs")
		setAddress(1)
		c.expect(5*time.Second, protocol.Ready, "")
		setAddress(0)
		c.expect(time.Minute, protocol.Ready, "")
	})
}

// TestReachedByRequest: a peer that cannot be reached itself still shows that it reaches broker 1,
// but only on the inter-broker listener.
func TestReachedByRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, map[int32]int32{1: 1}, []int32{1, 2})
		c.checkers[1].Handle(t.Context(), "EXTERNAL", protocol.ReachCheck{From: 2, To: 1})
		c.expect(0, protocol.Unchecked, "no call back")
		c.checkers[2].requestCallBacks(t.Context(), []int32{1})
		c.expect(0, protocol.Ready, "")
	})
}

func TestWarmUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, map[int32]int32{1: 1, 2: 2}, []int32{1, 2}, "ottla.leader.warmup.ms=30000")
		c.expect(29*time.Second, protocol.WarmingUp, "")
		c.expect(time.Second, protocol.Ready, "")
	})
}
