//go:build slow

package system

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// A commonHistory is what the histories of all clusters share. Its mutex guards them, and the
// partitions, entries, transactions, registers and mirrors in them.
type commonHistory struct {
	mu       sync.Mutex
	entries  []*entry     // by id
	mirrored []*partition // each after its source
}

// A history is what the clients and administrators of a cluster asked for and were told. The oracle
// judges it when the run is over.
type history struct {
	*commonHistory
	partitions []*partition
	registers  []*register
	offsets    []*groupOffset
	lastOffset int64                          // that a client has committed for any group
	atRest     []func()                       // checks that clients have left for when the cluster has settled
	latest     map[partitionID]partitionState // with the highest leader epoch seen
	leaders    map[leadership]int32

	fencedIDs []string // the transactional ids that an administrator has tried to fence

	tables        []*tableHistory
	pausedTables  []string // the names that a pause was sent for
	rebuiltTables []string // and a rebuild

	fullTableDisk bool // the tables have had no space at some time

	// lastVolatileLoss is the last power loss of a cluster with ottla.acks.durable=false, which may
	// take back what consumers have read. Only scripts have such a cluster.
	lastVolatileLoss time.Time
	damaged          bool          // a disk was
	damagedNodes     []int32       // by [damage]
	reassignments    []step        // that have begun
	flipped          []flippedFile // by the operation corrupt
	// repairsAwaitedUntil is when a consumer may first be told of the corruption of corruptLive.
	// It is zero if there is none, or also other damage.
	repairsAwaitedUntil time.Time
	// deletesInPlace is set once a rename may have found no room. A crash can then leave a part of
	// a deleted replica under its name.
	deletesInPlace bool
	// beyondBudget is set once damage has exceeded the budget. Records may then be lost, but the
	// loss has to be reported, unless some damage was such that no node can notice it.
	beyondBudget, undetectable bool
	overdrawn                  []string // the topics of that damage, see noteDamageTo
	uncleanElection            bool     // see hasUncleanElection
	warnings                   []string // in the logs of the nodes
	lossReports                []string // the texts of the health problems that have reported a loss
}

type leadership struct {
	partitionID
	epoch int32
}

// A partition is the history of one partition.
type partition struct {
	partitionID
	topic    *topic
	entries  []*entry
	readings []reading
	segments []committedSegment
	trims    []*trimRequest
	deleted  bool // with its topic
	unclean  bool // an unclean election may have happened
	// corruptEpochs are the base offsets of batches whose leader epoch was changed while they were
	// a replica's last. No checksum reveals that, and after a crash nothing else does.
	corruptEpochs []int64
	// reversed is set with deleted if the partition is to follow its former mirror. From then on
	// the history has it as another partition.
	reversed bool
	cut      int64     // where it was truncated for that
	mirrored *mirrored // nil if no mirror has copied it from another cluster
	// original is the partition whose entries this one has, if it is a copy. See copyTopic.
	original *partition
	// afterElection are the checks that clients have left for the audit. Each runs once for each
	// replica, while that replica leads.
	afterElection []func(*client)
}

// A trimRequest is a DeleteRecords request. It allows the deletion of the records below an offset
// that were sent before it.
type trimRequest struct {
	offset int64
	sent   time.Time
}

// trimmedTo returns the highest offset that DeleteRecords was sent with.
func (p *partition) trimmedTo() (offset int64) {
	for _, t := range p.trims {
		offset = max(offset, t.offset)
	}
	return offset
}

// An entry is a record that a producer has sent, or tried to.
type entry struct {
	id         int // in a header of the record
	partition  *partition
	key        string
	tombstone  bool
	valueBytes int // 0 for the usual size
	timestamp  time.Time
	posted     bool      // by HTTP: a broker chooses its producer, and its timestamp from this one on
	refused    bool      // by HTTP, with a status that says that it is not stored
	due        time.Time // before which no share group may get it; zero for at once
	sent       time.Time
	idempotent bool
	producer   int64        // its id, or -1
	epoch      int16        // of the producer
	sequence   int32        // within the epoch and the partition
	txn        *transaction // nil outside transactions
	origin     *entry       // that a mirror has copied as this one; nil if it was produced here
	// offset is -1 until an acks=all response or a consumer has told it, at the time placed.
	offset int64
	placed time.Time
}

