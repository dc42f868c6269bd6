package runner_test

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"ottla/internal/base/uuid"
	"ottla/internal/capacity"
	"ottla/internal/config"
	"ottla/internal/coordinator/runner"
	"ottla/internal/coordinator/runner/memlog"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
)

// A txnMachine is a small transaction coordinator. A transaction that ends is prepared first, which
// the client is told. Then a task writes markers in other partitions, and what comes of it
// completes the transaction. One that takes longer than its time is aborted.
type txnMachine struct {
	now    time.Time
	out    runner.Output
	status map[string]int8
	since  map[string]time.Time
}

const txnTimeout = time.Minute

// The states of a transaction. Source: Kafka's TransactionState.
const (
	ongoing        int8 = 1
	prepareCommit  int8 = 2
	prepareAbort   int8 = 3
	completeCommit int8 = 4
	completeAbort  int8 = 5
)

// Operations of a txnMachine.
type (
	begin   struct{ id string }
	end     struct{ id string }
	written struct{ id string } // the markers of a transaction are
	read    struct{ id string }
)

// markers is the task to write the markers of a transaction.
type markers struct {
	id     string
	commit bool
}

func newTxnMachine(*metadata.Image, *config.Config, *capacity.Account) runner.Machine[any] {
	return &txnMachine{status: map[string]int8{}, since: map[string]time.Time{}}
}

func (m *txnMachine) Replay(r runner.Record) {
	id := r.Key.(*records.TransactionLogKey).TransactionalID
	v := r.Value.(*records.TransactionLogValue)
	m.status[id], m.since[id] = v.TransactionStatus, time.UnixMilli(v.TransactionStartTimestampMs)
}

func (m *txnMachine) become(id string, status int8) {
	r := runner.Record{Key: &records.TransactionLogKey{TransactionalID: id},
		Value: &records.TransactionLogValue{TransactionStatus: status, TransactionStartTimestampMs: m.now.UnixMilli()}}
	m.out.Records = append(m.out.Records, r)
	m.Replay(r)
	m.finish(id)
}

// finish has the markers written of a transaction that is prepared.
func (m *txnMachine) finish(id string) {
	if s := m.status[id]; s == prepareCommit || s == prepareAbort {
		m.out.Tasks = append(m.out.Tasks, markers{id, s == prepareCommit})
	}
}

func (m *txnMachine) take() runner.Output {
	out := m.out
	m.out = runner.Output{}
	return out
}

func (m *txnMachine) Loaded(now time.Time) runner.Output {
	m.now = now
	for _, id := range slices.Sorted(maps.Keys(m.status)) {
		m.finish(id)
	}
	return m.take()
}

func (m *txnMachine) Step(now time.Time, t runner.Ticket, op any) runner.Output {
	m.now = now
	var answer int8
	switch op := op.(type) {
	case begin:
		m.become(op.id, ongoing)
		answer = ongoing
	case end:
		m.become(op.id, prepareCommit)
		answer = prepareCommit
	case written:
		if s := m.status[op.id]; s == prepareCommit || s == prepareAbort { // else it was completed after a task of an earlier leader
			m.become(op.id, s+completeCommit-prepareCommit)
		}
	case read:
		answer = m.status[op.id]
	}
	m.out.Answers = append(m.out.Answers, runner.Answer{Ticket: t, Response: answer})
	return m.take()
}

func (m *txnMachine) Due() (at time.Time, ok bool) {
	for id, since := range m.since {
		if due := since.Add(txnTimeout); m.status[id] == ongoing && (!ok || due.Before(at)) {
			at, ok = due, true
		}
	}
	return at, ok
}

func (m *txnMachine) Tick(now time.Time) runner.Output {
	m.now = now
	for _, id := range slices.Sorted(maps.Keys(m.since)) {
		if m.status[id] == ongoing && !m.since[id].Add(txnTimeout).After(now) {
			m.become(id, prepareAbort)
		}
	}
	return m.take()
}

