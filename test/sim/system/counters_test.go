//go:build slow

package system

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/storage"
)

// These operations bring counters close to their limits, which real clusters take years to reach.
// A sequence number needs none: a producer from another cluster may begin with any.

// presetOffset has the logs of some "topics" begin at the offset "to". They must be empty, and may
// be those of the coordinators. It changes the disks while all brokers are stopped.
func presetOffset(r *run, s step) {
	c := r.newClient()
	defer c.close()
	for _, kind := range []int8{groupCoordinator, transactionCoordinator} { // creates their topics
		c.admin(&kmsg.FindCoordinatorRequest{CoordinatorKey: "any", CoordinatorType: kind})
	}
	c.awaitSettled()
	r.presetLogs(s, func(l *storage.Log) error { return l.TruncateFullyAndStartAt(int64(s.int("to"))) })
}

// presetLeaderEpochs gives the empty logs of some "topics" an empty batch in each of so many leader
// epochs as "count" says. They come before the topic's first "epoch".
func presetLeaderEpochs(r *run, s step) {
	r.presetLogs(s, func(l *storage.Log) error {
		var batches []byte
		for i := range s.int("count") {
			epoch := r.topic(l.Topic()).spec.int("epoch") - s.int("count") + i
			batches = append(batches, record.NewBuilder(nil, record.BatchOptions{BaseOffset: l.End().Offset + int64(i), LeaderEpoch: int32(epoch)}).Bytes()...)
		}
		_, err := l.AppendAsFollower(batches)
		return err
	})
}

// presetLogs calls preset with each replica of the step's "topics", while all brokers are stopped.
func (r *run) presetLogs(s step, preset func(*storage.Log) error) {
	r.restartBrokers(func(m *machine) {
		for _, dir := range m.logDirs() {
			if err := m.changeEmptyLogs(r.ctx, dir, strings.Split(s.text("topics"), ","), preset); err != nil {
				r.fail("preset", "node %d: %v", m.id, err)
			}
		}
	})
}

// changeEmptyLogs calls change with the logs of some topics in a directory of a stopped node.
func (m *machine) changeEmptyLogs(ctx context.Context, path string, topics []string, change func(*storage.Log) error) error {
	dir, err := storage.OpenDir(ctx, storage.DirOptions{FS: m.disk, Path: path, NodeID: m.id, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	logs, err := dir.Load(ctx)
	for _, l := range logs {
		switch {
		case !slices.Contains(topics, l.Topic()):
		case l.Size() > 0:
			err = errors.Join(err, fmt.Errorf("%s is not empty", l.Path()))
		default:
			err = errors.Join(err, change(l))
		}
	}
	return errors.Join(err, dir.Close(ctx, dir.CleanShutdownEpoch(), dir.Clean()))
}

// restartBrokers stops all brokers, calls whileDown with each, and waits until they are in sync.
func (r *run) restartBrokers(whileDown func(*machine)) {
	var restarts []func()
	for _, m := range r.machines[:r.brokers] {
		restarts = append(restarts, m.count(&m.faults.down))
		m.stop()
		whileDown(m)
	}
	for _, restart := range restarts {
		restart()
	}
	c := r.newClient()
	defer c.close()
	c.awaitSettled()
}

// presetEpoch raises the producer epoch of a transactional "id" "to" a value. It writes the id's
// record to the transaction log, and restarts the coordinator.
func presetEpoch(r *run, s step) {
	p := r.newTransactionalProducer(s)
	defer p.close()
	if p.init(-1, -1) != nil {
		return
	}
	state := records.NewTransactionLogValue()
	state.ProducerID, state.ProducerEpoch = p.id, int16(s.int("to"))
	state.TransactionTimeoutMs, state.TransactionLastUpdateTimestampMs = int32(transactionTimeout.Milliseconds()), time.Now().UnixMilli()
	b := record.NewBuilder(nil, record.BatchOptions{})
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: records.AppendValue(nil, state, 1),
		Key: records.AppendKey(nil, &records.TransactionLogKey{TransactionalID: *p.transactionalID})})

	c := r.newClient()
	defer c.close()
	c.clientID = "__admin_client" // may write to internal topics
	for id := range c.awaitSettled() {
		if id.topicName == records.TransactionTopic {
			_ = c.retry("preset an epoch", func() error {
				_, err := c.sendOnce(&batch{partition: &partition{partitionID: id}, bytes: b.Bytes()}, nil, -1)
				return err
			})
		}
	}
	r.restartBrokers(func(*machine) {})
}

// expectOverflows fails the run unless each kind of counter has passed its limit between two
// committed records. The oracle judges those like any others.
func expectOverflows(r *run, _ step) {
	const lastEpoch = math.MaxInt16 - 1 // that a producer gets
	overflows := []struct {
		counter string
		// owner names the counter of a record, or is "" if it has none.
		owner         func(*entry) string
		before, after func(*entry) bool
	}{
		{"offset", func(e *entry) string { return e.partition.String() },
			func(e *entry) bool { return e.offset < 1<<32 }, func(e *entry) bool { return e.offset >= 1<<32 }},
		{"sequence number", func(e *entry) string { return when(e.idempotent, fmt.Sprint(e.partition, e.producer, e.epoch)) },
			func(e *entry) bool { return e.sequence == math.MaxInt32 }, func(e *entry) bool { return e.sequence == 0 }},
		{"epoch of a producer with KIP-890", func(e *entry) string { return e.transactionalID(false) },
			func(e *entry) bool { return e.epoch > lastEpoch-10 }, func(e *entry) bool { return e.epoch < 10 }},
		{"epoch of a producer before KIP-890", func(e *entry) string { return e.transactionalID(true) },
			func(e *entry) bool { return e.epoch > lastEpoch-10 }, func(e *entry) bool { return e.epoch < 10 }},
	}
	for _, o := range overflows {
		nearLimit := map[string]bool{}
		if !slices.ContainsFunc(r.history.entries, func(e *entry) bool {
			owner := o.owner(e)
			if owner == "" || e.offset < 0 || e.outcome() != committed {
				return false
			}
			nearLimit[owner] = nearLimit[owner] || o.before(e)
			return nearLimit[owner] && o.after(e)
		}) {
			r.fail("no-overflow", "no %s has passed its limit", o.counter)
		}
	}
}

// transactionalID returns that of an entry whose producer is old, or is not. Else it returns "".
func (e *entry) transactionalID(old bool) string {
	if e.txn == nil || e.txn.old != old {
		return ""
	}
	return e.txn.id
}
