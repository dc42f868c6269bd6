package runner

import (
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
)

// A Machine is the state of one partition of the topic, and every rule about it. Op is what it can
// be asked to do.
//
// A machine is pure: it has no clock, starts no goroutine, does no I/O and does not block. It
// serves one goroutine at a time. Only records change its durable state: a method that returns
// records has replayed them already, so the machine is where the log will be once they are
// appended. It never has to undo anything: if they cannot be appended, the machine is thrown away,
// and a new one replays the log. So a machine refuses by itself what the log would refuse, such as
// records of a fenced producer.
//
// Its one input besides the calls below is the account that admits new state. Replay only charges
// that, so the same log always gives the same state.
type Machine[Op any] interface {
	// Replay applies a record of the log; Version is not known. It may keep Key, Value and Txn.
	Replay(r Record)
	// Loaded is called once, after the last record of the log and before any method below. It
	// starts timers, and returns tasks that an earlier leader did not finish.
	Loaded(now time.Time) Output
	// Step performs an operation. Its answer may come with the output of a later call.
	Step(now time.Time, t Ticket, op Op) Output
	// Due returns when Tick is to be called; false: not before another method was.
	Due() (at time.Time, ok bool)
	// Tick does what is due by now.
	Tick(now time.Time) Output
	// SetWritable says whether the log takes records, as it does at first. While it does not, the
	// machine puts off what it would do and write by itself, see [PutOff].
	SetWritable(writable bool)
	// Configure replaces the configuration that the machine was made with.
	Configure(c *config.Config)
	// SetImage replaces the metadata that the machine was made with. A deleted topic may be named
	// more than once.
	SetImage(now time.Time, img *metadata.Image, deleted []DeletedTopic) Output
}

// A Ticket names an operation until it is answered.
type Ticket uint64

// A DeletedTopic is a topic that is gone. A new one may have its name.
type DeletedTopic struct {
	ID   uuid.UUID
	Name string
}

// An Output is what a call of a machine brings about. Answers and tasks leave when all records up
// to those of their own output are replicated. Those of an output without records wait for the
// records of earlier ones.
type Output struct {
	Records []Record // to be appended in this order
	Answers []Answer
	// Tasks are work for other nodes, for example to write the markers of a transaction.
	// [Options.Perform] gets them. What comes of a task is an operation of its own. A task is lost
	// with the leadership.
	Tasks []any
	// Checkpoint says that Records hold the whole state, so that no earlier record is needed any
	// more. The runner keeps the log from the checkpoint before the last.
	Checkpoint bool
	// Rest continues a call of Step, Tick or SetImage whose records would take too much memory at
	// once. The runner appends Records, and calls it before any method. It is nil in the last part.
	Rest func() Output
}

// An Answer is the answer to an operation, of the type that the operation asks for.
type Answer struct {
	Ticket   Ticket
	Response any
}

// A Record is a record of the topic. It is a tombstone if Value is nil.
type Record struct {
	Key, Value records.Message
	Version    int16     // of Value
	Time       time.Time // when it was written; only a record that is replayed has it
	// Headers carry what Kafka's schema of Value has no field for. Apache's coordinators ignore
	// them. Those of a replayed record are valid until Replay returns.
	Headers []Header
	// Txn is the transaction that the record belongs to, or nil. The record goes into a batch of
	// that producer.
	Txn *Txn
}

// A Header is a key and a value beside those of a record.
type Header = record.RecordHeader

// A Txn is a producer's transaction in this partition.
type Txn struct {
	ProducerID    int64
	ProducerEpoch int16
	// End, if it is not nil, says that the record is the marker that ends the transaction. It has
	// no key and no value.
	End *record.EndTxnMarker
}
