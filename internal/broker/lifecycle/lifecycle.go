// Package lifecycle keeps a broker registered with the active controller: it registers, sends
// heartbeats, and requests the controlled shutdown. It also has what only a registered broker may
// request: blocks of producer ids, and the [Barrier] that confirms deletions.
package lifecycle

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
	"ottla/internal/config"
	"ottla/internal/controller/client"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/storage"
)

// State is what a broker is doing. The numbers are those of Kafka's BrokerState.
type State int32

// The states, in the order in which a broker passes them.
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

// Dirs are the log directories of a broker.
type Dirs interface {
	// Data returns those that hold partitions.
	Data() []*storage.Dir
	// FailedIDs returns those that are out of service.
	FailedIDs() []uuid.UUID
	// CordonedIDs returns those that are to get no new replicas.
	CordonedIDs() []uuid.UUID
}

// A Monitor has the symptoms for each heartbeat, and gets the controller's verdict.
type Monitor interface {
	Symptoms() protocol.Symptoms
	Decided(d protocol.Demotion, fenced bool)
}

// Options say which broker to register, and where.
type Options struct {
	View        *view.View
	Dirs        Dirs
	Monitor     Monitor
	Readiness   func() protocol.Readiness // for each heartbeat
	Controllers *client.Client
	Contact     *client.Contact
	Logger      *slog.Logger
}

// A Lifecycle registers the broker with the active controller, and then sends heartbeats (Kafka's
// BrokerLifecycleManager). One goroutine, Run, owns it.
//
// When the broker has caught up with the metadata, or wants to stop, it does not wait for the next
// heartbeat: Kick sends one at once. So a lone node is unfenced as soon as it has caught up.
type Lifecycle struct {
	view         *view.View
	dirs         Dirs
	monitor      Monitor
	readiness    func() protocol.Readiness
	controllers  *client.Client
	contact      *client.Contact
	logger       *slog.Logger
	registration *kmsg.BrokerRegistrationRequest // sent until accepted

	state    atomic.Int32
	epoch    atomic.Int64 // broker epoch, -1 until registered
	kicks    chan struct{}
	unfenced chan struct{} // closed when first unfenced
	once     sync.Once     // guards unfenced: after another registration the broker is unfenced again
	mayStop  chan struct{} // closed when the controller lets a stopping broker go
	stopping atomic.Bool
	// wantsLoad says that the active controller takes reports of the broker's load.
	wantsLoad atomic.Bool
}

// New returns the life cycle of a broker that is starting.
func New(o Options) *Lifecycle {
	l := &Lifecycle{
		view: o.View, dirs: o.Dirs, monitor: o.Monitor, readiness: o.Readiness, controllers: o.Controllers, contact: o.Contact, logger: o.Logger,
		kicks: make(chan struct{}, 1), unfenced: make(chan struct{}), mayStop: make(chan struct{}),
	}
	l.epoch.Store(-1)
	l.state.Store(int32(StateStarting))
	return l
}

// Epoch returns the broker epoch, or -1 before the registration.
func (l *Lifecycle) Epoch() int64 { return l.epoch.Load() }

// Unfenced is closed when the controller has unfenced the broker for the first time.
func (l *Lifecycle) Unfenced() <-chan struct{} { return l.unfenced }

// WantsLoad reports whether the active controller takes reports of the broker's load.
func (l *Lifecycle) WantsLoad() bool { return l.wantsLoad.Load() }

