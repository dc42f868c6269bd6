package coordinator

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/duty"
	"ottla/internal/base/quote"
	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
	"ottla/internal/coordinator/txn"
	"ottla/internal/protocol/records"
)

// An ending is a transaction whose markers are being written. There is one at a time for each
// producer, see [Transactions.perform].
type ending struct {
	*txn.WriteMarkers
	partition        int32 // of __transaction_state
	coordinatorEpoch int32 // its leader epoch
	left             atomic.Int32
	failure          duty.LastError // why a marker was last refused
	// task is the newest task to write these markers. Transactions.mu guards it.
	task *txn.WriteMarkers
}

// A marker is to be written to one partition of an ending transaction.
type marker struct {
	of *ending
	to topicpartition.ByName
}

// perform has the markers of a transaction written. It does not block.
//
// A machine that was loaded again gives the tasks of unfinished transactions once more. Markers
// that are still on their way are not sent a second time: a copy could come late and end the next
// transaction. Those of an earlier leader epoch cannot, because the new ones fence them.
func (t *Transactions) perform(partition, leaderEpoch int32, task any) {
	e := t.begin(partition, leaderEpoch, task.(*txn.WriteMarkers))
	if e == nil {
		return
	}
	t.ended[e.Cause].Add(1)
	e.left.Store(int32(len(e.Partitions)) + 1) // one for this function
	for _, tp := range e.Partitions {
		t.route(marker{e, tp})
	}
	t.written(e)
}

// begin returns a new ending, or nil if the markers are being written already.
func (t *Transactions) begin(partition, leaderEpoch int32, task *txn.WriteMarkers) *ending {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.mu.endings[task.ProducerID]
	switch {
	case e == nil || e.coordinatorEpoch < leaderEpoch:
		e = &ending{WriteMarkers: task, partition: partition, coordinatorEpoch: leaderEpoch, task: task}
		t.mu.endings[task.ProducerID] = e
		return e
	case e.coordinatorEpoch == leaderEpoch:
		e.task = task
	}
	return nil
}

// finish ends an ending, and returns its newest task. It returns nil if the ending was over
// already.
func (t *Transactions) finish(e *ending) *txn.WriteMarkers {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.endings[e.ProducerID] != e {
		return nil
	}
	delete(t.mu.endings, e.ProducerID)
	return e.task
}

// unfinished drops the markers of endings that are over.
func (t *Transactions) unfinished(markers []marker) []marker {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(markers, func(m marker) bool { return t.mu.endings[m.of.ProducerID] != m.of })
}

// route sends a marker to the leader of its partition. If the partition was deleted, there is
// nothing to end.
func (t *Transactions) route(m marker) {
	img := t.runner.Image()
	own := img.TopicByName(records.TransactionTopic)
	if own == nil || own.Partition(m.of.partition) == nil || own.Partition(m.of.partition).Leader != t.options.NodeID {
		t.finish(m.of) // another coordinator goes on, or the topic was made anew
		return
	}
	topic := img.TopicByName(m.to.Topic)
	if topic == nil || topic.Partition(m.to.Partition) == nil {
		t.written(m.of)
		return
	}
	leader := topic.Partition(m.to.Partition).Leader
	if leader == nobody {
		m.failed(kerr.LeaderNotAvailable)
	}
	t.markers.send(leader, m)
}

// failed notes why a marker is not written yet.
func (m marker) failed(err error) {
	m.of.failure.Set(fmt.Errorf("write the marker to %s: %w", m.to, err))
}

// Due returns the transactions whose markers are being written. It does not wait.
func (t *Transactions) Due() (due []duty.Work) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.mu.endings {
		due = append(due, duty.Work{
			Duty: duty.TxnMarkers, Subject: quote.Words(e.TransactionalID), ID: e,
			Progress: int64(e.left.Load()), Awaited: true, Err: e.failure.Get(),
		})
	}
	return due
}

// written notes that one marker less is missing. After the last one the transaction is complete.
func (t *Transactions) written(e *ending) {
	if e.left.Add(-1) > 0 {
		return
	}
	if task := t.finish(e); task != nil {
		// If that fails, the log is loaded again, and what it says is undone is done again.
		t.runner.Enqueue(e.partition, txn.Op{Request: txn.MarkersWritten{WriteMarkers: task}}, func(any, error) {})
	}
}

// sendMarkers takes markers to a leader. Those that it does not write are sent again.
func (t *Transactions) sendMarkers(ctx context.Context, broker int32, markers []marker) {
	markers = t.unfinished(markers)
	var codes map[marker]int16
	if broker != nobody && len(markers) > 0 {
		codes = t.writeMarkers(ctx, broker, markers)
	}
	var again []marker
	for _, m := range markers {
		code, answered := codes[m]
		switch {
		case !answered:
			again = append(again, m)
		case code == 0:
			t.written(m.of)
		case code == kerr.TransactionCoordinatorFenced.Code:
			t.finish(m.of) // another coordinator goes on
		case code == kerr.InvalidProducerEpoch.Code:
			// Of a newer epoch there can be records only after this transaction was complete.
			t.options.Logger.Warn("a partition has records of a newer producer than the marker of a transaction", "transactionalId", m.of.TransactionalID,
				"producerId", m.of.ProducerID, "producerEpoch", m.of.ProducerEpoch, "topic", m.to.Topic, "partition", m.to.Partition)
			t.written(m.of)
		default:
			m.failed(kerr.ErrorForCode(code))
			again = append(again, m)
		}
	}
	if len(again) == 0 {
		return
	}
	if broker != nobody {
		for _, m := range again {
			t.markers.send(nobody, m)
		}
		return
	}
	if sleep.For(ctx, retryPause) != nil {
		return
	}
	for _, m := range again {
		t.route(m)
	}
}

// writeMarkers returns the codes for the markers that the leader has answered.
func (t *Transactions) writeMarkers(ctx context.Context, broker int32, markers []marker) map[marker]int16 {
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.Version = 2
	index := map[*ending]int{}
	of := map[int64]*ending{} // by producer id, which the answer names
	for _, m := range markers {
		i, ok := index[m.of]
		if !ok {
			i = len(req.Markers)
			index[m.of], of[m.of.ProducerID] = i, m.of
			r := kmsg.NewWriteTxnMarkersRequestMarker()
			r.ProducerID, r.ProducerEpoch, r.Committed = m.of.ProducerID, m.of.ProducerEpoch, m.of.Commit
			r.CoordinatorEpoch, r.TransactionVersion = m.of.coordinatorEpoch, m.of.Version
			req.Markers = append(req.Markers, r)
		}
		topics := &req.Markers[i].Topics
		if n := len(*topics); n == 0 || (*topics)[n-1].Topic != m.to.Topic {
			*topics = append(*topics, kmsg.WriteTxnMarkersRequestMarkerTopic{Topic: m.to.Topic})
		}
		last := &(*topics)[len(*topics)-1]
		last.Partitions = append(last.Partitions, m.to.Partition)
	}
	answer, err := t.options.Call(ctx, broker, req)
	if err != nil {
		t.options.Logger.Debug("write transaction markers", "broker", broker, "markers", len(markers), "error", err)
		for _, m := range markers {
			m.failed(err)
		}
		return nil
	}
	codes := make(map[marker]int16, len(markers))
	for _, r := range answer.(*kmsg.WriteTxnMarkersResponse).Markers {
		for _, topic := range r.Topics {
			for _, p := range topic.Partitions {
				codes[marker{of[r.ProducerID], topicpartition.ByName{Topic: topic.Topic, Partition: p.Partition}}] = p.ErrorCode
			}
		}
	}
	return codes
}
