package change

// A snapshotMarker says where a row is in a snapshot during which the connector sends nothing else:
// Debezium's initial or blocking one. Source: io.debezium.connector.SnapshotRecord.
type snapshotMarker int

const (
	noMarker snapshotMarker = iota
	firstRow
	innerRow
	lastRow
)

var snapshotMarkers = map[string]snapshotMarker{
	"first": firstRow, "first_in_data_collection": firstRow, "true": innerRow, "last": lastRow, "last_in_data_collection": lastRow,
}

// Snapshot is the part of a [State] that follows such snapshots. Each is known by its time in the
// source, which all of its rows have.
type Snapshot struct {
	// Ms is that of the newest one, and SentMs the earliest timestamp of its records so far.
	Ms     int64 `json:"ms,omitempty"`
	SentMs int64 `json:"sentMs,omitempty"`
	// FirstMs is that of the oldest one whose first row was read, and LastMs that of the newest one
	// whose last row was.
	FirstMs int64 `json:"firstMs,omitempty"`
	LastMs  int64 `json:"lastMs,omitempty"`
	// StartedMs is that of the newest one that has started, as add reports it.
	StartedMs int64 `json:"startedMs,omitempty"`
}

// Ended reports whether a snapshot was sent from its first row to its last. Some of its rows may
// still be unread in other partitions.
func (s Snapshot) Ended() bool { return s.FirstMs != 0 && s.LastMs >= s.FirstMs }

// add reports whether an event begins a snapshot, while no earlier one has ended.
func (s *Snapshot) add(e *event) (starts bool) {
	switch {
	case e.snapshot == noMarker:
		return false
	case e.at.Ms > s.Ms:
		s.Ms, s.SentMs = e.at.Ms, e.ms
	case e.at.Ms == s.Ms:
		s.SentMs = min(s.SentMs, e.ms)
	}
	switch e.snapshot {
	case firstRow:
		// Another partition may have had its last row, which then seemed to end an interrupted one.
		late := s.StartedMs < e.at.Ms && e.at.Ms <= s.LastMs
		if starts = (!s.Ended() || late) && !e.State.Merged; starts {
			s.StartedMs = max(s.StartedMs, e.at.Ms)
		}
		if s.FirstMs == 0 || e.at.Ms < s.FirstMs {
			s.FirstMs = e.at.Ms
		}
	case lastRow:
		s.LastMs = max(s.LastMs, e.at.Ms)
	}
	return starts
}

// A load is a Batch that has only rows of one snapshot. That has each key once, so the Batch need
// not look for its keys in the snapshot's earlier files. The cost of a snapshot thus grows with
// its rows, also if its keys are random.
type load struct {
	began, mixed bool
	snapshotMs   int64
	fromMs       int64 // the earliest timestamp that one of the Batch's records can have had
}

func (l *load) add(e *event) {
	if !l.began {
		*l = load{began: true, snapshotMs: e.at.Ms, fromMs: e.ms}
	}
	l.mixed = l.mixed || e.snapshot == noMarker || e.at.Ms != l.snapshotMs || e.State.Merged
	if l.fromMs = min(l.fromMs, e.ms); e.madeMs > 0 {
		l.fromMs = min(l.fromMs, e.madeMs-snapshotSlackMs)
	}
}

// spares reports whether a file has none of the Batch's keys. A producer may have retried a record.
// The original has its timestamp, or with LogAppendTime one after the record was made, so that file
// is not spared.
func (l *load) spares(times span, s Snapshot) bool {
	return l.began && !l.mixed && l.snapshotMs == s.Ms && times.known && s.SentMs < times.fromMs && times.toMs < l.fromMs
}