func (m *txnMachine) Configure(*config.Config) {}
func (m *txnMachine) SetWritable(bool)         {}

func (m *txnMachine) SetImage(time.Time, *metadata.Image, []runner.DeletedTopic) runner.Output {
	return runner.Output{}
}

// A node runs one partition of __transaction_state.
type node struct {
	t      *testing.T
	runner *runner.Runner[any]
	log    *memlog.Log
	image  *metadata.Image
	tasks  []string
}

var topicID = uuid.UUID{15: 200}

func newNode(t *testing.T, topic string, machine func(*metadata.Image, *config.Config, *capacity.Account) runner.Machine[any], decode func(k, v []byte) (records.Message, records.Message, error)) *node {
	n := &node{t: t, log: &memlog.Log{}, image: metadata.Empty}
	n.runner = runner.New(runner.Options[any]{
		NodeID: 1, Topic: topic, New: machine, Decode: decode, Logger: slog.New(slog.DiscardHandler),
		Find: func(uuid.UUID, int32) (runner.Log, error) { return n.log, nil },
		Perform: func(partition, epoch int32, task any) {
			n.tasks = append(n.tasks, fmt.Sprintf("%v of epoch %d", task, epoch))
		},
		Settings: runner.Settings{MaxBatchBytes: 1 << 20, LoadBufferBytes: 1 << 20, ReplicationTimeout: 5 * time.Second},
	})
	t.Cleanup(n.runner.Close)
	n.apply(&records.TopicRecord{Name: topic, TopicID: topicID},
		&records.PartitionRecord{TopicID: topicID, Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Directories: []uuid.UUID{{15: 201}, {15: 202}}, Leader: 1})
	return n
}

func (n *node) apply(changes ...records.Message) {
	n.t.Helper()
	d := metadata.NewDelta(n.image)
	for _, m := range changes {
		if err := d.Replay(m); err != nil {
			n.t.Fatal(err)
		}
	}
	n.image = d.Apply(n.image.Offset+1, 1)
	n.runner.Apply(d, n.image)
	synctest.Wait()
}

func (n *node) leader(id int32) {
	r := records.NewPartitionChangeRecord()
	r.TopicID, r.PartitionID, r.Leader = topicID, 0, id
	n.apply(r)
}

// do performs an operation; what it returns tells the answer, "waits" if there is none.
func (n *node) do(op any) func() string {
	answer := "waits"
	n.runner.Submit(0, op, func(response any, err error) {
		if answer = fmt.Sprint(response); err != nil {
			answer = err.Error()
		}
	})
	return func() string { synctest.Wait(); return answer }
}

func (n *node) want(what string, got, want any) {
	n.t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		n.t.Errorf("%s: got (+), want (-):\n%s", what, diff)
	}
}

// TestTasks: a task leaves when its records are replicated and not before, what comes of it is an
// operation, and a new leader begins again what an earlier one did not finish.
func TestTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "__transaction_state", newTxnMachine, records.DecodeTransaction)
		n.want("begin", n.do(begin{"a"})(), "1")
		n.log.HoldHW = true
		ended := n.do(end{"a"})
		n.want("end, not replicated", ended(), "waits")
		n.want("tasks, not replicated", n.tasks, []string(nil))
		n.leader(2)
		n.want("end, when the leadership goes", ended(), runner.ErrNotLeader.Error())
		n.want("tasks of a leader that is none", n.tasks, []string(nil))

		n.log.HoldHW = false
		n.log.HW = 2
		n.leader(1)
		n.want("tasks of the next leader", n.tasks, []string{"{a true} of epoch 2"})
		n.want("state", n.do(read{"a"})(), "2")
		n.want("markers written", n.do(written{"a"})(), "0")
		n.want("state", n.do(read{"a"})(), "4")
		n.want("markers written once more", n.do(written{"a"})(), "0")
		n.want("records", len(n.log.Batches), 3)
	})
}

