package quorum

import (
	"testing"
	"testing/synctest"
)

// TestNewListener: controllers move to another listener, restarted one after the other. Each talks
// to the others at the listener that it has first, whichever theirs is, and they go on deciding.
func TestNewListener(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		decided := 0
		for _, listeners := range [][]string{{"CONTROLLER", "QUORUM"}, {"QUORUM", "CONTROLLER"}, {"QUORUM"}} {
			for _, n := range c.nodes {
				n.stop()
				n.listeners = listeners
				for id, other := range c.nodes { // as controller.quorum.voters has them now
					at := node{host: other.host, listeners: listeners[:1]}
					c.set[id].Endpoints = at.endpoints()
				}
				n.start()
				c.propose(decided)
				decided++
				c.converge()
				if at, ok := n.voter.LeaderEndpoint(); !ok || at.Name != listeners[0] {
					t.Errorf("node %d with the listeners %v reaches the leader at %v", n.id, listeners, at)
				}
			}
		}
	})
}