// A transaction's outcome is what its producer knows, or what a consumer has seen.
type transaction struct {
	id      string // transactional.id
	outcome outcome
	old     bool // its producer speaks the protocol before KIP-890
}

type outcome int8

const (
	aborted   outcome = iota // or open: no commit was sent
	undecided                // a commit was sent, and not acknowledged
	committed
)

func (e *entry) outcome() outcome {
	if e.txn == nil {
		return committed
	}
	return e.txn.outcome
}

func (e *entry) String() string {
	return fmt.Sprintf("record %d (%v offset %d, key %s%s%s)", e.id, e.partition, e.offset, e.key,
		when(e.tombstone, ", tombstone"), when(e.txn != nil, ", transactional"))
}

// A reading is what a leader returned for the offsets in [from, to).
type reading struct {
	leader       int32
	began, ended time.Time
	logStart     int64
	from, to     int64
	sightings    []sighting // by offset, without markers
	batchEpoch   int32      // the highest leader epoch of a batch
	// whole is set if the reading is of the whole log at rest.
	whole bool
}

// A sighting is a record in a fetch response.
type sighting struct {
	*entry
	at     int64 // offset
	hidden bool  // from read_committed consumers, as part of an aborted transaction
}

func newHistory(common *commonHistory) *history {
	return &history{commonHistory: common, latest: map[partitionID]partitionState{}, leaders: map[leadership]int32{}}
}

// update changes the history, or something in it, under its lock.
func (h *history) update(change func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change()
}

// get reads from the history under its lock.
func get[T any](h *history, read func() T) T {
	h.mu.Lock()
	defer h.mu.Unlock()
	return read()
}

func (h *history) isBeyondBudget() bool        { return get(h, func() bool { return h.beyondBudget }) }
func (h *history) isDeleted(p *partition) bool { return get(h, func() bool { return p.deleted }) }

// hasUncleanElection reports whether one may have happened. Its winner is at first the only replica
// that may lead, so any damage can then exceed what ottla promises to survive.
func (h *history) hasUncleanElection() bool { return get(h, func() bool { return h.uncleanElection }) }

// isLossy reports whether acknowledged records of a partition may be gone for good reason.
func (h *history) isLossy(p *partition) bool {
	return get(h, func() bool { return h.beyondBudget || p.unclean })
}

func (r *run) notePowerLoss() {
	if r.settings["ottla.acks.durable"] == "false" {
		r.history.update(func() { r.history.lastVolatileLoss = time.Now() })
	}
}

// wholeDisk stands for damage that is not confined to partition 0 of one topic.
const wholeDisk = ""

// noteDamage records damage that may concern any partition.
func (h *history) noteDamage(beyondBudget, detectable bool) {
	h.noteDamageTo(wholeDisk, beyondBudget, detectable)
}

// noteDamageTo records damage to partition 0 of a topic, or to the wholeDisk.
func (h *history) noteDamageTo(topic string, beyondBudget, detectable bool) {
	h.update(func() {
		h.damaged, h.repairsAwaitedUntil = true, time.Time{}
		if beyondBudget {
			h.overdrawn = append(h.overdrawn, topic)
		}
		h.beyondBudget, h.undetectable = h.beyondBudget || beyondBudget, h.undetectable || !detectable
	})
}

// add gives an entry its id.
func (h *history) add(e *entry) {
	h.update(func() {
		e.id, e.offset, e.sent = len(h.entries), -1, time.Now()
		h.entries, e.partition.entries = append(h.entries, e), append(e.partition.entries, e)
	})
}

// entry returns the entry with an id, or nil.
func (h *history) entry(id int) *entry {
	h.mu.Lock()
	defer h.mu.Unlock()
	if id < 0 || id >= len(h.entries) {
		return nil
	}
	return h.entries[id]
}

