package client

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/quorum"
	"ottla/internal/transport"
)

// A replacedQuorum has controller 2 as its leader until a given time, and then controller 3.
type replacedQuorum struct {
	quorum.Quorum
	at time.Time
}

func (q replacedQuorum) Leader() (id, epoch int32) {
	if time.Now().Before(q.at) {
		return 2, 1
	}
	return 3, 2
}

func (replacedQuorum) LeaderEndpoint() (quorum.Endpoint, bool) {
	return quorum.Endpoint{Host: "controller", Port: 9093}, true
}

// TestConnectingEndsWithLeader: a request does not wait for the address of a controller that is no
// longer active, and its error has the caller try again.
func TestConnectingEndsWithLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := transport.NewNodes(transport.ClientOptions{Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}})
		defer nodes.Close()
		replaced := time.Now().Add(250 * time.Millisecond)
		c := &Client{Quorum: replacedQuorum{at: replaced}, NodeID: 1, Nodes: nodes}
		_, err := c.Attempt(t.Context(), "test", kmsg.NewPtrAlterPartitionRequest())
		if late := time.Since(replaced); !IsUnavailable(err) || late < 0 || late > leaderCheck {
			t.Errorf("%v, %v after the change of the leader; want a connection error within %v", err, late, leaderCheck)
		}
	})
}
