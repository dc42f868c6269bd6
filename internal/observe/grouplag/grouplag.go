// Package grouplag decides how far a group lags in a partition. Health, the metrics, the commands
// and the console all fill in a [Position], and take its [Position.Lag].
//
// Lag is what the group can still read. Transaction markers, aborted records and deleted records do
// not count, and without a committed offset it is unknown.
package grouplag

import (
	"fmt"
	"time"

	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/protocol"
)

// NoCommit is the committed offset of a partition that has none. Most clients commit nothing before
// they have read a record, so the group may have begun anywhere. Any other negative offset counts
// as the log start offset, as KafkaJS means it.
const NoCommit = -1

// A Position is where a group stands in a partition, with what is known of the log.
type Position struct {
	Topic     string
	Partition int32
	Committed int64
	// Start and End are the log start offset and the high watermark, as any broker of Kafka tells
	// them. Either is -1 if it is unknown.
	Start, End int64
	// Backlog is what a replica has counted from Committed on. It is nil if none has, and then the
	// lag is an estimate by offsets.
	Backlog *protocol.Backlog
	// NoMembers says that the group has none.
	NoMembers bool
}

// A Lag is what a group can still read in a partition.
type Lag struct {
	Records int64         // -1 if unknown
	Age     time.Duration // of the first of them; 0 if there is none, -1 if unknown
	// RecordsEstimated says that Records may include offsets without a readable record, or rests on
	// a sample. AgeEstimated says that Age comes from a timestamp that a producer chose.
	RecordsEstimated, AgeEstimated bool

	Next int64 // offset of the first of them; -1 if unknown
	End  int64 // the high watermark; -1 if unknown
	// Txn is the open transaction that begins at Next, or nil. With read_committed, the group
	// cannot continue before it ends.
	Txn *OpenTxn
	// Unattended says that the partition may have records, and the group has neither a committed
	// offset in it nor a member that would read it. Such a group is not known to have caught up.
	Unattended bool
}

// An OpenTxn is a transaction for which a group waits.
type OpenTxn struct {
	ProducerID int64         // -1 if unknown
	Age        time.Duration // at least so long ago it wrote its first record in the partition
}

// TxnName names a transaction in a sentence, by as much as is known of it.
func TxnName(transactionalID string, producerID int64) string {
	switch {
	case transactionalID != "":
		return "the transaction of " + quote.Text(humanize.Truncate(transactionalID, 255))
	case producerID >= 0:
		return fmt.Sprintf("the transaction of producer %d", producerID)
	}
	return "a transaction"
}

// briefTxn is how long a transaction is open before a group is said to wait for it. A group that
// keeps up with a transactional producer stands at some transaction most of the time.
const briefTxn = time.Second

// Lag returns the lag at the position.
func (p *Position) Lag() Lag {
	b := p.Backlog
	switch {
	case p.Committed == NoCommit:
		isEmpty := p.End >= 0 && p.Start >= p.End
		return Lag{Records: -1, Age: -1, Next: -1, End: p.End, Unattended: p.NoMembers && !isEmpty}
	case b == nil && (p.Start < 0 || p.End < 0):
		return Lag{Records: -1, Age: -1, Next: -1, End: p.End}
	case b == nil:
		b = &protocol.Backlog{First: p.from(), End: p.End, Records: p.End - p.from(), RecordsEstimated: true, AgeMs: -1}
	}
	if b.Records <= 0 {
		return Lag{Next: b.First, End: b.End, RecordsEstimated: b.RecordsEstimated && p.Backlog != nil}
	}
	l := Lag{Records: b.Records, RecordsEstimated: b.RecordsEstimated, Age: -1, Next: b.First, End: b.End}
	if b.AgeMs >= 0 {
		l.Age, l.AgeEstimated = time.Duration(b.AgeMs)*time.Millisecond, b.AgeEstimated
	}
	if open := time.Duration(b.TxnOpenMs) * time.Millisecond; open >= briefTxn {
		l.Txn = &OpenTxn{b.TxnProducerID, open}
	}
	return l
}

// from returns the first offset that is neither read nor deleted.
func (p *Position) from() int64 { return max(p.Committed, p.Start) }

// HasUnread reports whether the offsets leave room for an unread record.
func (p *Position) HasUnread() bool {
	return p.Committed != NoCommit && p.Start >= 0 && p.from() < p.End
}

// OfQueue returns the lag of a share group whose start offset has the lag l, and which has so many
// unfinished offsets from there on. Such a group finishes records out of order. It finishes markers
// too, so neither count can be subtracted from the other, and the smaller one is the closer.
func (l Lag) OfQueue(unfinished int64) Lag {
	switch {
	case l.Records < 0:
	case unfinished <= 0: // a leader of Apache stores the start offset late
		return Lag{Next: l.End, End: l.End}
	default:
		offsets := l.End - l.Next
		l.RecordsEstimated = l.RecordsEstimated || l.Records < offsets && unfinished < offsets
		l.Records = min(l.Records, unfinished)
	}
	return l
}

// A Total is the lag in several partitions: the sum of the known records, and the largest known
// age. It begins as [NoTotal]. With an unattended partition the sum is only a lower bound: it is an
// estimate, or unknown where it would be 0.
type Total struct {
	Records                        int64         // -1 if none is known
	Age                            time.Duration // -1 if that of no unread record is known
	RecordsEstimated, AgeEstimated bool
	isUntimed                      bool // some unread records have no known age
	isUnattended                   bool
}

// NoTotal returns the total of no partitions.
func NoTotal() Total { return Total{Records: -1, Age: -1} }

// Total returns the total of this partition alone.
func (l Lag) Total() Total {
	return Total{l.Records, l.Age, l.RecordsEstimated, l.AgeEstimated, l.Records > 0 && l.Age < 0 || l.Unattended, l.Unattended}
}

// Add adds more partitions.
func (t *Total) Add(more Total) {
	if more.Records >= 0 {
		t.Records, t.RecordsEstimated = max(t.Records, 0)+more.Records, t.RecordsEstimated || more.RecordsEstimated
	}
	if t.isUnattended = t.isUnattended || more.isUnattended; t.isUnattended {
		if t.RecordsEstimated = t.Records > 0; t.Records == 0 {
			t.Records = -1
		}
	}
	if more.Age > t.Age {
		t.Age, t.AgeEstimated = more.Age, more.AgeEstimated
	}
	// That one partition is read to its end says nothing about the age of the records in another.
	t.isUntimed = t.isUntimed || more.isUntimed
	if t.isUntimed && t.Age == 0 {
		t.Age = -1
	}
	t.AgeEstimated = t.Age > 0 && (t.AgeEstimated || t.isUntimed)
}
