package admin

import (
	"context"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/observe/health"
)

// TestRestartOrder: nodes restart rack by rack, each once, and the active controller last.
func TestRestartOrder(t *testing.T) {
	a, b := "a", "b"
	brokers := kadm.BrokerDetails{{NodeID: 1, Rack: &a}, {NodeID: 2, Rack: &b}, {NodeID: 3, Rack: &a}, {NodeID: 4, Rack: &b}}
	q := QuorumStatus{
		Leader:    1,
		Replicas:  []QuorumReplica{{ID: 1, Role: "leader"}, {ID: 2, Role: "follower"}, {ID: 8, Role: "observer"}, {ID: 9, Role: "follower"}},
		Listeners: map[int32]kmsg.DescribeQuorumResponseNodeListener{1: {}, 2: {}, 8: {}, 9: {}},
	}
	var got []int32
	for _, n := range restartOrder(brokers, q) {
		got = append(got, n.ID)
	}
	if diff := cmp.Diff([]int32{9, 3, 2, 4, 1}, got); diff != "" {
		t.Error(diff)
	}
}

func TestRestartRefusesBlockedPlan(t *testing.T) {
	plan := RestartPlan{Nodes: []RestartedNode{{ID: 1}}, Blocked: &RestartError{"unhealthy"}}
	restarted, err := Restart(t.Context(), nil, plan, RestartOptions{RestartNode: func(context.Context, RestartedNode) error {
		t.Error("a node of an unhealthy cluster was restarted")
		return nil
	}})
	if len(restarted) > 0 || !errors.Is(err, plan.Blocked) {
		t.Errorf("restarted %v, error %v", restarted, err)
	}
}

// TestRestartAwaitsController: a restarted node whose controller is not ready holds up the next
// one, although that is only a warning.
func TestRestartAwaitsController(t *testing.T) {
	p := health.Problems(health.Facts{Node: 2, Controller: true, Vote: health.Vote{Pending: "it waits"}})[0]
	for current, want := range map[int32]bool{2: true, 1: false, -1: false} {
		if got := holdsUpRestart(p, nil, current); got != want {
			t.Errorf("after the restart of node %d, %q holds it up: %v", current, p.What, got)
		}
	}
}
