package health

import (
	"fmt"
	"time"

	"ottla/internal/base/quote"
	"ottla/internal/observe/grouplag"
)

// WaitsAfter is how long a group may wait for an open transaction. Most transactions take less than
// a second, and Kafka Streams aborts its own after ten.
const WaitsAfter = 10 * time.Second

// A Wait is a group's wait for an open transaction in a partition.
type Wait struct {
	Topic           string
	Partition       int32
	Offset          int64 // of the transaction's first record
	ProducerID      int64 // -1 if unknown
	TransactionalID string
	Since           time.Time
}

// waitBegan returns when a wait began that the look before this one has not seen. That is when the
// transaction wrote its first record, unless the group was still on its way there at that look.
// Then it arrived between the two looks.
func (r *Readers) waitBegan(now time.Time, txn *grouplag.OpenTxn) time.Time {
	if opened := now.Add(-txn.Age); opened.After(r.looked) { // as at the first look
		return opened
	}
	return r.looked.Add(now.Sub(r.looked) / 2)
}

// A waitSeries is long waits of a group that have followed each other closely. A Flink job keeps
// each transaction open until its next checkpoint, so its readers wait most of the time. That is
// reported until it has shown itself as the rule, and then only a wait that is much longer.
type waitSeries struct {
	since, seen time.Time     // of the latest wait
	ended       int           // waits before that one
	longest     time.Duration // of those
}

const (
	// seriesGap is the longest time between two waits of a series. It is also how long a group has
	// for catching up after a wait, before it is behind.
	seriesGap   = time.Minute
	usualSeries = 3 // waits
)

// note adds a long wait that lasts until now, and reports whether it is unusual.
func (s *waitSeries) note(since, now time.Time) bool {
	// A transaction that writes to several partitions begins one wait in each, all at about one
	// time.
	if !s.since.IsZero() && since.Sub(s.since) >= WaitsAfter {
		s.ended, s.longest = s.ended+1, max(s.longest, s.seen.Sub(s.since))
	}
	s.since, s.seen = since, now
	return s.ended < usualSeries || now.Sub(since) > 2*s.longest
}

func (w *Wait) explain(p *Problem) {
	p.Since, p.Topic, p.TransactionalID = w.Since, w.Topic, w.TransactionalID
	p.What = fmt.Sprintf("Group %s waits for an open transaction", p.Group)
	check := "`ottla txn list` shows the open transactions, and `ottla txn hanging` those that no coordinator will end."
	if w.TransactionalID != "" && len(w.TransactionalID) <= maxNameBytes {
		check = fmt.Sprintf("`%s` shows when it times out.", quote.Command("ottla txn describe", "", w.TransactionalID))
	}
	p.Means = fmt.Sprintf("With read_committed it cannot read past offset %d in partition %d of %s until %s is committed or aborted. "+
		"The cause is then at that producer, not in the group. With read_uncommitted, its own consumers have stopped there. %s", w.Offset, w.Partition, w.Topic, grouplag.TxnName(w.TransactionalID, w.ProducerID), check)
}
