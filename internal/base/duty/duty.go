// Package duty finds work that stands still. A duty is work that a node owes, such as a commit or a
// compaction.
//
// The owner of a duty lists the [Work] that is due whenever it is asked, each with a number that
// changes when the work advances. Most owners have that number anyway, as an offset. So the code
// that does the work takes no lock and reads no clock for it, and a loop that has stopped is found
// like one that fails. A [Watch] dates what the owners list, and [State.IsStalled] is the one rule.
//
// [Task] and [Calls] keep the number for owners that have none.
package duty

import "time"

// A Name identifies a duty. It is a label of a metric, so it never changes.
type Name string

// The duties of a node.
const (
	Commit      Name = "commit"       // makes a leader's records durable on its in-sync replicas
	Open        Name = "open_replica" // opens a replica's log, after an attempt has failed
	DiskRead    Name = "disk_read"    // one read of a file
	DiskWrite   Name = "disk_write"   // one write or sync of a file
	RemoteRead  Name = "remote_read"  // reads records from the object store
	TxnMarkers  Name = "transaction_markers"
	Transaction Name = "open_transaction" // moves a leader's last stable offset
	Repair      Name = "repair"
	Replication Name = "replication" // brings a follower back into the ISR
	Flush       Name = "flush"       // syncs what no client waits for
	Retention   Name = "retention"
	Compaction  Name = "compaction"
	Upload      Name = "upload" // keeps the object store in line with the logs
	DeadLetters Name = "dead_letters"
	Mirror      Name = "mirror"
	Table       Name = "table"
)

// Names are all duties, the most urgent first.
var Names = []Name{
	Open, Commit, DiskWrite, DiskRead, RemoteRead, TxnMarkers, Transaction, Repair, Replication, Flush, Retention, Compaction, Upload, DeadLetters, Mirror, Table,
}

// Work is a part of a duty that is due now. Work that is done, paused or not needed is not listed.
type Work struct {
	Duty    Name
	Subject string // for people: a partition, a file, a table
	// ID tells apart work with the same duty and subject. It is comparable, and may be nil.
	ID any
	// Progress changes whenever the work advances. A retry that repeats earlier steps does not
	// change it.
	Progress int64
	// Queued says that the work waits for a throttle, or for its turn after work that is watched
	// itself. That counts as advancing.
	Queued bool
	// Awaited says that a client waits for the work.
	Awaited bool
	// Grace is how long the owner may rest by its settings, as between two passes.
	Grace time.Duration
	// Err is why the last attempt has failed, or what the work waits for. It is nil if that is not
	// known.
	Err error
}

// A State is work with its history.
type State struct {
	Work
	Advanced time.Time // when it was last seen to advance, or else when it became due
}

const (
	// ShortTimeout is how long work may stand still if a client waits for it, or if it fails. An
	// election takes less, also one that has to wait for a broker's session to end.
	ShortTimeout = 15 * time.Second
	// LongTimeout is how long other work may. One step of it can be large, and has the lowest
	// priority on a busy disk.
	LongTimeout = 2 * time.Minute
)

// IsStalled reports whether the work has not advanced for longer than it may.
func (s *State) IsStalled(now time.Time) bool {
	timeout := LongTimeout
	if s.Awaited || s.Err != nil {
		timeout = ShortTimeout
	}
	return now.Sub(s.Advanced)-timeout >= s.Grace // Grace may be the longest Duration
}
