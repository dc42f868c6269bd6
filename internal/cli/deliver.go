package cli

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/quote"
	"ottla/internal/base/sleep"
	"ottla/internal/clientconfig"
	"ottla/internal/protocol/handshake"
)

// failoverTime is how long a command goes on by default while it can write or read nothing. It
// outlasts the 9 s that a cluster may take to replace a leader that died
// (broker.session.timeout.ms).
const failoverTime = 30 * time.Second

// retryTimeout returns how long a command goes on while it can write or read nothing: --timeout if
// that was given.
func (a *app) retryTimeout() time.Duration {
	if a.timeoutFlag.Changed {
		return a.timeout
	}
	return failoverTime
}

// A delivery makes a producer give up if it could write nothing for --timeout, and knows why. By
// itself kgo tries for ever, or gives up without a reason.
type delivery struct {
	within   time.Duration
	retries  bool       // the user has set the property retries
	log      kgo.Logger // for -v
	answered atomic.Int64
	reason   atomic.Pointer[error]
}

func (a *app) newDelivery(c *clientconfig.Config, p clientconfig.Producer) *delivery {
	level := kgo.LogLevelNone
	if a.verbose {
		level = kgo.LogLevelDebug
	}
	d := &delivery{within: a.retryTimeout(), retries: c.Has("retries"), log: kgo.BasicLogger(quote.Lines(a.err), level, nil)}
	if p.DeliveryTimeout > 0 && !a.timeoutFlag.Changed {
		d.within = p.DeliveryTimeout
	}
	return d
}

// retryPause is the pause between two attempts to write a batch. With the question for metadata
// that belongs to it, an attempt takes about twice as long.
const retryPause = 250 * time.Millisecond

// options returns the options of the client. A transactional client cannot have them.
func (d *delivery) options() []kgo.Opt {
	opts := []kgo.Opt{
		kgo.WithLogger(d), kgo.RetryBackoffFn(func(int) time.Duration { return retryPause }), kgo.MetadataMinAge(retryPause),
		// Also give up records that may have been written. If the user sends those again, they may
		// be there twice.
		kgo.AllowIdempotentProduceCancellation(),
	}
	if !d.retries {
		// A record that has used up its attempts fails with the broker's last answer. So the
		// attempts should end before watch gives up, which has no such reason.
		opts = append(opts, kgo.RecordRetries(max(int(d.within/retryPause/2), 1)))
	}
	return opts
}

// watch returns a context for producing. It ends once records have been waiting for --timeout and
// none was acknowledged in that time. The caller must call stop.
func (d *delivery) watch(ctx context.Context, client interface{ BufferedProduceRecords() int64 }) (producing context.Context, stop func()) {
	producing, cancel := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	d.answered.Store(time.Now().UnixNano())
	go func() {
		defer close(ended)
		for sleep.For(producing, d.within/8) == nil {
			if client.BufferedProduceRecords() == 0 {
				d.answered.Store(time.Now().UnixNano())
			}
			if time.Since(time.Unix(0, d.answered.Load())) > d.within {
				cancel(context.DeadlineExceeded)
			}
		}
	}()
	return producing, func() {
		cancel(nil)
		<-ended
	}
}

// finishTime is how long `produce` still waits for acknowledgements after Ctrl-C.
const finishTime = 3 * time.Second

// outlast returns a context that ends some time after ctx does. The caller must call stop.
func outlast(ctx context.Context, by time.Duration) (lasting context.Context, stop func()) {
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	forget := context.AfterFunc(ctx, func() {
		_ = sleep.For(lasting, by)
		cancel()
	})
	return lasting, func() {
		forget()
		cancel()
	}
}

// outcome is called with the result of each record, and returns why it failed, or nil. If err only
// says that kgo gave up, outcome returns the last error that kgo met before.
func (d *delivery) outcome(err error) error {
	if err == nil {
		d.answered.Store(time.Now().UnixNano())
		return nil
	}
	if !errors.Is(err, kgo.ErrRecordTimeout) && !errors.Is(err, kgo.ErrRecordRetries) && !errors.Is(err, context.Canceled) {
		return err
	}
	if reason := d.reason.Load(); reason != nil {
		return *reason
	}
	return context.DeadlineExceeded
}

// Level implements kgo.Logger. kgo logs the errors that it retries at the level Info.
func (d *delivery) Level() kgo.LogLevel { return max(d.log.Level(), kgo.LogLevelInfo) }

// mayBeWritten reports whether a record that failed with err may be in the log. It is not if a
// broker refused it for good.
func mayBeWritten(err error) bool {
	var refused *kerr.Error
	return !errors.As(err, &refused) || refused.Retriable && refused != kerr.UnknownTopicOrPartition
}

// isAnswer reports whether err comes from a broker or the network. Others are messages of kgo to
// itself, such as "producer id needs reloading".
func isAnswer(err error) bool {
	return errors.As(err, new(*kerr.Error)) || errors.As(err, new(net.Error)) || errors.As(err, new(*handshake.WrongAddressError))
}

// Log implements kgo.Logger, and keeps the last error that a broker or the network gave.
func (d *delivery) Log(level kgo.LogLevel, message string, keyvals ...any) {
	for i := 0; i+1 < len(keyvals); i += 2 {
		if err, ok := keyvals[i+1].(error); ok && keyvals[i] == "err" && isAnswer(err) {
			d.reason.Store(&err)
		}
	}
	if level <= d.log.Level() {
		d.log.Log(level, message, keyvals...)
	}
}
