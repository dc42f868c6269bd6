package storage

// MayLackUnreplicatedTxns reports whether [Log.FirstUnstable] may overlook a transaction whose
// marker is not below the high watermark hw. A producer snapshot lists no transaction that has
// ended, so that holds until hw reaches the snapshot from which the state was loaded.
//
// Apache Kafka overlooks them too. That does no harm if a coordinator writes a truncated marker
// again, with the same outcome.
func (l *Log) MayLackUnreplicatedTxns(hw int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return hw < l.mu.producers.endedFrom
}

// loadedAt notes that the state is that of a snapshot at an offset.
func (s *producers) loadedAt(offset int64) {
	for _, p := range s.byID {
		if p.coordinatorEpoch >= 0 { // it has had a marker
			s.endedFrom = offset
			return
		}
	}
}
