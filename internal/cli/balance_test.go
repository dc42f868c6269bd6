package cli_test

import (
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
	"ottla/internal/protocol"
)

// A planner stands before a broker, and answers in its place what the balancer would do. A real one
// takes half a minute for its first plan.
type planner struct {
	answers             chan *protocol.DescribeBalanceResponse
	reassigned, elected atomic.Int32 // requests that the broker got
}

// startPlanner returns a planner and its address.
func startPlanner(t *testing.T) (*planner, string) {
	front, back := listen(t), listen(t)
	back.Close()
	p := &planner{answers: make(chan *protocol.DescribeBalanceResponse, 2)}
	var serving sync.WaitGroup
	t.Cleanup(func() {
		front.Close()
		serving.Wait()
	})
	serving.Go(func() {
		for c, err := front.Accept(); err == nil; c, err = front.Accept() {
			serving.Go(func() { p.serve(c, back.Addr().String()) })
		}
	})
	startBroker(t, ottla.Config{Properties: map[string]string{
		"listeners": "PLAINTEXT://" + back.Addr().String() + ",CONTROLLER://127.0.0.1:0", "advertised.listeners": "PLAINTEXT://" + front.Addr().String(),
	}})
	return p, front.Addr().String()
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// serve passes requests on until the client goes. The command line waits for each answer.
func (p *planner) serve(client net.Conn, address string) {
	defer client.Close()
	broker, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	var copying sync.WaitGroup
	defer copying.Wait()
	defer broker.Close()
	copying.Go(func() { io.Copy(client, broker) })
	for {
		frame := make([]byte, 4)
		if _, err := io.ReadFull(client, frame); err != nil {
			return
		}
		frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
		if _, err := io.ReadFull(client, frame[4:]); err != nil {
			return
		}
		switch kmsg.Key(binary.BigEndian.Uint16(frame[4:])) {
		case protocol.DescribeBalanceKey:
			answer := (<-p.answers).AppendTo(frame[8:12]) // behind the correlation id
			client.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(answer))), answer...))
			continue
		case kmsg.AlterPartitionAssignments:
			p.reassigned.Add(1)
		case kmsg.ElectLeaders:
			p.elected.Add(1)
		}
		broker.Write(frame)
	}
}

// TestBalanceRun: `plan` shows a plan, and `run` carries it out unless another one is under way.
func TestBalanceRun(t *testing.T) {
	p, address := startPlanner(t)
	command(t, address, "", "topic", "create", "t")
	plan := &protocol.DescribeBalanceResponse{State: "paused", Planned: []protocol.DescribeBalanceResponseMove{
		{Topic: "t", From: 2, To: 1, Replicas: []int32{1}, Leads: true, Bytes: 3000, Why: "broker 2 is gone"},
	}}
	busy := &protocol.DescribeBalanceResponse{State: "waiting", Why: "5 partitions are on their way"}
	for _, c := range []struct {
		args          string
		first, second *protocol.DescribeBalanceResponse
		says          string
		fails, moves  bool
	}{
		{args: "plan", first: plan, says: "t-0 replica 2 1 2.93 KiB broker 2 is gone"},
		{args: "plan", first: busy, says: "no plan is available: 5 partitions are on their way"},
		{args: "run --dry-run", first: plan, says: "nothing changed"},
		{args: "run", first: plan, says: "needs --yes", fails: true},
		{args: "run --yes", first: busy, says: "no plan is available: 5 partitions are on their way"},
		{args: "run --yes", first: plan, second: busy, says: "5 partitions are on their way", fails: true},
		{args: "run --yes", first: plan, second: plan, says: "moved", moves: true},
	} {
		p.answers <- c.first
		p.answers <- c.second
		code, stdout, stderr := tryCommand(t, "", strings.Fields("balance "+c.args+" -b "+address)...)
		if said := strings.Join(strings.Fields(stdout+stderr), " "); (code != 0) != c.fails || !strings.Contains(said, c.says) {
			t.Errorf("%s exits with %d, and says %q; want %q", c.args, code, said, c.says)
		}
		if reassigned, elected := p.reassigned.Swap(0), p.elected.Swap(0); (reassigned > 0) != c.moves || (elected > 0) != c.moves {
			t.Errorf("%s asks for %d reassignments and %d elections", c.args, reassigned, elected)
		}
		for len(p.answers) > 0 {
			<-p.answers
		}
	}
}

// TestBalancePause: `pause` switches the balancer off for the whole cluster, and `--undo` on again.
func TestBalancePause(t *testing.T) {
	address := startBroker(t, ottla.Config{}).Addr()
	for _, c := range []struct{ args, want string }{{"balance pause", "false"}, {"balance pause --undo", "true"}} {
		command(t, address, "", strings.Fields(c.args)...)
		if out := command(t, address, "", "config", "get", "broker", "1", "ottla.balance.enable"); !strings.Contains(out, c.want) {
			t.Errorf("after %s the setting is %q", c.args, out)
		}
	}
}

// TestBalanceRunThrottle: the throttle holds for the replicas that send, and for those that fetch.
func TestBalanceRunThrottle(t *testing.T) {
	p, address := startPlanner(t)
	command(t, address, "", "topic", "create", "t")
	plan := &protocol.DescribeBalanceResponse{State: "paused", Planned: []protocol.DescribeBalanceResponseMove{{Topic: "t", From: 2, To: 1, Replicas: []int32{1}}}}
	p.answers <- plan
	p.answers <- plan
	command(t, address, "", "balance", "run", "--throttle", "5M", "--no-wait", "--yes")
	for _, key := range []string{"leader.replication.throttled.replicas", "follower.replication.throttled.replicas"} {
		if out := command(t, address, "", "config", "get", "topic", "t", key); !strings.Contains(out, "0:1") {
			t.Errorf("%s is %q, want 0:1", key, out)
		}
	}
}
