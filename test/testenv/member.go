package testenv

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
)

// A Member is one node of a cluster on the loopback address, broker and controller. Its node id is
// Index+1.
type Member struct {
	Ports []int  // where clients find the cluster's nodes; each has its controller on the port above
	Index int    // of this node in Ports
	Data  string // its log directory
}

// Settings makes a node the member of its cluster, as key=value. ottla takes the same as Apache
// Kafka.
func (m Member) Settings() []string {
	var voters []string
	for i, port := range m.Ports {
		voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%d", i+1, port+1))
	}
	port := m.Ports[m.Index]
	return []string{
		"process.roles=broker,controller", fmt.Sprint("node.id=", m.Index+1), "log.dirs=" + m.Data,
		fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d", port, port+1),
		"controller.listener.names=CONTROLLER", "controller.quorum.voters=" + strings.Join(voters, ","),
	}
}

// Address is where clients find the node.
func (m Member) Address() string { return fmt.Sprint("127.0.0.1:", m.Ports[m.Index]) }

// drawn has the ports that FreePorts has drawn in this process. One may still look free, because
// its node has not started yet or is being restarted.
var drawn sync.Map

// FreePorts returns n ports of the loopback address on which nobody listens, nor on those one above
// them. They lie below the ports that Linux gives to clients. A process never gets the same twice.
// As they are drawn at random, programs that run beside one another hardly ever do.
func FreePorts(n int) ([]int, error) {
	const first, pairs = 10000, 5000
	var ports []int
	for range pairs {
		if len(ports) == n {
			return ports, nil
		}
		port := first + 2*rand.IntN(pairs)
		if _, again := drawn.LoadOrStore(port, true); !again && errors.Join(free(port), free(port+1)) == nil {
			ports = append(ports, port)
		}
	}
	return nil, fmt.Errorf("no %d pairs of free ports from %d to %d", n, first, first+2*pairs-1)
}

func free(port int) error {
	l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		return err
	}
	return l.Close()
}
