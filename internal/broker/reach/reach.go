// Package reach finds out whether other brokers can connect to this one.
//
// A broker registers, fetches and joins ISRs over connections that it makes itself. So all that
// works while its advertised address leads nowhere, as when DNS caches still have the address of
// the pod that it replaces. Such a broker must not pass for ready, nor be chosen to lead.
//
// A broker that has started asks the other active brokers to call it back, until a check of one of
// them arrives on its inter-broker listener. Controllers take no part, since a firewall may keep
// them from the brokers. The broker alone keeps the result, and repeats it in each heartbeat. So a
// controller failover loses nothing.
//
// Brokers of Apache Kafka respond without calling back. If only such brokers respond, the check
// cannot be made, and counts as passed.
package reach

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

const (
	// overdueAfter is how long checks may go on before the broker counts as unreached. A check
	// takes two new connections, one after the other.
	overdueAfter = 2 * time.Second
	// callBackTimeout bounds a call back. The request for it is allowed a second more.
	callBackTimeout = 5 * time.Second
	// The pause between two rounds of checks doubles from minBackoff to maxBackoff.
	minBackoff, maxBackoff = 20 * time.Millisecond, time.Second
)

// The purposes of connections. They differ so that a call back never waits behind a request that
// waits for a call back.
const forRequests, forCallBacks = "reach", "reach-back"

// Options say which broker to check.
type Options struct {
	View *view.View
	// Call sends a request to the inter-broker listener of another broker.
	Call func(ctx context.Context, broker int32, purpose string, req kmsg.Request) (kmsg.Response, error)
	// Heartbeat has one sent soon. It must not block.
	Heartbeat func()
	Logger    *slog.Logger
}

// A status is how far the check has come. Only passed is final.
type status int8

const (
	pending status = iota
	alone          // no other broker is active
	overdue
	passed
)

// A Checker checks its own broker, and takes part in the checks of others. Many goroutines use it.
type Checker struct {
	o       Options
	decided chan struct{}   // closed when the status is no longer pending
	over    context.Context // ends when the status is passed
	end     context.CancelFunc

	mu struct {
		sync.Mutex
		status  status
		failure error // of the last round
	}
}

// NewChecker returns the checker of a broker that is starting.
func NewChecker(o Options) *Checker {
	c := &Checker{o: o, decided: make(chan struct{})}
	c.over, c.end = context.WithCancel(context.Background())
	c.mu.failure = errors.New("no call back has arrived yet")
	return c
}

// Decided is closed when the check has passed, is overdue, or needs another broker. That takes at
// most two seconds of Run.
func (c *Checker) Decided() <-chan struct{} { return c.decided }

// Err returns why the broker is not known to be reachable. It returns nil once it has been reached,
// and while no other broker is active.
func (c *Checker) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.status == alone || c.mu.status == passed {
		return nil
	}
	return c.mu.failure
}

// Readiness returns what the broker's heartbeats report.
func (c *Checker) Readiness() protocol.Readiness {
	c.mu.Lock()
	status := c.mu.status
	c.mu.Unlock()
	switch v := c.o.View; {
	case status == overdue:
		return protocol.Unreached
	case time.Since(v.Began) < v.Static.Duration("ottla.leader.warmup.ms"):
		return protocol.WarmingUp
	case status == pending:
		return protocol.Unchecked
	}
	return protocol.Ready
}

// setStatus changes the status, unless the check has passed, and notifies the controller.
func (c *Checker) setStatus(to status) {
	c.mu.Lock()
	from, failure := c.mu.status, c.mu.failure
	if from != passed {
		c.mu.status = to
	}
	c.mu.Unlock()
	if from == passed || from == to {
		return
	}
	c.o.Heartbeat()
	switch {
	case to == overdue:
		c.o.Logger.Warn("no other broker has reached this one, so it is not ready: check advertised.listeners, DNS and firewalls", "error", failure)
	case to == passed && from == overdue:
		c.o.Logger.Info("another broker has reached this one")
	}
	if to == passed {
		c.end()
	}
	if from == pending {
		close(c.decided)
	}
}

