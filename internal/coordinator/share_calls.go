package coordinator

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
	"ottla/internal/coordinator/share"
	"ottla/internal/protocol/records"
)

// A shareCall is an operation on its way to a share coordinator.
type shareCall struct {
	op    share.Op
	until time.Time // no try begins later
	done  func(share.Result)
	// wanted is asked before the operation is sent or performed. It may be nil.
	wanted func() bool
}

// abandoned ends a call that is no longer wanted, and reports whether it did.
func (c *shareCall) abandoned() bool {
	if c.wanted == nil || c.wanted() {
		return false
	}
	c.done(unavailable("This broker no longer coordinates the group."))
	return true
}

const (
	// sharePatience is for how long an operation is tried again. A coordinator moves in less time.
	sharePatience = 5 * time.Second
	// shareCallTimeout is how long another broker may take to answer. It is longer than that
	// broker waits for its replicas by default.
	shareCallTimeout = 10 * time.Second
	// shareRequests is how many requests to one broker are under way together. Apache's brokers
	// answer them one by one, and have to do so within shareCallTimeout.
	shareRequests = 32
)

// Ask has an operation performed by its share coordinator, on whichever broker that is. It creates
// __share_group_state if need be. While there is no coordinator it tries again, for 5 s; then the
// result is COORDINATOR_NOT_AVAILABLE, COORDINATOR_LOAD_IN_PROGRESS or NOT_COORDINATOR, and the
// operation may still take effect. Operations that are under way together have no order.
//
// Ask does not block. done is called once, by any goroutine, perhaps before Ask returns. It must
// not block. Until then the caller must not change the batches of op.
func (s *Shares) Ask(op share.Op, done func(share.Result)) { s.askWhile(nil, op, done) }

// askWhile is Ask, but makes no try once wanted returns false.
func (s *Shares) askWhile(wanted func() bool, op share.Op, done func(share.Result)) {
	s.route(&shareCall{op, time.Now().Add(sharePatience), done, wanted})
}

// Summaries asks for the summaries of share-partitions, and waits for them. Each key gets a result:
// COORDINATOR_NOT_AVAILABLE if there is none when ctx ends.
func (s *Shares) Summaries(ctx context.Context, keys []share.Key) map[share.Key]share.Result {
	type summary struct {
		key share.Key
		share.Result
	}
	answers := make(chan summary, len(keys)) // with room for all, so that none waits
	results, late := make(map[share.Key]share.Result, len(keys)), unavailable("It has not responded in time.")
	for _, k := range keys {
		results[k] = late
		if ctx.Err() == nil {
			s.Ask(share.Op{Kind: share.ReadSummary, Key: k}, func(r share.Result) { answers <- summary{k, r} })
		}
	}
	for range keys {
		select {
		case a := <-answers:
			results[a.key] = a.Result
		case <-ctx.Done():
			return results
		}
	}
	return results
}

// route begins a try.
func (s *Shares) route(c *shareCall) {
	if c.abandoned() {
		return
	}
	switch leader := leaderOf(s.runner.Image(), records.ShareTopic, c.op.Key.String()); leader {
	case nobody:
		s.endTry(c, unavailable("Its partition of "+records.ShareTopic+" has no leader, or the topic cannot be created."))
	case s.options.NodeID:
		s.perform(c.op, func(r share.Result) { s.endTry(c, r) })
	default:
		s.calls.send(leader, c)
	}
}

func unavailable(why string) share.Result {
	return share.Result{Code: kerr.CoordinatorNotAvailable.Code, Message: kmsg.StringPtr("The share coordinator is not available. " + why)}
}

// endTry passes a result on, unless another try may have a better one.
func (s *Shares) endTry(c *shareCall, r share.Result) {
	again := false
	switch r.Code {
	case kerr.CoordinatorNotAvailable.Code, kerr.CoordinatorLoadInProgress.Code, kerr.NotCoordinator.Code:
		again = true
	case kerr.UnknownTopicOrPartition.Code: // the coordinator's metadata may be behind
		again = s.runner.Image().Partition(c.op.Key.TopicID, c.op.Key.Partition) != nil
	}
	if again && time.Now().Before(c.until) {
		s.calls.send(nobody, c)
		return
	}
	c.done(r)
}

// sendCalls takes operations to another broker. A request is of one kind and one group, and names
// each share-partition once. Several of a kind are under way together, so that the coordinator can
// replicate them together.
func (s *Shares) sendCalls(ctx context.Context, broker int32, calls []*shareCall) {
	if broker == nobody {
		s.retry(ctx, calls)
		return
	}
	for {
		if calls = slices.DeleteFunc(calls, (*shareCall).abandoned); len(calls) == 0 {
			return
		}
		kind := calls[0].op.Kind
		groups, later := nextRequests(kind, calls)
		var all sync.WaitGroup
		var failure atomic.Pointer[share.Result]
		for group, named := range groups {
			all.Go(func() {
				if err := s.askCoordinator(ctx, broker, kind, group, named); err != nil {
					r := unavailable(err.Error())
					failure.Store(&r)
					for _, c := range named {
						s.endTry(c, r)
					}
				}
			})
		}
		all.Wait()
		if r := failure.Load(); r != nil { // the later ones need not wait for a timeout of their own
			for _, c := range later {
				s.endTry(c, *r)
			}
			return
		}
		calls = later
	}
}

// nextRequests returns the calls that can be under way together, by group, and the others.
func nextRequests(kind share.Kind, calls []*shareCall) (groups map[string]map[share.Key]*shareCall, later []*shareCall) {
	groups = map[string]map[share.Key]*shareCall{}
	for _, c := range calls {
		k := c.op.Key
		switch named := groups[k.Group]; {
		case c.op.Kind != kind, named[k] != nil, named == nil && len(groups) == shareRequests:
			later = append(later, c)
		case named == nil:
			groups[k.Group] = map[share.Key]*shareCall{k: c}
		default:
			named[k] = c
		}
	}
	return groups, later
}

// askCoordinator sends one request. Unless it returns an error, it ends the tries of the calls.
func (s *Shares) askCoordinator(ctx context.Context, broker int32, kind share.Kind, group string, calls map[share.Key]*shareCall) error {
	topics := map[uuid.UUID][]share.Op{}
	for k, c := range calls {
		topics[k.TopicID] = append(topics[k.TopicID], c.op)
	}
	ctx, cancel := context.WithTimeout(ctx, shareCallTimeout)
	defer cancel()
	resp, err := s.options.Call(ctx, broker, shareAPIs[kind].request(group, topics))
	if err != nil {
		return err
	}
	results := shareAPIs[kind].results(group, resp)
	for k, c := range calls {
		r, ok := results[k]
		if !ok {
			r = unavailable("Its response leaves out " + k.String() + ".")
		}
		s.endTry(c, r)
	}
	return nil
}

// retry begins the next tries of calls, after a pause.
func (s *Shares) retry(ctx context.Context, calls []*shareCall) {
	if ctx.Err() == nil && s.runner.Image().TopicByName(records.ShareTopic) == nil {
		if err := s.options.CreateTopic(ctx); err != nil {
			s.options.Logger.Debug("create the topic of the share coordinator", "error", err)
		}
	}
	stopped := sleep.For(ctx, retryPause) != nil
	for _, c := range calls {
		if stopped {
			c.done(unavailable("This broker is shutting down."))
		} else {
			s.route(c)
		}
	}
}