// noteMetadata keeps the newest state of each partition, and checks that no leader epoch has two
// leaders.
func (h *history) noteMetadata(states map[partitionID]partitionState) *violation {
	h.mu.Lock()
	defer h.mu.Unlock()
	for id, s := range states {
		if s.epoch >= h.latest[id].epoch {
			h.latest[id] = s
		}
		if s.leader < 0 {
			continue
		}
		if other, ok := h.leaders[leadership{id, s.epoch}]; ok && other != s.leader {
			return violationf("two-leaders", "nodes %d and %d lead %v in epoch %d", other, s.leader, id, s.epoch)
		}
		h.leaders[leadership{id, s.epoch}] = s.leader
	}
	return nil
}

// lastSeen returns the newest state of a partition that any client has seen.
func (h *history) lastSeen(p *partition) partitionState {
	s := get(h, func() partitionState { return h.latest[p.partitionID] })
	if len(s.replicas) == 0 {
		s.replicas = p.topic.spec.ids("replicas")
	}
	return s
}

// livePartitions returns the partitions whose topics were not deleted.
func (h *history) livePartitions() []*partition {
	return slices.DeleteFunc(get(h, func() []*partition { return slices.Clone(h.partitions) }), h.isDeleted)
}

func (h *history) summary() string {
	placed, readings := 0, 0
	for _, e := range h.entries {
		if e.offset >= 0 {
			placed++
		}
	}
	for _, p := range h.partitions {
		readings += len(p.readings)
	}
	return fmt.Sprintf("%d records sent, %d acknowledged or read, %d readings", len(h.entries), placed, readings)
}

// A register is a value that the cluster keeps for clients: a setting, a committed offset, a quota.
// Assignments that overlap may take effect in any order. The audit checks that the cluster has a
// value that may be in force.
type register struct {
	name   string
	read   func(*client) (string, error)
	values []*assignment

	// Only the audit reads the rest, in checkBackup.
	saved         savedFunc // nil if no backup has the register
	created       time.Time // when its topic was; zero if it belongs to none
	awaitsMarkers bool      // transactions assign it, so a read without RequireStable may be outdated
}

// An assignment is a value that was sent for a register.
type assignment struct {
	value string
	// replaced is when a later value was acknowledged, and zero while this one may be in force.
	replaced time.Time
	// inDoubt is set if an attempt got no response. It may take effect at any later time.
	inDoubt bool
	pending bool // its request is under way
}

// lastInForce returns the last moment up to now at which the value may have been in force.
func (a *assignment) lastInForce(now time.Time) time.Time {
	if a.replaced.IsZero() || a.inDoubt || now.Before(a.replaced) {
		return now
	}
	return a.replaced
}

func (h *history) newRegister(name, initial string, read func(*client) (string, error)) *register {
	r := &register{name: name, read: read, values: []*assignment{{value: initial}}}
	h.update(func() { h.registers = append(h.registers, r) })
	return r
}

// assign records that a value is about to be sent. The caller passes the result to settle.
func (h *history) assign(r *register, value string) (settle func(result)) {
	a := &assignment{value: value, pending: true}
	var ended []*assignment
	h.update(func() {
		ended = slices.DeleteFunc(slices.Clone(r.values), func(other *assignment) bool { return other.pending })
		r.values = append(r.values, a)
	})
	return func(res result) {
		h.update(func() {
			a.inDoubt, a.pending = res.inDoubt, false
			if res.err != nil && !a.inDoubt {
				r.values = slices.DeleteFunc(r.values, func(other *assignment) bool { return other == a })
			}
			for _, earlier := range ended {
				if res.err == nil && earlier.replaced.IsZero() {
					earlier.replaced = time.Now()
				}
			}
		})
	}
}

// everHad reports whether a value may have been in force at any time.
func (r *register) everHad(value string) bool {
	return slices.ContainsFunc(r.values, func(a *assignment) bool { return a.value == value })
}

// possible returns the values that may be in force now.
func (r *register) possible() (values []string) {
	for _, a := range r.values {
		if a.replaced.IsZero() || a.inDoubt {
			values = append(values, a.value)
		}
	}
	return values
}
