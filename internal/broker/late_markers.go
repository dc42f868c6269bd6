package broker

import (
	"sync"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/record"
)

// lateMarkers are the transaction markers that were written, but not replicated within
// markerReplication. Their coordinators send them again, and a repeated marker waits for all that
// the log has by then. In a busy partition with slow replication it would time out too, without
// end. So the first write keeps waiting, and its success answers the repeat.
//
// The zero value is ready to use.
type lateMarkers struct {
	mu    sync.Mutex
	byKey map[markerKey]*lateMarker
}

// A markerKey identifies a marker during one leadership of a partition. Before KIP-890 a producer's
// next transaction may end with an equal one. That cannot begin before this leader has confirmed
// the marker, and then the key is forgotten.
type markerKey struct {
	topicID                uuid.UUID
	partition, leaderEpoch int32
	producerID             int64
	producerEpoch          int16
	record.EndTxnMarker
}

// A lateMarker is a marker whose first write has timed out.
type lateMarker struct {
	first, latest *markerWrite
	replicated    bool
}

// lateMarkerMemory is how long a lateMarker is kept. Its coordinator may never ask again.
const lateMarkerMemory = time.Minute

// timedOut remembers a write that has timed out, and reports whether it is the first of its marker.
// That one has to keep waiting.
func (l *lateMarkers) timedOut(w *markerWrite) (first bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byKey[w.key] != nil {
		return false
	}
	if l.byKey == nil {
		l.byKey = map[markerKey]*lateMarker{}
	}
	late := &lateMarker{first: w}
	l.byKey[w.key] = late
	time.AfterFunc(lateMarkerMemory, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.byKey[w.key] == late {
			delete(l.byKey, w.key)
		}
	})
	return true
}

// forget is called before the coordinator gets any other response than a timeout.
func (l *lateMarkers) forget(key markerKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.byKey, key)
}

// repeat takes in a write that waits, and reports whether an earlier one of its marker has
// succeeded.
func (l *lateMarkers) repeat(w *markerWrite) (replicated bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	late := l.byKey[w.key]
	if late == nil {
		return false
	}
	late.latest = w
	return late.replicated
}

// finish takes in the result of a write that had timed out. It returns the repeat that its success
// answers, or nil.
func (l *lateMarkers) finish(w *markerWrite, succeeded bool) (repeat *markerWrite) {
	l.mu.Lock()
	defer l.mu.Unlock()
	late := l.byKey[w.key]
	if late == nil || late.first != w {
		return nil
	}
	if !succeeded {
		delete(l.byKey, w.key)
		return nil
	}
	late.replicated = true
	return late.latest
}
