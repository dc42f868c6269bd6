package coordinator

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/capacity"
	"ottla/internal/config"
	"ottla/internal/coordinator/runner"
	"ottla/internal/coordinator/txn"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// TransactionOptions are the [Options] of the transaction coordinator, and what it needs of others.
type TransactionOptions struct {
	Options
	// NewProducerID returns a producer id that nobody has. It may have to ask the controller.
	NewProducerID func(ctx context.Context) (int64, error)
	// Call sends a request to a broker, this one included, and returns the answer.
	Call func(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error)
}

// Transactions is the transaction coordinator of a broker, for the partitions of
// __transaction_state that it leads. It also speaks to the coordinators on other brokers, see
// [Transactions.Join]. Many goroutines may use it.
type Transactions struct {
	options TransactionOptions
	runner  partitionRunner[txn.Op]
	config  atomic.Pointer[config.Config]
	joins   *courier[Join]   // to coordinators
	markers *courier[marker] // to leaders of partitions
	ended   map[txn.Cause]*atomic.Int64

	ctx  context.Context // ends with Close
	stop context.CancelFunc
	wait sync.WaitGroup // for those who get producer ids or match patterns

	mu struct {
		sync.Mutex
		endings map[int64]*ending // by producer id
	}
}

// NewTransactions returns a coordinator that leads nothing. Apply tells it what to lead, Close ends
// it.
func NewTransactions(o TransactionOptions) *Transactions {
	t := &Transactions{options: o, ended: map[txn.Cause]*atomic.Int64{}}
	if t.options.Authorize == nil {
		t.options.Authorize = auth.AllowAll
	}
	for _, c := range []txn.Cause{txn.Committed, txn.Aborted, txn.TimedOut, txn.Fenced, txn.Resumed} {
		t.ended[c] = new(atomic.Int64)
	}
	t.mu.endings = map[int64]*ending{}
	t.ctx, t.stop = context.WithCancel(context.Background())
	t.config.Store(o.Config)
	t.joins, t.markers = newCourier(t.sendJoins), newCourier(t.sendMarkers)
	t.runner = runner.New(runner.Options[txn.Op]{
		NodeID: o.NodeID, Topic: records.TransactionTopic, Find: o.Log, Decode: records.DecodeTransaction, Perform: t.perform, Writes: txn.Op.Writes,
		Settings: transactionSettings(o.Config), Logger: o.Logger,
		Trackers: o.Trackers, Kinds: []capacity.Kind{capacity.Transactions}, IsHarmless: isHarmless, LogRefusal: o.LogRefusal,
		New: func(img *metadata.Image, c *config.Config, a *capacity.Account) runner.Machine[txn.Op] {
			return txn.New(img, c, a)
		},
	})
	return t
}

func transactionSettings(c *config.Config) runner.Settings {
	return runner.Settings{
		Config:             c,
		MaxBatchBytes:      c.Int("message.max.bytes"),
		LoadBufferBytes:    c.Int("transaction.state.log.load.buffer.size"),
		ReplicationTimeout: c.Duration("request.timeout.ms"),
	}
}

// Configure takes over a changed configuration. One goroutine at a time may call Configure and
// Apply.
func (t *Transactions) Configure(c *config.Config) {
	t.config.Store(c)
	t.runner.Configure(transactionSettings(c))
}

// Apply takes over a change of the metadata, after the replicas have. It does not wait for a disk.
func (t *Transactions) Apply(delta *metadata.Delta, img *metadata.Image) { t.runner.Apply(delta, img) }

// Close gives up all partitions. Requests are refused from then on.
func (t *Transactions) Close() {
	t.stop()
	t.runner.Close()
	t.joins.close()
	t.markers.close()
	t.wait.Wait()
}

// A TransactionStatus is what metrics show of transactions.
type TransactionStatus = txn.Status

// Survey returns how many transactions are open that this broker coordinates. It leaves out
// partitions that are being loaded, and those that have not answered when ctx ends.
func (t *Transactions) Survey(ctx context.Context) (sum TransactionStatus) {
	for _, s := range survey[TransactionStatus](ctx, t.runner, txn.Op{Request: txn.Survey{}}) {
		sum.Open, sum.Ending = sum.Open+s.Open, sum.Ending+s.Ending
		if sum.OldestMs == 0 || s.OldestMs > 0 && s.OldestMs < sum.OldestMs {
			sum.OldestMs = s.OldestMs
		}
	}
	return sum
}

// Ended returns how many transactions have ended since this coordinator was made, by their cause.
func (t *Transactions) Ended() map[string]int64 {
	out := make(map[string]int64, len(t.ended))
	for cause, n := range t.ended {
		out[string(cause)] = n.Load()
	}
	return out
}

// submit hands an operation to the partition of its transactional id. If it takes a new producer
// id, it is submitted again with one.
func (t *Transactions) submit(id string, op txn.Op, done func(response any, err error)) {
	partition := partitionOf(t.runner.Image(), records.TransactionTopic, id)
	t.runner.Submit(partition, op, func(response any, err error) {
		if _, ok := response.(txn.NeedProducerID); !ok {
			done(response, err)
			return
		}
		t.wait.Go(func() {
			n, err := t.options.NewProducerID(t.ctx)
			if err != nil {
				t.options.Logger.Warn("no producer id is available", "transactionalId", id, "error", err)
				done(nil, fmt.Errorf("%w: no producer id: %w", runner.ErrLoading, err)) // clients retry it (KAFKA-10305)
				return
			}
			again := op
			again.NewProducerID = &n
			t.runner.Submit(partition, again, done)
		})
	})
}
