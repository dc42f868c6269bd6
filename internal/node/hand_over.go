package node

import (
	"context"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/broker/lifecycle"
	"ottla/internal/controller/client"
	"ottla/internal/metadata"
	"ottla/internal/quorum"
)

const (
	// replicationWait bounds how long a node that stops waits until others have the records of the
	// partitions that it leads. Producers wait as well.
	replicationWait = 500 * time.Millisecond
	// controlledShutdownWait bounds how long a node that stops waits for the controller to move its
	// leaderships away.
	controlledShutdownWait = 5 * time.Second
	// resignWait bounds how long it waits for another controller to lead the metadata quorum.
	resignWait = time.Second
	// aloneWait is how long there may be no active controller, as between two of them, until a node
	// that stops takes it that none will come. When all nodes stop together, that is so for the
	// last.
	aloneWait = 500 * time.Millisecond
)

// handOver gives away what this node leads: its partitions, then the metadata quorum. It returns
// when that is done, or when nobody is there to take it.
func (n *Node) handOver() {
	ctx, cancel := context.WithCancel(context.Background())
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		n.awaitAlone(ctx)
		cancel()
	}()
	if n.broker != nil && n.broker.lifecycle.State() == lifecycle.StateRunning {
		waits, done := context.WithTimeout(ctx, replicationWait)
		n.broker.Replicas.HandOver(waits)
		done()
	}
	if n.broker != nil {
		waits, done := context.WithTimeout(ctx, controlledShutdownWait)
		n.broker.lifecycle.ShutDown(waits)
		done()
		n.redirectClients(ctx)
	}
	n.events.Release() // while they can still be sent
	if voter := n.voter(); voter != nil {
		waits, done := context.WithTimeout(ctx, resignWait)
		voter.Resign(waits)
		done()
	}
	cancel()
	<-watched
}

// redirectClients keeps a broker serving for ottla.shutdown.linger.ms after its controlled
// shutdown, or until ctx ends. Its Metadata responses no longer list it, and a request for one of
// its partitions gets NOT_LEADER_OR_FOLLOWER with the new leader (KIP-951).
//
// A client that finds its connection closed instead connects again. If the address hangs, as that
// of a deleted pod does, franz-go holds the batch for its dial timeout of 10 s.
func (n *Node) redirectClients(ctx context.Context) {
	linger := n.view.Static.Duration("ottla.shutdown.linger.ms")
	if linger == 0 || n.broker.lifecycle.State() != lifecycle.StateShuttingDown {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, linger)
	defer cancel()
	_ = n.view.Await(ctx, func(img *metadata.Image) bool { // the timeout is the usual end
		for b := range img.UnfencedBrokers() {
			if b.ID != n.view.NodeID {
				return false
			}
		}
		return true // there is no broker to send clients to
	})
}

// awaitAlone returns when there has been no active controller for aloneWait, or ctx ends.
func (n *Node) awaitAlone(ctx context.Context) {
	since := time.Now()
	for sleep.For(ctx, aloneWait/10) == nil {
		if !n.alone() {
			since = time.Now()
		} else if time.Since(since) >= aloneWait {
			return
		}
	}
}

// alone reports whether there can be no active controller, as far as this node sees: most other
// controllers are gone, or the active one is, if this node is no controller.
func (n *Node) alone() bool {
	if n.voter() != nil {
		return !n.controller.ReachesMajority()
	}
	return n.contact == nil || client.IsUnavailable(n.contact.LastError())
}

// voter returns this node's member of the metadata quorum; nil if it has none, or not yet.
func (n *Node) voter() *quorum.Voter {
	if n.controller == nil {
		return nil
	}
	return n.controller.Voter()
}