// TestTime: what is due happens without an operation.
func TestTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "__transaction_state", newTxnMachine, records.DecodeTransaction)
		n.want("begin", n.do(begin{"a"})(), "1")
		time.Sleep(txnTimeout - time.Millisecond)
		n.want("state before the timeout", n.do(read{"a"})(), "1")
		time.Sleep(2 * time.Millisecond)
		synctest.Wait()
		n.want("tasks after the timeout", n.tasks, []string{"{a false} of epoch 0"})
		n.want("state after the timeout", n.do(read{"a"})(), "3")
	})
}

// A scribe writes the records that it is given, and remembers which transactions they were in.
type scribe struct {
	txnMachine
	replayed []string
	times    []string // of the records in replayed, each once
}

func (s *scribe) Replay(r runner.Record) {
	line := "plain"
	if t := r.Txn; t != nil {
		line = fmt.Sprintf("producer %d epoch %d", t.ProducerID, t.ProducerEpoch)
		if t.End != nil {
			line += fmt.Sprintf(" commit %t by %d", t.End.Commit, t.End.CoordinatorEpoch)
		}
	}
	s.replayed = append(s.replayed, line)
	if at := r.Time.Format(time.TimeOnly); !slices.Contains(s.times, at) {
		s.times = append(s.times, at)
	}
}

func (s *scribe) Step(_ time.Time, t runner.Ticket, op any) runner.Output {
	out := runner.Output{Answers: []runner.Answer{{Ticket: t}}}
	if r, ok := op.([]runner.Record); ok {
		out.Records = r
	}
	return out
}

// TestBatchesOfTransactions: a record of a transaction goes into a batch of its producer, together
// with its neighbours of the same transaction; a marker has a batch of its own; and a machine that
// loads the log is told the same.
func TestBatchesOfTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var machine *scribe
		n := newNode(t, "__consumer_offsets", func(*metadata.Image, *config.Config, *capacity.Account) runner.Machine[any] {
			machine = &scribe{}
			return machine
		}, records.DecodeGroup)
		offset := func(txn *runner.Txn) runner.Record {
			return runner.Record{Key: &records.OffsetCommitKey{Group: "g", Topic: "t"}, Value: records.NewOffsetCommitValue(), Version: 4, Txn: txn}
		}
		seven := &runner.Txn{ProducerID: 7, ProducerEpoch: 3}
		n.do([]runner.Record{
			offset(nil), offset(nil), offset(seven), offset(&runner.Txn{ProducerID: 7, ProducerEpoch: 3}), offset(&runner.Txn{ProducerID: 0}), offset(nil),
			{Txn: &runner.Txn{ProducerID: 7, ProducerEpoch: 3, End: &record.EndTxnMarker{Commit: true, CoordinatorEpoch: 5}}}, offset(seven),
		})
		var batches []string
		for _, b := range n.log.Batches {
			h, err := record.ParseHeader(b.Bytes)
			if err != nil {
				t.Fatal(err)
			}
			batches = append(batches, fmt.Sprintf("%d records, producer %d epoch %d, transactional %t, control %t",
				h.Count, h.ProducerID, h.ProducerEpoch, h.Attributes.Transactional(), h.Attributes.Control()))
		}
		n.want("batches", batches, []string{
			"2 records, producer -1 epoch -1, transactional false, control false",
			"2 records, producer 7 epoch 3, transactional true, control false",
			"1 records, producer 0 epoch 0, transactional true, control false",
			"1 records, producer -1 epoch -1, transactional false, control false",
			"1 records, producer 7 epoch 3, transactional true, control true",
			"1 records, producer 7 epoch 3, transactional true, control false",
		})
		written := time.Now()
		time.Sleep(time.Minute)
		n.leader(2)
		n.leader(1)
		n.want("times of records", machine.times, []string{written.Format(time.TimeOnly)})
		n.want("replayed", machine.replayed, []string{"plain", "plain", "producer 7 epoch 3", "producer 7 epoch 3", "producer 0 epoch 0", "plain",
			"producer 7 epoch 3 commit true by 5", "producer 7 epoch 3"})
	})
}
