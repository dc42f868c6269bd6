// Package quorum keeps the cluster metadata log, __cluster_metadata-0, on one node. A [Voter]
// decides with the other controllers what the log holds. An [Observer] follows it. Both keep the
// same bytes at the same offsets, in Kafka's own file layout. Readers get committed events only, so
// nothing that they saw is ever taken back.
//
// ottla's controllers decide by etcd's raft. Brokers, ottla's and Apache's, follow the log by
// KRaft's Fetch and FetchSnapshot.
//
// Read [Quorum], then [Voter], then driver.go. The parts of a Voter, each with its rule:
//
//   - store.go: its files, and the order of their writes. They are statefile.go, raftlog.go with
//     entry.go, and the metadata log. Their bytes are drawn in docs/reference/format/raft.md
//   - voted.go: the guard that refuses a voter which has forgotten votes, with lost_entries.go
//   - peers.go: where the other controllers listen; message.go is what they send each other
//   - election.go: when to campaign; rollcall.go: when a voter that starts may vote
//   - followers.go: which members respond to the leader, and which have caught up
//   - transfer.go: snapshots for followers that lack what compact.go has deleted
//   - serve.go: fetches of nodes that do not vote; stall.go: why nothing commits
//
// The other files, by what they are about:
//
//   - the driver's decisions: receive.go, group.go (how controllers find each other),
//     change_members.go with membership.go, leadership.go
//   - when the others can rely on a voter that starts: readiness.go, contacts.go
//   - the metadata log: metalog.go, control.go, checkpoint.go (snapshots); who reads it, cursor.go
//   - how the store opens: recover.go with openlog.go, sound.go and repair.go; takeover.go and
//     inherit.go if Apache Kafka wrote the log, with its quorumstate.go
//   - nodes that do not vote: observer.go, with history.go
//   - a lost majority: survivor.go recovers the quorum, and generation.go stops the voters that
//     must not vote any more
//
// The package does not know what the metadata records mean: packages controller and metadata do.
package quorum

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol/records"
)

// Topic is the name of the metadata topic. It has one partition, 0, and the id [uuid.Metadata].
const Topic = records.MetadataTopic

// NoLeader is the leader id while none is known.
const NoLeader int32 = -1

// ErrNotLeader says that this node does not lead in that epoch. Clients see it as NOT_CONTROLLER
// (error code 41).
var ErrNotLeader = errors.New("this controller is not the leader of the metadata quorum in that epoch")

// ErrClosed is what waiting calls return after Close.
var ErrClosed = errors.New("the metadata quorum is closed")

// An Endpoint is where a controller listens, under the name of its listener.
type Endpoint struct {
	Name string // listener name, such as CONTROLLER
	Host string
	Port uint16
}

// String returns host:port, with brackets around an IPv6 address.
func (e Endpoint) String() string { return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))) }

// endpointAt returns the endpoint of a controller that has the name of a listener, or else its
// first one. It returns false if none is known.
func endpointAt(listener string, endpoints []Endpoint) (Endpoint, bool) {
	if len(endpoints) == 0 {
		return Endpoint{}, false
	}
	i := slices.IndexFunc(endpoints, func(e Endpoint) bool { return e.Name == listener })
	return endpoints[max(i, 0)], true
}

// A Replica is one controller of the quorum.
type Replica struct {
	NodeID      int32
	DirectoryID uuid.UUID // Zero while unknown
	Endpoints   []Endpoint
}

// A SnapshotID says what a snapshot covers: everything below EndOffset. The last of it was written
// in Epoch. In a file name it reads <EndOffset %020d>-<Epoch %010d>.
type SnapshotID struct {
	EndOffset int64
	Epoch     int32
}

// String returns the id as it stands in the name of a checkpoint file.
func (id SnapshotID) String() string { return fmt.Sprintf("%020d-%010d", id.EndOffset, id.Epoch) }

// An Event is what a [Cursor] yields: a [Batch], a [Snapshot] or a [LeaderChange].
type Event interface{ isEvent() }

// A Batch is one committed record batch. Offsets have no gaps: each batch begins where the one
// before it, or the snapshot before it, ended.
type Batch struct {
	BaseOffset int64
	LastOffset int64
	Epoch      int32    // leader epoch in which it was written
	Timestamp  int64    // ms since 1970, by the leader's clock when it proposed
	Values     [][]byte // metadata records, framed; none in a control batch. The reader's own.
	Bytes      int      // size of the batch in the log
}

// A Snapshot holds the whole metadata below ID.EndOffset, where the next Batch begins. It replaces
// all that was read before. If there is one it is the first event. It comes again when the reader
// fell behind the start of the log.
type Snapshot struct {
	ID        SnapshotID
	Timestamp int64 // ms since 1970: that of the last record it covers
	read      func(yield func(value []byte) error) error
}

// Values reads the file and calls yield with each metadata record, in order. It stops at yield's
// first error and returns that. The bytes are valid until yield returns. The file may have been
// deleted, if there is a newer snapshot. Then the error wraps [io/fs.ErrNotExist], and the cursor's
// next event is the newer snapshot.
func (s Snapshot) Values(yield func(value []byte) error) error { return s.read(yield) }

// A LeaderChange says who leads from here on. Everything that earlier leaders committed comes
// before it. So a node that reads its own id has read the whole log that it is going to add to.
type LeaderChange struct {
	ID    int32 // NoLeader: this node has lost the leadership of Epoch, and perhaps what it proposed last
	Epoch int32
}

func (Batch) isEvent()        {}
func (Snapshot) isEvent()     {}
func (LeaderChange) isEvent() {}

// Quorum is the metadata quorum as a node sees it, whether it votes or observes. All methods may be
// called by many goroutines.
type Quorum interface {
	// Leader returns the leader and its epoch, by the last LeaderChange that was applied here. If
	// this node led that epoch and lost it, the id is NoLeader.
	Leader() (id, epoch int32)
	// LeaderEndpoint returns where the leader listens; false while that is unknown.
	LeaderEndpoint() (Endpoint, bool)
	// VoterEndpoint returns where a voter has a listener; false if the log names no such voter.
	VoterEndpoint(id int32, listener string) (Endpoint, bool)
	// Cursor returns a new reader. It begins at the newest snapshot, or at offset 0.
	Cursor() *Cursor
	// Stored calls yield with what this node's files hold now: the newest snapshot and the batches
	// behind it. Not all of it may be committed. So it serves to open files as they were written,
	// and not to act on. It never waits for another node. It stops at yield's first error and
	// returns that.
	Stored(yield func(Event) error) error
	// SaveSnapshot writes the snapshot id and syncs it. Then it deletes older snapshots, and the
	// log that they cover, beyond the limits of LogOptions. write calls emit with each metadata
	// record. id.EndOffset must be the end of a committed batch. If there is a
	// snapshot already that reaches as far, it does nothing.
	SaveSnapshot(id SnapshotID, write func(emit func(value []byte)) error) error
	// Close stops the goroutines, syncs everything and closes the files.
	Close() error
}

// A Caller sends a request to a controller and returns its answer. It may block until ctx ends.
type Caller func(ctx context.Context, to Endpoint, req kmsg.Request) (kmsg.Response, error)
