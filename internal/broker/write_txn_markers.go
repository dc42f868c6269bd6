package broker

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/replica"
	"ottla/internal/transport"
)

// writeTxnMarkers ends transactions in partitions that this broker leads, for their coordinator.
func (b *Broker) writeTxnMarkers(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	if !b.authorizer.AllowsCluster(auth.Quietly(ctx), auth.Alter) && !b.authorizer.AllowsCluster(ctx, auth.ClusterAction) {
		return protocol.ErrorAnswer(r.Body, kerr.ClusterAuthorizationFailed.Code), nil
	}
	return answerLater(r, func(req kmsg.Request, done func(kmsg.Response)) {
		b.writeMarkers(ctx, req.(*kmsg.WriteTxnMarkersRequest), done)
	})
}

// markerReplication is how long the answer waits for markers to be replicated. The coordinator
// sends the others again, see lateMarkers. Meanwhile the next transactions get theirs, which a slow
// replica of one partition would hold up.
const markerReplication = time.Second

// writeMarkers appends the markers and calls done when they are replicated, or after
// markerReplication.
//
// Markers that get their turn only after that time, because the disk of another one hung, are not
// written. The coordinator may have given this request up and sent them again. A late copy could
// then end the next transaction, which has the same epoch if its client speaks the old protocol.
func (b *Broker) writeMarkers(ctx context.Context, req *kmsg.WriteTxnMarkersRequest, done func(kmsg.Response)) {
	resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	w := &markerWrites{late: &b.lateMarkers, done: func() { done(resp) }}
	l := b.lookup(ctx, time.Now())
	newest, began := newestCoordinatorEpoch(l.img), time.Now()
	for i := range req.Markers {
		m := &req.Markers[i]
		out := kmsg.NewWriteTxnMarkersResponseMarker()
		out.ProducerID = m.ProducerID
		for _, t := range m.Topics {
			partitions := make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, len(t.Partitions))
			out.Topics = append(out.Topics, kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: t.Topic, Partitions: partitions})
			for j, p := range t.Partitions {
				partitions[j].Partition = p
				write := w.begin(&partitions[j].ErrorCode)
				switch {
				case m.CoordinatorEpoch > newest:
					write.settle(kerr.NotLeaderForPartition.Code) // Apache's coordinators try again after this
				case time.Since(began) > markerReplication:
					write.settle(kerr.RequestTimedOut.Code) // likewise
				default:
					l.writeMarker(m, t.Topic, p, write)
				}
			}
		}
		resp.Markers = append(resp.Markers, out)
	}
	w.begun()
}

// newestCoordinatorEpoch returns the highest epoch that a transaction coordinator can have: that of
// a leader of __transaction_state. A marker with a higher one is invented, or this broker's
// metadata is behind. In the log it would fence the real coordinator.
func newestCoordinatorEpoch(img *metadata.Image) int32 {
	newest := int32(0) // administrators abort a transaction with 0 if they know of no coordinator
	if t := img.TopicByName(records.TransactionTopic); t != nil {
		for _, p := range t.Partitions() {
			newest = max(newest, p.LeaderEpoch)
		}
	}
	return newest
}

// writeMarker writes a marker to one partition.
func (l *lookup) writeMarker(m *kmsg.WriteTxnMarkersRequestMarker, topic string, partition int32, w *markerWrite) {
	marker := record.EndTxnMarker{Commit: m.Committed, CoordinatorEpoch: m.CoordinatorEpoch}
	t := l.img.TopicByName(topic)
	if t == nil {
		w.settle(kerr.UnknownTopicOrPartition.Code)
		return
	}
	part, err := l.hosted(t, partition)
	if err != nil {
		w.settle(errcode.Of(err))
		return
	}
	_, leaderEpoch, _ := part.Leadership()
	w.key = markerKey{t.ID, partition, leaderEpoch, m.ProducerID, m.ProducerEpoch, marker}
	if topic == records.GroupTopic { // its coordinator has to hear of it
		l.broker.Groups.EndTxn(partition, m.ProducerID, m.ProducerEpoch, marker, m.TransactionVersion, w.finish)
	} else {
		w.append(part, m.TransactionVersion)
	}
	if w.of.late.repeat(w) {
		w.settle(0)
	}
}

// append appends the marker to a partition, and waits for its replication.
func (m *markerWrite) append(part *replica.Partition, txnVersion int8) {
	batch := record.AppendEndTxnBatch(nil, m.key.producerID, m.key.producerEpoch, m.key.EndTxnMarker, time.Now().UnixMilli())
	h, err := record.ParseHeader(batch)
	if err != nil {
		panic("broker: a marker of our own is invalid: " + err.Error())
	}
	a, err := part.Append(batch, h, replica.AppendOptions{LeaderEpoch: -1, Acks: acksAll, TxnVersion: txnVersion})
	if err != nil {
		m.settle(errcode.Of(err))
		return
	}
	if part.Await(&m.Waiter, a.LeaderEpoch, a.LastOffset+1, m.replicated) {
		m.replicated()
	}
}

// markerWrites are the markers of one request.
type markerWrites struct {
	late  *lateMarkers
	done  func()
	timer *time.Timer
	mu    struct {
		sync.Mutex
		all  []*markerWrite
		left int // without a code
		over bool
	}
}

// A markerWrite is a marker that is written to one partition.
type markerWrite struct {
	replica.Waiter
	of      *markerWrites
	key     markerKey // zero if it is not written
	code    *int16    // of the answer
	settled bool      // guarded by of.mu
}

// begin adds a marker. Its code goes to the answer, unless that has left.
func (w *markerWrites) begin(code *int16) *markerWrite {
	m := &markerWrite{of: w, code: code}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.all = append(w.mu.all, m)
	w.mu.left++
	return m
}

// begun says that there are no more markers. The answer leaves when all have their codes.
func (w *markerWrites) begun() {
	w.mu.Lock()
	waiting := w.mu.left > 0
	if waiting {
		w.timer = time.AfterFunc(markerReplication, w.expire)
	} else {
		w.mu.over = true
	}
	w.mu.Unlock()
	if !waiting {
		w.done()
	}
}

// expire answers for the markers that are still not replicated.
func (w *markerWrites) expire() {
	w.mu.Lock()
	all := slices.Clone(w.mu.all)
	w.mu.Unlock()
	for _, m := range all {
		m.settle(kerr.RequestTimedOut.Code)
	}
}

// replicated is called when the wait for the marker is over.
func (m *markerWrite) replicated() {
	if over, err := m.Done(); over {
		m.finish(errcode.Of(err))
	}
}

// finish takes in the result of the write, which may come after the response has left.
func (m *markerWrite) finish(code int16) {
	if m.settle(code) {
		return
	}
	if repeat := m.of.late.finish(m, code == 0); repeat != nil {
		repeat.settle(0)
	}
}

// settle sets the code of the marker, and reports whether it was the first. Only that one counts.
func (m *markerWrite) settle(code int16) bool {
	w := m.of
	w.mu.Lock()
	if m.settled || w.mu.over {
		w.mu.Unlock()
		return false
	}
	m.settled, *m.code = true, code
	late := false
	if code != kerr.RequestTimedOut.Code {
		w.late.forget(m.key)
	} else if m.key != (markerKey{}) {
		late = w.late.timedOut(m)
	}
	w.mu.left--
	last := w.mu.left == 0 && w.timer != nil // else there may be more
	w.mu.over = last
	w.mu.Unlock()
	if !late {
		m.Cancel()
	}
	if last {
		w.timer.Stop()
		w.done()
	}
	return true
}
