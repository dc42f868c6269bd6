// Package txn holds the rules of the transaction coordinator: which producer a transactional id
// belongs to, which partitions are part of its transaction, and how that ends. A [Machine] is the
// transactional ids of one partition of __transaction_state. Package runner runs it, and says what
// a machine may and may not do.
//
// Read the type transaction, then [Machine.Step], then the file of an API: it has the API's name.
//
// What always holds:
//
//   - The durable state of a transactional id is its last record in the log, and nothing else.
//   - A transaction is committed or aborted once the record that says so is replicated. Only then
//     the markers are written, and nothing takes the decision back.
//   - A new transaction of an id begins after all markers of the one before are written.
//   - An answer that Apache refuses with CONCURRENT_TRANSACTIONS waits here until those markers are
//     written, for as long as patience allows. So clients need not ask again.
//
// Clients speak one of two protocols, which the version of a request tells apart. Since KIP-890
// (transaction.version 2) the epoch of a producer rises with the end of each transaction, so that
// nothing late can reach the next one, and partitions join a transaction by the first Produce.
//
// Source of the rules: KIP-98, 360, 664, 890, 1228, and what Apache's TransactionCoordinator and
// TransactionMetadata answer.
package txn

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/capacity"
	"ottla/internal/config"
	"ottla/internal/coordinator/runner"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// An Op is a request about transactional ids of this partition.
type Op struct {
	// Request is one of those that [Machine.Step] lists. The machine may keep what it refers to.
	Request any
	// NewProducerID is a producer id that nobody has. It is set after a [NeedProducerID].
	NewProducerID *int64
	// Principal becomes the owner of a transactional id that has none. It may be empty.
	Principal            string
	ClientID, ClientHost string // for the log

	onlyAborts bool // it is an administrator's InitProducerId, and has aborted a transaction
}

// Writes reports whether the operation usually writes a record, so that it need not be tried while
// none can be written.
func (op Op) Writes() bool {
	switch req := op.Request.(type) {
	case *kmsg.InitProducerIDRequest, *kmsg.EndTxnRequest:
		return true
	case *AddPartitions:
		return !req.VerifyOnly
	}
	return false
}

// NeedProducerID is the answer to an operation that cannot be done without a new producer id. It
// has changed nothing. The caller submits the operation again, with Op.NewProducerID.
type NeedProducerID struct{}

// A Machine is the transactional ids of one partition. It implements [runner.Machine].
type Machine struct {
	settings settings
	image    *metadata.Image
	ids      idTable
	account  *capacity.Account
	timers   runner.Timers[timer]
	writable bool // see SetWritable

	// The rest is of the running step.
	now       time.Time
	ticket    runner.Ticket
	principal string
	out       runner.Output
}

// settings are the configuration of a machine.
type settings struct {
	Patience      time.Duration // add.partitions.to.txn.retry.backoff.max.ms, see Machine.wait
	Expiration    time.Duration // transactional.id.expiration.ms
	ExpiryChecked time.Duration // transaction.remove.expired.transaction.cleanup.interval.ms
}

// A timerKind says what a timer waits for.
type timerKind int8

const (
	timeoutTimer timerKind = iota // the end of an open transaction, for transaction.timeout.ms
	waitTimer                     // the markers of a transaction that others wait for
	writtenTimer                  // the log takes no records, and all markers are written
	expiryTimer                   // the next look for unused transactional ids; it has no id
)

// A timer is named by its kind and its transactional id.
type timer struct {
	kind timerKind
	id   string
}

// New returns a machine that knows no transactional id. A nil account sets no limit.
func New(img *metadata.Image, c *config.Config, account *capacity.Account) *Machine {
	m := &Machine{image: img, account: account, ids: idTable{active: map[string]*transaction{}}, writable: true}
	m.Configure(c)
	return m
}

// Step implements [runner.Machine]. Requests are InitProducerId with a transactional id, EndTxn,
// DescribeTransactions and ListTransactions, each answered with its kmsg.Response; [AddPartitions],
// [MarkersWritten] and [Survey].
func (m *Machine) Step(now time.Time, t runner.Ticket, op Op) runner.Output {
	m.now, m.ticket = now, t
	m.step(op)
	return m.take()
}

func (m *Machine) step(op Op) {
	m.principal = op.Principal
	defer func() { m.principal = capacity.Unowned }()
	switch req := op.Request.(type) {
	case *kmsg.InitProducerIDRequest:
		m.initProducerID(op, req)
	case *AddPartitions:
		m.addPartitions(op, req)
	case *kmsg.EndTxnRequest:
		m.endTxn(op, req)
	case MarkersWritten:
		m.reply(nil)
		m.markersWritten(req)
	case *kmsg.DescribeTransactionsRequest:
		m.reply(m.describeTransactions(req))
	case *kmsg.ListTransactionsRequest:
		m.reply(m.listTransactions(req))
	case Survey:
		m.reply(m.survey())
	default:
		panic(fmt.Sprintf("txn: no operation for %T", op.Request))
	}
}

// Due implements [runner.Machine].
func (m *Machine) Due() (time.Time, bool) { return m.timers.Due() }

