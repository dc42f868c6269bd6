package node

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/sleep"
	"ottla/internal/config"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
	"ottla/internal/protocol/handshake"
	"ottla/internal/protocol/records"
)

// An InitialLoader reads the resources that ottla.initial.topics and ottla.initial.dir declare. It
// is passed in, so that a program that embeds a node does not link the code of `ottla apply`.
type InitialLoader func(c *config.Config, logger *slog.Logger) (InitialAdder, error)

// An InitialAdder makes one attempt to add those resources to the cluster, with a client that has
// these options. If it fails, refused says that neither time nor more brokers are likely to help.
type InitialAdder func(ctx context.Context, client []kgo.Opt) (refused bool, err error)

type initialLoaderKey struct{}

// WithInitialLoader returns a context with which [Start] adds a broker's initial resources.
func WithInitialLoader(ctx context.Context, load InitialLoader) context.Context {
	return context.WithValue(ctx, initialLoaderKey{}, load)
}

// initialPatience is for how long failed attempts hold up a start. Brokers that start together
// register within it. The wait must end: an orchestrator may start the brokers that a topic needs
// only once this one is ready.
const initialPatience = 5 * time.Second

// initialResources are what a broker adds to its cluster at each start.
type initialResources struct {
	add   InitialAdder // nil if there are none
	state atomic.Pointer[health.Initial]
}

// health returns how far the additions are. It never waits.
func (r *initialResources) health() health.Initial {
	if state := r.state.Load(); state != nil {
		return *state
	}
	return health.Initial{}
}

// loadInitial reads the initial resources, so that a mistake in them ends the start before it has
// any effect.
func (n *Node) loadInitial(ctx context.Context) (err error) {
	c := n.view.Static
	load, _ := ctx.Value(initialLoaderKey{}).(InitialLoader)
	switch {
	case len(c.InitialTopics()) == 0 && c.String("ottla.initial.dir") == "":
	case !c.IsBroker():
		n.logger.Info("the initial resources are left to the brokers that have ottla.initial.topics or ottla.initial.dir")
	case load == nil:
		n.logger.Warn("ottla.initial.topics and ottla.initial.dir are ignored: only ottla serve applies them")
	default:
		n.initial.state.Store(&health.Initial{Adding: true})
		n.initial.add, err = load(c, n.logger)
	}
	return err
}

// addInitial adds the initial resources. What is missing after initialPatience is a problem of
// health, and is tried again while the node runs. Only a refusal by a cluster without topics ends
// the start. Elsewhere that would keep a broker from its data, in the midst of a rolling restart.
func (n *Node) addInitial(ctx context.Context) error {
	if n.initial.add == nil {
		return nil
	}
	inUse := n.hasUserTopics()
	refused, err := n.attemptPatiently(ctx)
	switch {
	case err == nil:
		n.initial.state.Store(nil)
	case ctx.Err() != nil:
		return fmt.Errorf("add the initial resources (%w); the last attempt: %w", ctx.Err(), err)
	case refused && !inUse:
		return fmt.Errorf("add the initial resources of ottla.initial.topics (KAFKA_CREATE_TOPICS) or ottla.initial.dir: %w", err)
	default:
		n.logger.Warn("initial resources are missing; this broker serves clients, and keeps trying", "error", err)
		n.initial.state.Store(&health.Initial{Missing: err})
		n.tasks.start("add the initial resources", n.retryInitial)
	}
	return nil
}

// attemptPatiently repeats attempts for initialPatience after the first failure. A broker that
// loses one race after another to a faster one gets a new refusal each time. That is progress, so
// the time begins again, though not without end.
func (n *Node) attemptPatiently(ctx context.Context) (refused bool, err error) {
	refused, err = n.attemptInitial(ctx)
	first, pauses := time.Now(), sleep.Backoff{Min: 20 * time.Millisecond, Max: time.Second}
	for since := first; err != nil && time.Since(since) < initialPatience && pauses.Wait(ctx) == nil; {
		last := err.Error()
		if refused, err = n.attemptInitial(ctx); refused && err.Error() != last && time.Since(first) < time.Minute {
			since = time.Now()
		}
	}
	return refused, err
}

// retryInitial makes further attempts until one succeeds: at once when a broker has joined, and
// otherwise ever more rarely.
func (n *Node) retryInitial(ctx context.Context) error {
	pauses := sleep.Backoff{Min: time.Second, Max: time.Minute}
	for brokers := 0; ; {
		if n.awaitBrokers(ctx, brokers+1, pauses.Next()) {
			pauses.Reset()
		}
		if ctx.Err() != nil {
			return nil
		}
		brokers = n.view.Image().UsableBrokers()
		_, err := n.attemptInitial(ctx)
		n.initial.state.Store(&health.Initial{Missing: err})
		if err == nil {
			n.logger.Info("the initial resources are complete")
			return nil
		}
	}
}

// awaitBrokers reports whether the cluster has count usable brokers within a time.
func (n *Node) awaitBrokers(ctx context.Context, count int, within time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for {
		img, changed := n.view.Watch()
		if img.UsableBrokers() >= count {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// attemptInitial has the adder connect as brokers connect to each other. So its requests are
// authorized and audited as those of this node's principal.
func (n *Node) attemptInitial(ctx context.Context) (refused bool, err error) {
	listener := n.view.Static.InterBrokerListenerName()
	return n.initial.add(ctx, append(n.peers.ClientOptions(listener), handshake.Dialer(n.peers.Dial),
		kgo.SeedBrokers(n.Addr(listener)), kgo.ClientID(protocol.NodeClientID(n.view.NodeID)+"-initial")))
}

func (n *Node) hasUserTopics() bool {
	for t := range n.view.Image().Topics() {
		if !records.HasReservedName(t.Name) && !records.IsClusterTopic(t.Name) {
			return true
		}
	}
	return false
}