// Run checks until that has passed or ctx ends. The broker's listeners must be served. It always
// returns nil.
func (c *Checker) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.over, cancel)()
	hasPeers := func(img *metadata.Image) bool { return len(c.peers(img)) > 0 }
	for ctx.Err() == nil {
		if hasPeers(c.o.View.Image()) {
			c.checkWithPeers(ctx)
			continue
		}
		c.setStatus(alone)
		_ = c.o.View.Await(ctx, hasPeers) // the loop ends with ctx
	}
	return nil
}

// peers returns the other brokers that are active.
func (c *Checker) peers(img *metadata.Image) (ids []int32) {
	for b := range img.UnfencedBrokers() {
		if b.ID != c.o.View.NodeID && !b.InControlledShutdown {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// checkWithPeers repeats the check until ctx ends or no peer is left.
func (c *Checker) checkWithPeers(ctx context.Context) {
	var timer sync.WaitGroup
	defer timer.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timer.Go(func() {
		if sleep.For(ctx, overdueAfter) == nil {
			c.setStatus(overdue)
		}
	})
	for backoff := (sleep.Backoff{Min: minBackoff, Max: maxBackoff}); ; {
		peers := c.peers(c.o.View.Image())
		if len(peers) == 0 {
			return
		}
		c.requestCallBacks(ctx, peers)
		if backoff.Wait(ctx) != nil {
			return
		}
	}
}

var (
	errUnsupported = errors.New("the broker there does not take part in the check")
	errRefused     = errors.New("the check has failed")
)

// requestCallBacks asks all peers at once to call back, and waits for their responses.
func (c *Checker) requestCallBacks(ctx context.Context, peers []int32) {
	ctx, cancel := context.WithTimeout(ctx, callBackTimeout+time.Second)
	defer cancel()
	errs := make([]error, len(peers))
	var calls sync.WaitGroup
	for i, peer := range peers {
		calls.Go(func() {
			if errs[i] = c.send(ctx, peer, true); errs[i] == nil || errors.Is(errs[i], errUnsupported) {
				return
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			c.mu.failure = fmt.Errorf("with broker %d: %w", peer, errs[i])
		})
	}
	calls.Wait()
	has := func(target error) bool {
		return slices.ContainsFunc(errs, func(err error) bool { return errors.Is(err, target) })
	}
	if has(errUnsupported) && !has(errRefused) {
		c.setStatus(passed)
	}
}

// send sends a check to another broker. The error is errUnsupported, wraps errRefused, or is that
// of the connection.
func (c *Checker) send(ctx context.Context, to int32, callBack bool) error {
	purpose := forCallBacks
	if callBack {
		purpose = forRequests
	}
	resp, err := c.o.Call(ctx, to, purpose, protocol.ReachCheck{From: c.o.View.NodeID, To: to, CallBack: callBack}.Request())
	if err != nil {
		return err
	}
	switch failure, ok := protocol.ReachResultOf(resp.(*kmsg.DescribeClusterResponse)); {
	case !ok:
		return errUnsupported
	case failure != "":
		return fmt.Errorf("%w: %s", errRefused, failure)
	}
	return nil
}

// Handle takes the check of another broker, which has arrived on a listener, and calls back if it
// says so. It returns why the check has failed, or "". The caller has authorized the request.
func (c *Checker) Handle(ctx context.Context, listener string, check protocol.ReachCheck) (failure string) {
	v := c.o.View
	if check.To != v.NodeID {
		return fmt.Sprintf("the address of broker %d leads to broker %d", check.To, v.NodeID)
	}
	if listener == v.Static.InterBrokerListenerName() {
		c.setStatus(passed)
	}
	if !check.CallBack {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, callBackTimeout)
	defer cancel()
	if err := c.send(ctx, check.From, false); err != nil {
		return "its call back: " + err.Error()
	}
	return ""
}
