package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/storage"
)

// State is what a broker is doing. The numbers are those of Kafka's BrokerState.
type State int32

const (
	StateStarting           State = 1 // reading its directories, catching up with the metadata
	StateRecovery           State = 2 // registered, fenced until caught up
	StateRunning            State = 3 // unfenced: it leads, follows and serves
	StateControlledShutdown State = 6 // waits until the controller has moved its leaderships
	StateShuttingDown       State = 7
)

func (s State) String() string {
	switch s {
	case StateStarting:
		return "starting"
	case StateRecovery:
		return "recovery"
	case StateRunning:
		return "running"
	case StateControlledShutdown:
		return "controlled shutdown"
	case StateShuttingDown:
		return "shutting down"
	}
	return "not running"
}

// call sends a request to whoever answers it, directly or over TCP, and returns the answer.
type call func(ctx context.Context, req kmsg.Request) (kmsg.Response, error)

// A lifecycle registers the broker with the active controller, and then sends heartbeats (Kafka's
// BrokerLifecycleManager). One goroutine, run, owns it.
//
// When the broker has caught up with the metadata, or wants to stop, it does not wait for the next
// heartbeat: kick sends one at once. So a lone node is unfenced as soon as it has caught up.
type lifecycle struct {
	registration      *kmsg.BrokerRegistrationRequest // sent until accepted; set before run
	controller        call
	caughtUpTo        func() int64 // offset of the last metadata record that this broker has applied
	misregistered     func() bool  // see [Node.misregistered]
	heartbeatInterval time.Duration
	registerWithin    time.Duration // initial.broker.registration.timeout.ms: for the first registration
	logger            *slog.Logger

	state    atomic.Int32
	epoch    atomic.Int64 // broker epoch, -1 until registered
	kicks    chan struct{}
	unfenced chan struct{} // closed when first unfenced
	once     sync.Once     // guards unfenced: after another registration the broker is unfenced again
	mayStop  chan struct{} // closed when the controller lets a stopping broker go
	stopping atomic.Bool
	// wantsLoad says that the active controller takes reports of the broker's load.
	wantsLoad atomic.Bool
	offline   func() []uuid.UUID    // log directories that failed
	cordoned  func() []uuid.UUID    // log directories that are to get no new replicas
	last      atomic.Pointer[error] // error of the last call
	began     time.Time             // what the next two count from, as the system's clock may be set
	heard     atomic.Int64          // when a call last went well, or the broker began; ns
	resumed   atomic.Int64          // when a call went well after a silence; ns, 0 for never
}

// newLifecycle prepares the registration of this node's broker.
func (n *Node) newLifecycle() *lifecycle {
	l := &lifecycle{
		controller: n.controllers.active(forHeartbeats), caughtUpTo: func() int64 { return n.image().Offset }, misregistered: n.misregistered,
		heartbeatInterval: n.static.Duration("broker.heartbeat.interval.ms"), registerWithin: n.static.Duration("initial.broker.registration.timeout.ms"),
		logger: n.logger, offline: n.failedDirs, cordoned: n.cordonedDirs,
		kicks: make(chan struct{}, 1), unfenced: make(chan struct{}), mayStop: make(chan struct{}), began: time.Now(),
	}
	l.epoch.Store(-1)
	l.state.Store(int32(StateStarting))
	return l
}

// registration returns the request that registers this broker: where it listens, what it supports,
// its log directories. It also names the last broker epoch if that ended cleanly and no log has
// lost anything since. By that the controller knows that the replicas here are whole (KIP-966).
func (n *Node) registration() *kmsg.BrokerRegistrationRequest {
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.Version = req.MaxVersion()
	req.BrokerID, req.ClusterID, req.IncarnationID = n.nodeID, n.clusterID, n.incarnation
	if rack := n.static.String("broker.rack"); rack != "" {
		req.Rack = &rack
	}
	for _, e := range n.advertised(protocol.OnBroker) {
		l := kmsg.NewBrokerRegistrationRequestListener()
		l.Name, l.Host, l.Port, l.SecurityProtocol = e.Name, e.Host, uint16(e.Port), e.ProtocolCode()
		req.Listeners = append(req.Listeners, l)
	}
	for _, f := range protocol.NodeFeatures() {
		rf := kmsg.NewBrokerRegistrationRequestFeature()
		rf.Name, rf.MinSupportedVersion, rf.MaxSupportedVersion = f.Name, f.Min, f.Max
		req.Features = append(req.Features, rf)
	}
	req.PreviousBrokerEpoch = -1
	for _, d := range n.dataDirs() {
		if d.Err() != nil {
			continue // its replicas are offline
		}
		if epoch := d.CleanShutdownEpoch(); len(req.LogDirs) == 0 || epoch < req.PreviousBrokerEpoch {
			req.PreviousBrokerEpoch = epoch // only if every directory was left cleanly
		}
		req.LogDirs = append(req.LogDirs, d.ID())
	}
	return req
}