// Tick implements [runner.Machine]: transactions and those who wait for one time out, and ids that
// nobody uses expire.
func (m *Machine) Tick(now time.Time) runner.Output {
	m.now = now
	for {
		timer, ok := m.timers.Pop(now)
		if !ok {
			return m.take()
		}
		if !m.writable && timer.kind != waitTimer {
			m.timers.Set(timer, now.Add(runner.PutOff))
			continue
		}
		switch t := m.ids.use(timer.id); timer.kind {
		case timeoutTimer:
			m.abort(t, TimedOut)
		case waitTimer:
			m.refuseWaiting(t)
		case writtenTimer:
			m.complete(t)
		case expiryTimer:
			m.expire()
		}
	}
}

// Loaded implements [runner.Machine]. It goes on with what an earlier coordinator left undone.
func (m *Machine) Loaded(now time.Time) runner.Output {
	m.now = now
	for _, t := range m.ids.sortedActive() {
		switch t.state() {
		case ongoing:
			m.startTimeout(t)
		case prepareCommit, prepareAbort:
			m.writeMarkers(t, Resumed)
		}
	}
	m.timers.Set(timer{kind: expiryTimer}, now.Add(m.settings.ExpiryChecked))
	return m.take()
}

// SetWritable implements [runner.Machine].
func (m *Machine) SetWritable(writable bool) { m.writable = writable }

// Configure implements [runner.Machine]. Timers that run are not changed.
func (m *Machine) Configure(c *config.Config) {
	m.settings = settings{
		Patience:      c.Duration("add.partitions.to.txn.retry.backoff.max.ms"),
		Expiration:    c.Duration("transactional.id.expiration.ms"),
		ExpiryChecked: c.Duration("transaction.remove.expired.transaction.cleanup.interval.ms"),
	}
}

// SetImage implements [runner.Machine]. A deleted topic concerns those who write the markers.
func (m *Machine) SetImage(_ time.Time, img *metadata.Image, _ []runner.DeletedTopic) runner.Output {
	m.image = img
	return runner.Output{}
}

// Replay implements [runner.Machine].
func (m *Machine) Replay(r runner.Record) {
	if key, ok := r.Key.(*records.TransactionLogKey); ok {
		v, _ := r.Value.(*records.TransactionLogValue)
		m.replay(key.TransactionalID, r.Owner(m.ownerOf(key.TransactionalID)), v, parseLastEpoch(r.Headers))
		m.ids.settle()
	}
}

// replay applies a record, while the log is loaded and while the machine runs. A nil value is a
// tombstone.
func (m *Machine) replay(id, owner string, v *records.TransactionLogValue, lastEpoch int16) {
	t := m.ids.use(id)
	if t != nil {
		m.account.Charge(capacity.Transactions, t.owner, -t.bytes())
	}
	if v == nil {
		m.ids.remove(id)
		return
	}
	if t == nil {
		t = &transaction{id: id}
		m.ids.add(t)
	}
	t.set(v)
	t.lastEpoch, t.owner = lastEpoch, owner
	m.account.Charge(capacity.Transactions, owner, t.bytes())
}

// write appends a record, which replaces the state of a transactional id, and replays it. The
// machine keeps v. For lastEpoch see the field of a transaction.
func (m *Machine) write(id string, v *records.TransactionLogValue, lastEpoch int16) {
	v.TransactionLastUpdateTimestampMs = m.now.UnixMilli()
	version := int16(1)
	if m.version() < 1 { // its format has no room for these fields, and the log must give the same state
		version, v.PreviousProducerID, v.NextProducerID, v.ClientTransactionVersion = 0, -1, -1, 0
	}
	owner := cmp.Or(m.ownerOf(id), m.principal)
	m.out.Records = append(m.out.Records, runner.Record{
		Key: &records.TransactionLogKey{TransactionalID: id}, Value: v, Version: version,
		Headers: append(lastEpochHeaders(lastEpoch), runner.OwnerHeaders(owner)...),
	})
	m.replay(id, owner, v, lastEpoch)
}

// version returns the cluster's level of the feature transaction.version.
func (m *Machine) version() int16 { return m.image.FeatureLevel(protocol.FeatureTransaction) }

// reply answers the operation of the running step.
func (m *Machine) reply(response any) {
	m.out.Answers = append(m.out.Answers, runner.Answer{Ticket: m.ticket, Response: response})
}

// take ends the running step, and returns its output.
func (m *Machine) take() runner.Output {
	m.ids.settle()
	out := m.out
	m.out = runner.Output{}
	return out
}

// A partition expires at most expiryBatch ids in each expiryPause. The tombstone of an id takes
// more memory than the id, and all those of a runaway are due at once.
const (
	expiryBatch = 2000
	expiryPause = time.Second
)

// expire forgets the transactional ids that have not been used for transactional.id.expiration.ms,
// unless a transaction of theirs has not ended.
func (m *Machine) expire() {
	latest, next := m.now.Add(-m.settings.Expiration).UnixMilli(), m.settings.ExpiryChecked
	var expired []string
	for t := range m.ids.all() {
		if len(expired) == expiryBatch {
			next = min(next, expiryPause)
			break
		}
		if t.idle() && t.last.TransactionLastUpdateTimestampMs <= latest {
			expired = append(expired, strings.Clone(t.id))
		}
	}
	for _, id := range expired {
		m.out.Records = append(m.out.Records, runner.Record{Key: &records.TransactionLogKey{TransactionalID: id}})
		m.replay(id, capacity.Unowned, nil, noEpoch)
	}
	m.timers.Set(timer{kind: expiryTimer}, m.now.Add(next))
}
