package server

import (
	"context"
	"sync"
	"syscall"
	"time"

	"ottla/internal/base/errno"
	"ottla/internal/base/sleep"
	"ottla/internal/host/network"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/transport"
)

// How a controller notices that the process of a broker has ended, long before its session does.
//
// Every controller keeps a connection to each broker that is not fenced. When such a connection
// ends, the controller connects again. If the port refuses that twice in a row, nobody listens
// there any more. That is the only proof: a broker that is silent, or cannot be reached, may still
// take records with acks=1, which are lost if it is replaced. That needs its followers as
// witnesses: see demotion.go of package controller.
//
// The controllers that are not active watch as well. If one of them becomes the active controller
// because that died together with a broker, it knows of the broker already.

const (
	// redial is the pause after a connection ended, and between two attempts. It doubles up to
	// redialDead while a port refuses, and up to redialMax else.
	redial     = 10 * time.Millisecond
	redialDead = 100 * time.Millisecond
	redialMax  = time.Second
	// refusalsOfDead is how many refusals in a row prove that a broker's process has ended.
	refusalsOfDead = 2
)

// forWatching is the purpose of connections that carry nothing: the controller notices their end.
const forWatching = "watch"

// A brokerWatcher watches the processes of all other brokers.
type brokerWatcher struct {
	view       *view.View
	peers      *network.Peers
	ended      func(broker int32, epoch int64) // tells the controller; set before run
	heartbeats sync.Map                        // broker id → context.Context of the connection, see isConnected
}

// A brokerWatch watches one incarnation of a broker.
type brokerWatch struct {
	epoch int64 // of the broker
	end   context.CancelFunc
}

// run watches all other brokers that are not fenced, until ctx ends.
func (w *brokerWatcher) run(ctx context.Context) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	watches := map[int32]brokerWatch{}
	for {
		img, changed := w.view.Watch()
		for id, watch := range watches {
			if br := img.Broker(id); br == nil || br.Fenced || br.Epoch != watch.epoch {
				watch.end()
				delete(watches, id)
			}
		}
		for br := range img.UnfencedBrokers() {
			nodes, address, ok := w.peers.WatchedAddress(br)
			if _, known := watches[br.ID]; known || br.ID == w.view.NodeID || !ok {
				continue
			}
			watched, end := context.WithCancel(ctx)
			watches[br.ID] = brokerWatch{br.Epoch, end}
			watching.Go(func() { w.watchBroker(watched, br, nodes, address) })
		}
		select {
		case <-changed:
		case <-ctx.Done():
			for _, watch := range watches {
				watch.end()
			}
			return ctx.Err()
		}
	}
}

// watchBroker tells this node's controller when the broker's process has ended, again and again
// until ctx ends: the controller may become the active one later.
func (w *brokerWatcher) watchBroker(ctx context.Context, br *metadata.Broker, nodes *transport.Nodes, address string) {
	reached := false // an address that never answered proves nothing
	refusals := 0
	for backoff := (sleep.Backoff{Min: redial, Max: redialMax}); ctx.Err() == nil; {
		began := time.Now()
		err := holdConnection(ctx, nodes, address)
		longest := redialMax
		switch {
		case err == nil:
			reached, refusals = true, 0
			if time.Since(began) > redialMax {
				backoff.Reset()
			}
		case errno.Is(err, syscall.ECONNREFUSED) && reached:
			longest = redialDead
			if refusals++; refusals >= refusalsOfDead {
				w.ended(br.ID, br.Epoch)
			}
		default:
			refusals = 0
		}
		if backoff.Wait(ctx) != nil {
			return
		}
		backoff.Max = longest
	}
}

// holdConnection connects to another broker, and returns nil when the connection has ended. An
// error says that there was none.
func holdConnection(ctx context.Context, nodes *transport.Nodes, address string) error {
	client, err := nodes.Connect(ctx, address, forWatching)
	if err != nil {
		return err
	}
	select {
	case <-client.Done():
	case <-ctx.Done():
	}
	return nil
}

// noteHeartbeat notes that a broker has sent a valid heartbeat. ctx ends with its connection.
func (w *brokerWatcher) noteHeartbeat(ctx context.Context, broker int32) {
	w.heartbeats.Store(broker, ctx)
}

// isConnected reports whether the connection stands by which a broker sent its last heartbeat to
// this controller. The broker of this node needs none.
func (w *brokerWatcher) isConnected(broker int32) bool {
	connection, ok := w.heartbeats.Load(broker)
	return broker == w.view.NodeID || ok && connection.(context.Context).Err() == nil
}