// misregistered reports whether the metadata wrongly says that this process wants to stop, or lacks
// one of its log directories. Somebody else's heartbeat in its name can do that, or an older
// metadata.version, which knew of no log directories. Only a new registration corrects it.
func (n *Node) misregistered() bool {
	img := n.image()
	br := img.Broker(n.nodeID)
	if br == nil || br.Incarnation != n.incarnation {
		return false
	}
	missing := func(d *storage.Dir) bool {
		return d.Err() == nil && img.MetadataVersion() >= protocol.DirectoriesSince && !slices.Contains(br.LogDirs, d.ID())
	}
	return br.InControlledShutdown || slices.ContainsFunc(n.dataDirs(), missing)
}

// note keeps the outcome of a call, for lastError and the health report.
func (l *lifecycle) note(err error) {
	if err != nil {
		l.logger.Debug("the controller turned a registration or heartbeat down", "error", err)
	}
	l.last.Store(&err)
	if err == nil {
		now := time.Now()
		if l.unheardAt(now) > 0 {
			l.resumed.Store(int64(now.Sub(l.began)))
		}
		l.heard.Store(int64(now.Sub(l.began)))
	}
}

// unheard returns for how long the active controller has not answered; 0 if that is less than two
// heartbeats. An election takes less.
func (l *lifecycle) unheard() time.Duration { return l.unheardAt(time.Now()) }

func (l *lifecycle) unheardAt(now time.Time) time.Duration {
	if silence := now.Sub(l.began) - time.Duration(l.heard.Load()); silence > 2*l.heartbeatInterval {
		return silence
	}
	return 0
}

// mayBeReplaced reports whether others may lead this broker's partitions without its knowing: while
// the controller is silent, and then until the metadata has surely arrived.
func (l *lifecycle) mayBeReplaced() bool {
	resumed := time.Duration(l.resumed.Load())
	return l.unheard() > 0 || resumed > 0 && time.Since(l.began)-resumed < 2*l.heartbeatInterval
}

// lastError is the outcome of the last call; nil if it went well or there was none.
func (l *lifecycle) lastError() error {
	if p := l.last.Load(); p != nil {
		return *p
	}
	return nil
}

// applied sends a heartbeat at once if the controller is waiting to hear how far this broker has
// applied the metadata. It waits for that before it unfences a broker, and before it lets one stop:
// this one, or another one as the last delta said.
func (l *lifecycle) applied(otherStops bool) {
	if s := l.State(); s == StateRecovery || s == StateControlledShutdown || otherStops {
		l.kick()
	}
}

const (
	registrationRetry    = time.Millisecond // first pause between attempts; doubles up to the maximum
	registrationRetryMax = time.Second
	heartbeatRetry       = 100 * time.Millisecond
	stoppingInterval     = 20 * time.Millisecond // between heartbeats that ask whether to stop now
)

func (l *lifecycle) State() State { return State(l.state.Load()) }

// followsApache reports whether a controller of Apache Kafka answered the last heartbeat.
func (l *lifecycle) followsApache() bool { return l.State() == StateRunning && !l.wantsLoad.Load() }

// kick sends a heartbeat soon.
func (l *lifecycle) kick() {
	select {
	case l.kicks <- struct{}{}:
	default:
	}
}

// run registers and heartbeats until ctx ends.
func (l *lifecycle) run(ctx context.Context) error {
	if err := l.registerFirst(ctx); err != nil {
		return err
	}
	l.state.CompareAndSwap(int32(StateStarting), int32(StateRecovery))
	for {
		if !l.stopping.Load() && l.misregistered() {
			l.logger.Warn("the metadata says that this broker stops, or lacks a log directory of it: registering again")
			if err := l.register(ctx); err != nil {
				return err
			}
		}
		next, err := l.heartbeat(ctx)
		if errors.Is(err, errReregister) {
			l.logger.Warn("the controller no longer knows this process as the broker: registering again; if this repeats, another process has the same node.id",
				"nodeId", l.registration.BrokerID, "error", l.lastError())
			if err := l.register(ctx); err != nil {
				return err
			}
			continue
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-l.kicks:
		case <-time.After(next):
		}
	}
}

// registerFirst registers the broker for the first time, and gives up after registerWithin. So an
// administrator sees that nobody lets it in. Later registrations are tried for ever.
func (l *lifecycle) registerFirst(ctx context.Context) error {
	within, cancel := context.WithTimeout(ctx, l.registerWithin)
	defer cancel()
	err := l.register(within)
	if err == nil || ctx.Err() != nil || within.Err() == nil {
		return err
	}
	last := cmp.Or(l.lastError(), err)
	return fmt.Errorf("broker %d was not registered within initial.broker.registration.timeout.ms (%s): %s (the last answer: %w)",
		l.registration.BrokerID, l.registerWithin, advice(last), last)
}