// Registration returns the request that registers this broker: where it listens, what it supports,
// its log directories. It also names the last broker epoch if that ended cleanly and no log has
// lost anything since. By that the controller knows that the replicas here are whole (KIP-966).
// So the logs must have been opened.
func (l *Lifecycle) Registration(endpoints []config.Endpoint) *kmsg.BrokerRegistrationRequest {
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.Version = req.MaxVersion()
	req.BrokerID, req.ClusterID, req.IncarnationID = l.view.NodeID, l.view.ClusterID, l.view.Incarnation
	if rack := l.view.Static.String("broker.rack"); rack != "" {
		req.Rack = &rack
	}
	for _, e := range endpoints {
		at := kmsg.NewBrokerRegistrationRequestListener()
		at.Name, at.Host, at.Port, at.SecurityProtocol = e.Name, e.Host, uint16(e.Port), e.ProtocolCode()
		req.Listeners = append(req.Listeners, at)
	}
	features := protocol.NodeFeatures()
	if slices.ContainsFunc(l.dirs.Data(), func(d *storage.Dir) bool { return d.Err() == nil && d.IgnoresCase() }) {
		features = append(features, protocol.Feature{Name: protocol.FeatureIgnoresCase, Max: 1})
	}
	for _, f := range features {
		rf := kmsg.NewBrokerRegistrationRequestFeature()
		rf.Name, rf.MinSupportedVersion, rf.MaxSupportedVersion = f.Name, f.Min, f.Max
		req.Features = append(req.Features, rf)
	}
	req.PreviousBrokerEpoch = -1
	for _, d := range l.dirs.Data() {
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
func (l *Lifecycle) misregistered() bool {
	img := l.view.Image()
	br := img.Broker(l.view.NodeID)
	if br == nil || br.Incarnation != l.view.Incarnation {
		return false
	}
	missing := func(d *storage.Dir) bool {
		return d.Err() == nil && img.MetadataVersion() >= protocol.DirectoriesSince && !slices.Contains(br.LogDirs, d.ID())
	}
	return br.InControlledShutdown || slices.ContainsFunc(l.dirs.Data(), missing)
}

// Applied sends a heartbeat at once if the controller is waiting to hear how far this broker has
// applied the metadata. It waits for that before it unfences a broker, and before it lets one stop:
// this one, or another one as delta says.
func (l *Lifecycle) Applied(delta *metadata.Delta) {
	if s := l.State(); s == StateRecovery || s == StateControlledShutdown || beginsStop(delta) {
		l.Kick()
	}
}

// beginsStop reports whether a broker has begun its controlled shutdown.
func beginsStop(delta *metadata.Delta) bool {
	for c := range delta.Brokers() {
		if c.New != nil && c.New.InControlledShutdown && !c.New.Fenced {
			return true
		}
	}
	return false
}

const (
	registrationRetry    = time.Millisecond // first pause between attempts; doubles up to the maximum
	registrationRetryMax = time.Second
	heartbeatRetry       = 100 * time.Millisecond
	stoppingInterval     = 20 * time.Millisecond // between heartbeats that ask whether to stop now
)

// State returns what the broker is doing.
func (l *Lifecycle) State() State { return State(l.state.Load()) }

// FollowsApache reports whether a controller of Apache Kafka answered the last heartbeat.
func (l *Lifecycle) FollowsApache() bool { return l.State() == StateRunning && !l.wantsLoad.Load() }

// Kick sends a heartbeat soon.
func (l *Lifecycle) Kick() { sleep.Wake(l.kicks) }

// Run registers and heartbeats until ctx ends.
func (l *Lifecycle) Run(ctx context.Context, registration *kmsg.BrokerRegistrationRequest) error {
	l.registration = registration
	if err := l.registerFirst(ctx); err != nil {
		return err
	}
	l.state.CompareAndSwap(int32(StateStarting), int32(StateRecovery))
	for {
		if !l.stopping.Load() && l.misregistered() {
			l.logger.Warn("the metadata says that this broker is shutting down, or lacks a log directory of it: registering again")
			if err := l.register(ctx); err != nil {
				return err
			}
		}
		next, err := l.heartbeat(ctx)
		if errors.Is(err, errReregister) {
			l.logger.Warn("the controller no longer knows this process as the broker: registering again; if this repeats, another process has the same node.id",
				"nodeId", l.registration.BrokerID, "error", l.contact.LastError())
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

// registerFirst registers the broker for the first time, and gives up after a timeout. So an
// administrator sees that nobody lets it in. Later registrations are tried for ever.
func (l *Lifecycle) registerFirst(ctx context.Context) error {
	timeout := l.view.Static.Duration("initial.broker.registration.timeout.ms")
	within, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := l.register(within)
	if err == nil || ctx.Err() != nil || within.Err() == nil {
		return err
	}
	last := cmp.Or(l.contact.LastError(), err)
	return fmt.Errorf("broker %d was not registered within initial.broker.registration.timeout.ms (%s): %s (the last response: %w)",
		l.registration.BrokerID, timeout, advice(last), last)
}

// advice says what an administrator can do when the controller does not register a broker.
func advice(err error) string {
	switch {
	case errors.Is(err, kerr.DuplicateBrokerRegistration):
		return "another process runs with the same node.id; give this one a different node.id and its own log.dirs"
	case errors.Is(err, kerr.InconsistentClusterID):
		return "its log.dirs belong to a different cluster than the controllers; check which of the two is misconfigured, " +
			"and if the controllers have lost their disks, see: ottla help disaster"
	case errors.Is(err, kerr.UnsupportedVersion):
		return "the cluster uses features that this release does not have, or no longer has; see ottla cluster features"
	case errors.Is(err, kerr.InvalidRegistration):
		return "check listeners, advertised.listeners and log.dirs"
	}
	return "check that the controllers are running, and are the ones in this broker's configuration"
}

// register repeats the registration until the controller accepts it or refuses it for good.
func (l *Lifecycle) register(ctx context.Context) error {
	warned := false
	for backoff := (sleep.Backoff{Min: registrationRetry, Max: registrationRetryMax}); ; {
		resp, err := l.contact.Call(ctx, l.registration)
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
		l.contact.Note(err)
		if backoff.Wait(ctx) != nil {
			return ctx.Err()
		}
	}
}

// refusedForGood reports whether it is useless to try again. DUPLICATE_BROKER_REGISTRATION is not
// such an error: it ends with the session of the former incarnation.
func refusedForGood(err error) bool {
	return errors.Is(err, kerr.InconsistentClusterID) || errors.Is(err, kerr.InvalidRegistration) || errors.Is(err, kerr.UnsupportedVersion)
}

// errReregister says that the controller does not know this incarnation.
var errReregister = errors.New("broker must register again")

// heartbeat sends one heartbeat, and returns when the next is due.
func (l *Lifecycle) heartbeat(ctx context.Context) (next time.Duration, err error) {
	req := kmsg.NewPtrBrokerHeartbeatRequest()
	req.Version = req.MaxVersion()
	req.BrokerID = l.registration.BrokerID
	req.BrokerEpoch = l.epoch.Load()
	req.CurrentMetadataOffset = l.view.Image().Offset
	req.WantShutdown = l.stopping.Load()
	for _, dir := range l.dirs.FailedIDs() {
		req.OfflineLogDirs = append(req.OfflineLogDirs, dir)
	}
	if l.State() >= StateRunning { // until then the broker may not know its dynamic settings
		req.CordonedLogDirs = [][16]byte{}
		for _, dir := range l.dirs.CordonedIDs() {
			req.CordonedLogDirs = append(req.CordonedLogDirs, dir)
		}
	}
	protocol.SetMemoryLimits(req, l.view.StaticLimits)
	protocol.SetFileSettings(req, fileSettings(l.view.Static))
	protocol.SetSymptoms(req, l.monitor.Symptoms())
	protocol.SetReadiness(req, l.readiness())
	answer, err := l.contact.Call(ctx, req)
	if err == nil {
		err = kerr.ErrorForCode(answer.(*kmsg.BrokerHeartbeatResponse).ErrorCode)
	}
	l.contact.Note(err)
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
	return l.contact.Interval, nil
}

// advance changes the state according to the controller's answer.
func (l *Lifecycle) advance(resp *kmsg.BrokerHeartbeatResponse) {
	l.wantsLoad.Store(protocol.WantsLoad(resp))
	l.monitor.Decided(protocol.DemotionOf(resp), resp.IsFenced)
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

// ShutDown asks the controller to move this broker's leaderships away (controlled shutdown). It
// waits until that is done or ctx ends. If the broker was never registered, it does nothing.
func (l *Lifecycle) ShutDown(ctx context.Context) {
	if l.epoch.Load() < 0 || !l.state.CompareAndSwap(int32(StateRunning), int32(StateControlledShutdown)) {
		return
	}
	l.stopping.Store(true)
	l.Kick()
	select {
	case <-l.mayStop:
	case <-ctx.Done():
	}
}
