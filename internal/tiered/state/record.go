package state

// A Kind is what a [Record] does.
type Kind uint8

// The kinds. The first two are Kafka's.
const (
	Announce Kind = iota // the copying of a segment begins
	Update               // a segment changes its state
	Lead                 // a leader fences its predecessors
	Move                 // the bounds change
)

// A Record is one of __remote_log_metadata. It may be written twice, and late.
type Record struct {
	Kind  Kind
	Epoch int32 // the writer's leader epoch; NoEpoch only for Announce and Update
	Time  int64 // by the writer's clock, ms
	// Segment names the partition. An Update also has ID and State, and an Announce all fields
	// except Changed and CopiedIn.
	Segment Segment
	Bounds  Bounds // of a Move
	// Serving says of a Lead that its writer serves the partition, and no longer recovers it.
	Serving bool
}

// A Phase is the use that a partition makes of tiered storage, as its leader last recorded it.
type Phase uint8

// The phases.
const (
	Enabled  Phase = iota
	Disabled       // the log start offset has made its one move
	Dropped        // the topic is deleted, which condemns all segments
)

// Bounds say which offsets of a partition are readable, condemned and deleted.
type Bounds struct {
	// Version counts the moves. Of two that were derived from the same bounds, the first counts.
	Version int64
	Start   int64 // the log start offset that clients see
	Floor   int64 // records below it may be deleted
	Phase   Phase
}