// advice says what an administrator can do when the controller does not register a broker.
func advice(err error) string {
	switch {
	case errors.Is(err, kerr.DuplicateBrokerRegistration):
		return "another process runs with the same node.id; give this one another, and log.dirs of its own"
	case errors.Is(err, kerr.InconsistentClusterID):
		return "its log.dirs are of another cluster than the controllers; see which of the two is configured wrongly"
	case errors.Is(err, kerr.UnsupportedVersion):
		return "the cluster uses features that this release does not have, or no longer has; see ottla cluster features"
	case errors.Is(err, kerr.InvalidRegistration):
		return "see listeners, advertised.listeners and log.dirs"
	}
	return "see that the controllers run and are those that this broker is configured with"
}

// register repeats the registration until the controller accepts it or refuses it for good.
func (l *lifecycle) register(ctx context.Context) error {
	warned := false
	for delay := registrationRetry; ; delay = min(2*delay, registrationRetryMax) {
		resp, err := l.call(ctx, l.registration)
		if err == nil {
			r := resp.(*kmsg.BrokerRegistrationResponse)
			if err = kerr.ErrorForCode(r.ErrorCode); err == nil {
				l.epoch.Store(r.BrokerEpoch)
				l.logger.Debug("registered", "brokerEpoch", r.BrokerEpoch)
				return nil
			}
			if refusedForGood(err) {
				return fmt.Errorf("the controller refuses to register broker %d: %s: %w", l.registration.BrokerID, advice(err), err)
			}
			if errors.Is(err, kerr.DuplicateBrokerRegistration) && !warned {
				warned = true
				l.logger.Warn("another process is registered with this node.id: if it still runs, give one of them another; if it has died, this one takes its place soon",
					"nodeId", l.registration.BrokerID, "error", err)
			}
		}
		l.note(err)
		if sleep.For(ctx, delay) != nil {
			return ctx.Err()
		}
	}
}

// call asks the active controller, and waits up to a heartbeat's interval. If that controller has
// vanished, the next call may reach a new one.
func (l *lifecycle) call(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, l.heartbeatInterval)
	defer cancel()
	return l.controller(ctx, req)
}

// refusedForGood reports whether it is useless to try again. DUPLICATE_BROKER_REGISTRATION is not
// such an error: it ends with the session of the former incarnation.
func refusedForGood(err error) bool {
	return errors.Is(err, kerr.InconsistentClusterID) || errors.Is(err, kerr.InvalidRegistration) || errors.Is(err, kerr.UnsupportedVersion)
}

// errReregister says that the controller does not know this incarnation.
var errReregister = errors.New("broker must register again")

// heartbeat sends one heartbeat, and returns when the next is due.
func (l *lifecycle) heartbeat(ctx context.Context) (next time.Duration, err error) {
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.Version = req.MaxVersion()
	req.BrokerID = l.registration.BrokerID
	req.BrokerEpoch = l.epoch.Load()
	req.CurrentMetadataOffset = l.caughtUpTo()
	req.WantShutdown = l.stopping.Load()
	for _, dir := range l.offline() {
		req.OfflineLogDirs = append(req.OfflineLogDirs, dir)
	}
	if l.State() >= StateRunning { // until then the broker may not know its dynamic settings
		req.CordonedLogDirs = [][16]byte{}
		for _, dir := range l.cordoned() {
			req.CordonedLogDirs = append(req.CordonedLogDirs, dir)
		}
	}
	answer, err := l.call(ctx, req)
	if err == nil {
		err = kerr.ErrorForCode(answer.(*kmsg.BrokerHeartbeatResponse).ErrorCode)
	}
	l.note(err)
	switch {
	case errors.Is(err, kerr.StaleBrokerEpoch), errors.Is(err, kerr.BrokerIDNotRegistered):
		return 0, errReregister
	case err != nil:
		return heartbeatRetry, nil
	}
	l.advance(answer.(*kmsg.BrokerHeartbeatResponse))
	if l.State() == StateControlledShutdown {
		return stoppingInterval, nil
	}
	return l.heartbeatInterval, nil
}

// advance changes the state according to the controller's answer.
func (l *lifecycle) advance(resp *kmsg.BrokerHeartbeatResponse) {
	l.wantsLoad.Store(protocol.WantsLoad(resp))
	switch l.State() {
	case StateRecovery:
		if !resp.IsFenced {
			l.state.Store(int32(StateRunning))
			l.once.Do(func() { close(l.unfenced) })
		}
	case StateControlledShutdown:
		if resp.ShouldShutdown {
			l.state.Store(int32(StateShuttingDown))
			close(l.mayStop)
		}
	}
}

// shutDown asks the controller to move this broker's leaderships away (controlled shutdown). It
// waits until that is done or ctx ends. If the broker was never registered, it does nothing.
func (l *lifecycle) shutDown(ctx context.Context) {
	if l.epoch.Load() < 0 || !l.state.CompareAndSwap(int32(StateRunning), int32(StateControlledShutdown)) {
		return
	}
	l.stopping.Store(true)
	l.kick()
	select {
	case <-l.mayStop:
	case <-ctx.Done():
	}
}
