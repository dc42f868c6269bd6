// Package controller is the active controller. It alone decides what the cluster metadata says. It
// answers the requests of administrators and brokers, fences brokers that fell silent, elects
// leaders, and writes its decisions as records into the metadata log.
//
// Read [Controller.Handle], then loop.go, then turn.go. One goroutine, the loop, owns all state. It
// evaluates each request in a turn, a pure step from (state, request) to (records, answer); each
// API has its file. A turn works on the speculative image, which holds all that is committed or
// proposed.
//
// Requests that wait together share one entry of the log, and several entries may be on their way.
// An answer leaves when its entry is committed. When the controller loses the leadership it drops
// the speculative image, and answers everything that waits with NOT_CONTROLLER (41).
//
// The caller must have authorised a request. Brokers may send anything: what would break the
// metadata log is refused.
package controller

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/audit"
	"ottla/internal/audit/timeline"
	"ottla/internal/auth"
	"ottla/internal/capacity"
	"ottla/internal/config"
	"ottla/internal/protocol"
	"ottla/internal/quorum"
)

// A Quorum is what the controller needs of the metadata quorum. [*quorum.Voter] implements it.
type Quorum interface {
	// Propose adds framed records to the log as one batch. It does not wait. Batches of one epoch
	// are committed in order.
	Propose(epoch int32, values [][]byte) error
	// Bootstrap returns the framed records with which the cluster was formatted; none if it was
	// not.
	Bootstrap() ([][]byte, error)
	// SaveSnapshot writes a snapshot of everything below id.EndOffset. It may take long.
	SaveSnapshot(id quorum.SnapshotID, write func(emit func(value []byte)) error) error
	// LacksSnapshot reports whether another controller waits for one.
	LacksSnapshot() bool
}

// Events yields what was committed, in order. [*quorum.Cursor] implements it.
type Events interface {
	Next(ctx context.Context) (quorum.Event, error)
}

// Options say who this controller is.
type Options struct {
	NodeID    int32
	ClusterID string
	// Config is the node's own configuration, without dynamic settings. The controller reads those
	// from the metadata.
	Config *config.Config
	// Listeners are the addresses at which this controller really listens. They are written into
	// the metadata. If nil, they are those that Config advertises, without the ones of port 0.
	Listeners []config.Endpoint
	Quorum    Quorum
	Events    Events // a cursor of its own; the controller does not close it
	Logger    *slog.Logger
	// Connected reports whether the connection stands by which a broker sent its last heartbeat to
	// this node. It must not block. nil: it does for every broker.
	Connected func(broker int32) bool
	// Voters returns the node ids of the controllers that vote. It must not block. nil: only this
	// one does.
	Voters func() []int32
	// Limits are this node's memory for the metadata; zero for no limit. Trackers count the
	// requests that a limit refuses, and may be zero.
	Limits   protocol.MemoryLimits
	Trackers capacity.Trackers
	// Audit gets the changes that requests make. It may be nil.
	Audit audit.Recorder
	// Timeline gets the events of brokers, partitions and the controller. It may be nil.
	Timeline timeline.Recorder
	// OnFailure is called once if the controller cannot go on: the metadata log cannot be read, or
	// holds what no controller writes. By then all requests are answered with NOT_CONTROLLER.
	// OnFailure must not call Close, which waits for it. It may be nil.
	OnFailure func(error)
}

// A Controller is one controller of the cluster. Its methods may be called by many goroutines.
type Controller struct {
	ops       chan *operation
	cancel    context.CancelFunc
	stopped   chan struct{} // closed when the loop has ended and answered everything
	epoch     atomic.Int64  // in which it is the active controller, or -1
	elected   elected
	demotions demotionCounts

	registration *kmsg.ControllerRegistrationRequest // never changes
}

// queueLength is how many requests may wait for the loop. Then Handle blocks.
const queueLength = 1024

// New returns a controller that runs until Close. It follows the metadata log, and decides while it
// leads.
func New(o Options) *Controller {
	ctx, cancel := context.WithCancel(context.Background())
	c := &Controller{ops: make(chan *operation, queueLength), cancel: cancel, stopped: make(chan struct{})}
	c.epoch.Store(-1)
	if o.Listeners == nil {
		o.Listeners = o.Config.AdvertisedControllerListeners()
	}
	c.registration = newRegistration(o.NodeID, o.Listeners)
	l := newLoop(o, c)
	go l.run(ctx)
	return c
}

// An operation is something for the loop to do: answer a request, or fence a broker whose process
// has ended.
type operation struct {
	req   kmsg.Request       // or nil
	asker auth.Principal     // who sent it
	done  chan kmsg.Response // of one slot
	ended incarnation        // if req is nil
	// audited is the context of a request whose changes belong in the audit trail, or nil. It may
	// have ended: a change is recorded although its client has stopped waiting.
	audited context.Context

	askerGroups []string // see auth.Session.Groups
}

// An incarnation is one run of a broker, from its registration on.
type incarnation struct {
	broker int32
	epoch  int64 // of the broker
}

// Handle answers one request of an administrator or a broker, in the request's version. If Handles
// does not know the API, the answer is UNSUPPORTED_VERSION (35). If this controller is not the
// active one, it is NOT_CONTROLLER (41). An error is that of ctx; the request may still take effect
// then.
//
// The caller must have authorised the request, and must not change it afterwards.
func (c *Controller) Handle(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if !Handles(req.Key()) {
		return protocol.ErrorAnswer(req, kerr.UnsupportedVersion.Code), nil
	}
	op := &operation{req: req, asker: askerOf(ctx), askerGroups: auth.From(ctx).Groups, done: make(chan kmsg.Response, 1)}
	if isAudited(ctx, req) {
		op.audited = ctx
	}
	select {
	case c.ops <- op:
	case <-c.stopped:
		return notController(req), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	select {
	case resp := <-op.done:
		return resp, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-c.stopped:
	}
	select {
	case resp := <-op.done:
		return resp, nil
	default: // it came into the queue too late
		return notController(req), nil
	}
}

func notController(req kmsg.Request) kmsg.Response {
	return protocol.ErrorAnswer(req, kerr.NotController.Code)
}

// Ended tells the controller that the process of a broker has ended, the one that was registered
// with that broker epoch. If this controller is the active one, it fences the broker at once, and
// does not wait until its session ends. It does nothing if the broker has registered anew, or if
// the connection of its heartbeats still stands.
func (c *Controller) Ended(brokerID int32, brokerEpoch int64) {
	select {
	case c.ops <- &operation{ended: incarnation{brokerID, brokerEpoch}}:
	case <-c.stopped:
	}
}

// Active reports whether this controller is the active one, and in which epoch.
func (c *Controller) Active() (epoch int32, active bool) {
	e := c.epoch.Load()
	return int32(e), e >= 0
}

// Close stops the loop and waits for its goroutines. Everything that waits is answered with
// NOT_CONTROLLER.
func (c *Controller) Close() {
	c.cancel()
	<-c.stopped
}

type personKey struct{}

// OnBehalfOf returns a context for a request that a node sends for a person. The person owns what
// the request creates. It must have been authorized already.
func OnBehalfOf(ctx context.Context, person auth.Principal) context.Context {
	return context.WithValue(ctx, personKey{}, person)
}

func askerOf(ctx context.Context) auth.Principal {
	if person, ok := ctx.Value(personKey{}).(auth.Principal); ok {
		return person
	}
	return auth.From(ctx).Principal
}
