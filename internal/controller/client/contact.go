package client

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
	"ottla/internal/quorum"
)

// A Contact knows whether the active controller responds to this node. One goroutine sends the
// requests, a broker's heartbeats or else [Contact.Probe], and any may read.
type Contact struct {
	// Interval is broker.heartbeat.interval.ms.
	Interval time.Duration

	controller Call
	logger     *slog.Logger
	last       atomic.Pointer[error] // error of the last call
	began      time.Time             // what the next two count from, as the system's clock may be set
	heard      atomic.Int64          // when a call last went well, or the contact began; ns
	resumed    atomic.Int64          // when a call went well after a silence; ns, 0 for never
}

// NewContact returns a contact that counts the controller's silence from now on.
func NewContact(controller Call, interval time.Duration, logger *slog.Logger) *Contact {
	return &Contact{Interval: interval, controller: controller, logger: logger, began: time.Now()}
}

// Note keeps the outcome of a call, for LastError and the health report.
func (c *Contact) Note(err error) {
	if err != nil {
		c.logger.Debug("a registration or heartbeat failed", "error", err)
	}
	c.last.Store(&err)
	if err == nil {
		now := time.Now()
		if c.unheardAt(now) > 0 {
			c.resumed.Store(int64(now.Sub(c.began)))
		}
		c.heard.Store(int64(now.Sub(c.began)))
	}
}

// Unheard returns for how long the active controller has not answered; 0 if that is less than two
// heartbeats. An election takes less.
func (c *Contact) Unheard() time.Duration { return c.unheardAt(time.Now()) }

func (c *Contact) unheardAt(now time.Time) time.Duration {
	if silence := now.Sub(c.began) - time.Duration(c.heard.Load()); silence > 2*c.Interval {
		return silence
	}
	return 0
}

// MayBeReplaced reports whether others may lead this broker's partitions without its knowing: while
// the controller is silent, and then until the metadata has surely arrived.
func (c *Contact) MayBeReplaced() bool {
	resumed := time.Duration(c.resumed.Load())
	return c.Unheard() > 0 || resumed > 0 && time.Since(c.began)-resumed < 2*c.Interval
}

// LastError is the outcome of the last call; nil if it went well or there was none.
func (c *Contact) LastError() error {
	if p := c.last.Load(); p != nil {
		return *p
	}
	return nil
}

// Call asks the active controller, and waits up to a heartbeat's interval. If that controller has
// vanished, the next call may reach a new one.
func (c *Contact) Call(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Interval)
	defer cancel()
	return c.controller(ctx, req)
}

// Probe finds out whether there is an active controller. Only a node without a broker
// needs it, because it sends no heartbeats.
func (c *Contact) Probe(ctx context.Context) error {
	req := kmsg.NewPtrDescribeQuorumRequest()
	t := kmsg.NewDescribeQuorumRequestTopic()
	t.Topic, t.Partitions = quorum.Topic, []kmsg.DescribeQuorumRequestTopicPartition{{}}
	req.Topics = []kmsg.DescribeQuorumRequestTopic{t}
	req.SetVersion(req.MaxVersion())
	for {
		resp, err := c.Call(ctx, req)
		if err == nil && protocol.HasCode(resp, kerr.NotLeaderForPartition.Code) {
			err = errors.New("that controller is not the active one")
		}
		c.Note(err)
		if sleep.For(ctx, c.Interval) != nil {
			return ctx.Err()
		}
	}
}
