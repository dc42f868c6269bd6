// Package state decides what a replica does, without a clock, a disk or a network: who leads a
// partition, which replicas are in sync, how far the high watermark may move, and where a
// follower's log diverges from its leader's. A [Partition] changes only by the events that its
// methods report. Package replica keeps one for each partition, under the partition's mutex.
//
// Three things always hold for a leader's high watermark:
//
//   - It never goes back.
//   - It does not pass a replica of the maximal ISR, which is the committed ISR together with the
//     proposed one (KIP-497). It does not pass a replica that is about to join the ISR either.
//   - It does not move while the committed ISR is smaller than min.insync.replicas (KIP-966), or
//     while a replica outside the ISR may be elected.
//
// The same holds for the durable offset, below which records are on the disks of those replicas. A
// replica joins the ISR only when its disk has everything below the durable offset. So each member
// of the ISR or the ELR has all that was acknowledged, also after it has lost its power.
//
// By default the high watermark is the durable offset: see [DiskWait] and commit.go.
//
// Source: Kafka's Partition and Replica.
package state

import (
	"errors"
	"slices"

	"ottla/internal/replica/outlier"
)

// Unknown stands for an offset that is not known.
const Unknown int64 = -1

// A Registration is a partition's state in the cluster metadata.
type Registration struct {
	Replicas, ISR               []int32 // broker ids; nobody changes these slices
	Leader                      int32   // -1 for none
	LeaderEpoch, PartitionEpoch int32
	// HasELR says that the ELR or the last known ELR has a replica. The controller counts on that
	// one having all committed records. See [Partition.Release].
	HasELR bool
}

// An Env holds the time, the settings and the state of the brokers at the moment of an event.
type Env struct {
	Now    int64 // ms
	LagMax int64 // replica.lag.time.max.ms
	MinISR int   // min.insync.replicas
	Disks  DiskWait
	// Eligible reports whether a broker may join the ISR. It must be registered, neither
	// fenced nor shutting down, and registered under epoch, the broker epoch of its fetch. An
	// epoch of -1 matches any.
	Eligible func(broker int32, epoch int64) bool
	// Eviction names the follower that is to stay out of the ISR; nil for none.
	Eviction *outlier.Eviction
	// AwaitsLineage: the leader must commit nothing until the metadata has its lineage.
	AwaitsLineage bool
}

// A Role says what the local broker does for the partition.
type Role uint8

// The roles.
const (
	None Role = iota // no registration yet, or no replica on this broker
	Follower
	Leader
)

func (r Role) String() string { return [...]string{"none", "follower", "leader"}[r] }

// A Replica is what a leader knows about a follower, from its fetches.
type Replica struct {
	ID             int32
	LogEndOffset   int64 // Unknown until its first fetch in this leadership
	LogStartOffset int64 // likewise
	SyncedOffset   int64 // below it everything is on its disk; at most LogEndOffset
	BrokerEpoch    int64 // of its last fetch; -1 for none
	LastCaughtUp   int64 // ms; when it last had everything that the leader had
	unchecked      bool  // of its last fetch
	// mark is the leader's log end at the follower's fetch of markedAt (ms). Once the follower
	// reaches it, it counts as caught up at that time.
	mark, markedAt int64
	// Since owedSince (ms) somebody waits until everything below owed is on its disk. It owes
	// nothing if SyncedOffset has reached that.
	owed, owedSince int64
	hasFetched      bool // in this leader epoch
	stopwatch       stopwatch
}

// caughtUp reports whether a follower is in sync with a leader whose log ends at leo. A disk that
// does not come back counts as a follower that does not fetch.
func (r *Replica) caughtUp(leo int64, env *Env) bool {
	return (r.LogEndOffset == leo || env.Now-r.LastCaughtUp <= env.LagMax) &&
		(env.Disks == NobodyWaits || r.SyncedOffset >= r.owed || env.Now-r.owedSince <= env.LagMax)
}

// owe starts the time in which a follower has to sync its log up to wanted, unless it still owes an
// earlier offset.
func (r *Replica) owe(wanted int64, env *Env) {
	if r.SyncedOffset >= r.owed {
		r.owed, r.owedSince = wanted, env.Now
	}
}

// A Proposal is an ISR that the leader asks the controller for, in AlterPartition. At
// most one is in flight.
type Proposal struct {
	ISR                         []int32
	LeaderEpoch, PartitionEpoch int32 // that it is based on
	epochs                      []int64
}

// BrokerEpoch returns the broker epoch of a follower's last fetch before the proposal; -1 if there
// was none. A follower that has started anew since may have lost records, so the controller refuses
// it (KIP-903).
func (p *Proposal) BrokerEpoch(broker int32) int64 {
	if i := slices.Index(p.ISR, broker); i >= 0 && i < len(p.epochs) {
		return p.epochs[i]
	}
	return -1
}

// A Partition is one partition as its local replica sees it. One goroutine at a time may use it.
type Partition struct {
	local      int32
	reg        Registration
	role       Role
	epochStart int64 // log end offset when this leadership began
	// Each replica of the maximal ISR has the log up to hw at least, and keeps it up to durable at
	// least (see kept). Always durable ≤ hw ≤ leo.
	leo, hw, durable int64
	// Below synced everything is on the local disk. A sync may be known before the append is, so
	// for a moment synced may be beyond leo.
	synced int64
	// wanted is up to where somebody waits for the disks: all replicas are to sync their logs that
	// far at once. A follower's log may be shorter.
	wanted    int64
	followers []Replica // of a leader: all other replicas
	proposed  *Proposal
	elrSince  int64 // ms; since when reg.HasELR is set
	ownDisk   stopwatch
	timing    bool // a stopwatch runs
}

// New returns a Partition whose log ends at leo and whose last known high watermark is hw. Its
// registration is not known yet.
func New(local int32, hw, leo int64) *Partition {
	return &Partition{local: local, hw: min(hw, leo), leo: leo, reg: Registration{Leader: -1, LeaderEpoch: -1, PartitionEpoch: -1}}
}

// Role returns what the local broker does for the partition.
func (p *Partition) Role() Role { return p.role }

// Registration returns the registration in force.
func (p *Partition) Registration() Registration { return p.reg }

// HighWatermark returns the offset below which every record is committed, as far
// as this replica knows.
func (p *Partition) HighWatermark() int64 { return p.hw }

// DurableOffset returns the offset below which every record is acknowledged to producers with
// acks=all. Only a leader knows it.
func (p *Partition) DurableOffset() int64 { return p.durable }

// EpochStart returns the log end offset at which the local leadership began; Unknown if the
// replica does not lead.
func (p *Partition) EpochStart() int64 {
	if p.role != Leader {
		return Unknown
	}
	return p.epochStart
}

// Followers returns what a leader knows about the other replicas. The slice
// belongs to the partition.
func (p *Partition) Followers() []Replica { return p.followers }

// InSync reports whether a replica is in the ISR and the leader has not proposed to remove it. So a
// leader tells the truth also while no controller answers.
func (p *Partition) InSync(broker int32) bool {
	return slices.Contains(p.reg.ISR, broker) && (p.proposed == nil || slices.Contains(p.proposed.ISR, broker))
}

// Lag returns how many records of the leader's log a follower lacks. If it has not fetched from
// this leader yet, only those count that were appended since.
func (p *Partition) Lag(f *Replica) int64 {
	end := f.LogEndOffset
	if end == Unknown {
		end = p.epochStart
	}
	return max(p.leo-end, 0)
}

// Proposed returns the proposal in flight, or nil.
func (p *Partition) Proposed() *Proposal { return p.proposed }

// Become applies a registration. It returns false, and changes nothing, if a newer one is known.
//
// The log ends at leo, and is on the disk up to synced. When a leadership begins, the partition
// forgets what it knew about the followers.
func (p *Partition) Become(r Registration, leo, synced int64, env *Env) bool {
	if r.LeaderEpoch < p.reg.LeaderEpoch || r.LeaderEpoch == p.reg.LeaderEpoch && r.PartitionEpoch < p.reg.PartitionEpoch {
		return false
	}
	if r.LeaderEpoch > p.reg.LeaderEpoch+1 {
		p.role = None // another broker may have led in between: what is known of the followers is not so any more
	}
	newEpoch := r.LeaderEpoch > p.reg.LeaderEpoch
	if r.PartitionEpoch > p.reg.PartitionEpoch {
		p.proposed = nil
	}
	if !p.reg.HasELR || newEpoch {
		p.elrSince = env.Now
	}
	was := p.role
	p.reg, p.leo = r, leo
	switch {
	case !slices.Contains(r.Replicas, p.local):
		p.role, p.followers = None, nil
	case r.Leader != p.local:
		p.role, p.followers = Follower, nil
	default:
		p.role, p.synced = Leader, synced // a follower still has to tell of it: see Synced
		p.lead(newEpoch, was != Leader, env)
	}
	return true
}

// lead updates the followers after a new registration, and moves the high watermark
// if that is possible.
func (p *Partition) lead(newEpoch, newLeader bool, env *Env) {
	if newLeader {
		p.durable, p.wanted, p.ownDisk = 0, 0, stopwatch{}
		if env.Disks == NobodyWaits {
			p.durable = p.hw
		}
	}
	if newEpoch || newLeader {
		// An earlier leader may have acknowledged all of it.
		p.epochStart = p.leo
		if env.Disks != NobodyWaits {
			p.Want(p.leo)
		}
	}
	followers := make([]Replica, 0, len(p.reg.Replicas)-1)
	for _, id := range p.reg.Replicas {
		if id == p.local {
			continue
		}
		f := p.follower(id)
		switch {
		case f == nil || newLeader:
			followers = append(followers, p.newFollower(id, env))
		case newEpoch:
			next := p.newFollower(id, env)
			next.LogEndOffset, next.LogStartOffset, next.BrokerEpoch = f.LogEndOffset, f.LogStartOffset, f.BrokerEpoch
			next.SyncedOffset = f.SyncedOffset
			followers = append(followers, next)
		default:
			followers = append(followers, *f)
		}
	}
	p.followers = followers
	p.advance(env)
}

// newFollower returns a follower that has not fetched yet. A member of the ISR counts as caught up
// for replica.lag.time.max.ms.
func (p *Partition) newFollower(id int32, env *Env) Replica {
	f := Replica{ID: id, LogEndOffset: Unknown, LogStartOffset: Unknown, SyncedOffset: Unknown, BrokerEpoch: -1, mark: p.leo, owed: Unknown}
	if slices.Contains(p.reg.ISR, id) {
		f.LastCaughtUp, f.markedAt = env.Now, env.Now
	}
	return f
}

func (p *Partition) follower(id int32) *Replica {
	for i := range p.followers {
		if p.followers[i].ID == id {
			return &p.followers[i]
		}
	}
	return nil
}

// Want reports that somebody waits until everything below offset is on the disks. It returns
// whether that is news: then all replicas are to sync their logs.
func (p *Partition) Want(offset int64) bool {
	news := offset > p.wanted
	p.wanted = max(p.wanted, offset)
	return news
}

// SyncTo returns up to where a follower is to sync its log at once; 0 if nobody waits for that. A
// follower that is far behind has time: it fetches first. An evicted one syncs as if it were in the
// ISR, so that its latency can be compared.
func (p *Partition) SyncTo(follower int32, env *Env) int64 {
	to := max(p.wanted, p.durable) // to join the ISR it needs what is durable
	if f := p.follower(follower); f == nil || env.Disks == NobodyWaits || f.SyncedOffset >= to || f.LogEndOffset < p.hw && !env.evicts(follower) {
		return 0
	}
	return to
}

// Synced reports that the local log is on the disk up to offset. It returns whether there is news:
// for a leader, that the high watermark or the durable offset moved; for a follower, that its
// leader waits to hear of it. Only a leader needs env.
func (p *Partition) Synced(offset int64, env *Env) bool {
	was := p.synced
	p.synced = offset
	if p.role == Leader {
		return p.advance(env)
	}
	return p.role == Follower && was < p.wanted && was < p.synced
}

// Appended reports that the leader's log now ends at leo. It returns whether the high watermark or
// the durable offset moved.
func (p *Partition) Appended(leo int64, env *Env) bool {
	if p.role != Leader || leo <= p.leo {
		return false
	}
	for i := range p.followers { // who has everything may have had no reason to fetch for long
		if f := &p.followers[i]; f.LogEndOffset == p.leo && slices.Contains(p.reg.ISR, f.ID) {
			f.LastCaughtUp = env.Now
		}
	}
	p.leo = leo
	return p.advance(env)
}

// A Fetch is what a leader learns from a follower's fetch.
type Fetch struct {
	Replica        int32
	Offset         int64 // that it fetches from, which is its log end
	LogStartOffset int64
	SyncedOffset   int64 // below it everything is on its disk; Offset, if it does not say
	BrokerEpoch    int64 // -1 for none
	// LeaderStart is the log start offset that the leader's response has.
	LeaderStart int64
}

// unchecked reports whether the follower has records that the leader could not compare with its
// own: all lie before the leader's log start. The follower judges them when it gets the response
// (see UnverifiedStart), and fetches again with the leader's log start offset.
func (f Fetch) unchecked() bool {
	return f.Offset <= f.LeaderStart && f.LogStartOffset >= 0 && f.LogStartOffset < f.LeaderStart
}

// ErrNotReplica says that a broker fetched as a replica of a partition without being one.
var ErrNotReplica = errors.New("the broker has no replica of the partition")

// Fetched reports a follower's fetch to a leader whose log ends at leo. It returns whether the high
// watermark or the durable offset moved, and a proposal if the ISR can change now.
func (p *Partition) Fetched(f Fetch, leo int64, env *Env) (moved bool, change *Proposal, err error) {
	r := p.follower(f.Replica)
	if r == nil {
		return false, nil, ErrNotReplica
	}
	// A follower that has restarted may have a backlog, for which the high watermark must not wait.
	if f.BrokerEpoch != r.BrokerEpoch && !p.inMaximalISR(r.ID) {
		r.LastCaughtUp, r.markedAt = 0, 0
	}
	switch {
	case f.Offset >= leo:
		r.LastCaughtUp = max(r.LastCaughtUp, env.Now)
	case f.Offset >= r.mark:
		r.LastCaughtUp = max(r.LastCaughtUp, r.markedAt)
	}
	// Apache Kafka moves the mark with each fetch. A follower that stays two fetches behind then
	// leaves the ISR, even if those take a second. Outside the ISR that rule stays, since the high
	// watermark waits for a follower that counts as caught up.
	if f.Offset >= r.mark || !slices.Contains(p.reg.ISR, r.ID) {
		r.mark, r.markedAt = max(r.mark, leo), env.Now
	}
	r.LogEndOffset, r.LogStartOffset, r.BrokerEpoch = f.Offset, f.LogStartOffset, f.BrokerEpoch
	r.unchecked = f.unchecked()
	r.SyncedOffset = min(f.SyncedOffset, f.Offset)
	r.owe(p.wanted, env)
	if !r.hasFetched {
		r.hasFetched, r.stopwatch = true, stopwatch{} // the time to open a log is no latency
	}
	if change = p.join(r, env); change == nil {
		change = p.Evict(env)
	}
	return p.advance(env), change, nil
}

// Knows reports whether a follower's last fetch has said the same as f.
func (p *Partition) Knows(f *Fetch) bool {
	r := p.follower(f.Replica)
	return r != nil && r.hasFetched && r.LogEndOffset == f.Offset && r.SyncedOffset == min(f.SyncedOffset, f.Offset) &&
		r.LogStartOffset == f.LogStartOffset && r.BrokerEpoch == f.BrokerEpoch && r.unchecked == f.unchecked()
}

// join returns a proposal to add a follower to the ISR, or nil. The follower must have everything
// that is committed, and keep everything that is durable or was in the log when this leadership
// began. It must have no records that may differ from the leader's.
func (p *Partition) join(r *Replica, env *Env) *Proposal {
	if p.proposed != nil || slices.Contains(p.reg.ISR, r.ID) || p.isKeptOut(r, env) || r.LogEndOffset < p.hw || r.unchecked ||
		kept(r.LogEndOffset, r.SyncedOffset, env) < max(p.durable, p.epochStart) || !env.Eligible(r.ID, r.BrokerEpoch) {
		return nil
	}
	return p.propose(append(slices.Clone(p.reg.ISR), r.ID))
}

// Expand returns a proposal to add a follower that has caught up and could not join when it
// fetched, or nil. A broker that starts catches up before it is unfenced, and then has no reason to
// fetch again.
func (p *Partition) Expand(env *Env) *Proposal {
	if p.role != Leader {
		return nil
	}
	for i := range p.followers {
		f := &p.followers[i]
		if !f.hasFetched || !f.caughtUp(p.leo, env) { // it may have truncated since an earlier epoch
			continue
		}
		if join := p.join(f, env); join != nil {
			return join
		}
	}
	return nil
}

// Shrink returns a proposal for an ISR without the followers that are no longer caught up, or nil.
func (p *Partition) Shrink(env *Env) *Proposal {
	for i := range p.followers { // a wait may have begun after the last fetch of one that is cut off
		p.followers[i].owe(p.wanted, env)
	}
	if p.role != Leader || p.proposed != nil {
		return nil
	}
	isr := slices.DeleteFunc(slices.Clone(p.reg.ISR), func(id int32) bool {
		f := p.follower(id)
		return f != nil && !f.caughtUp(p.leo, env)
	})
	if len(isr) == len(p.reg.ISR) {
		return nil
	}
	return p.propose(isr)
}

func (p *Partition) propose(isr []int32) *Proposal {
	epochs := make([]int64, len(isr))
	for i, id := range isr {
		epochs[i] = -1
		if f := p.follower(id); f != nil {
			epochs[i] = f.BrokerEpoch
		}
	}
	p.proposed = &Proposal{ISR: isr, LeaderEpoch: p.reg.LeaderEpoch, PartitionEpoch: p.reg.PartitionEpoch, epochs: epochs}
	return p.proposed
}

// Committed applies the partition's new state from the controller's answer to a proposal. It
// returns whether the high watermark or the durable offset moved.
//
// The answer may overtake the metadata log, and so a higher min.insync.replicas. By that the
// controller keeps replicas eligible as leaders that are not in the ISR (KIP-966), and the high
// watermark must not pass them. So a leader waits for the log if the ISR shrinks, or if the high
// watermark could not move.
func (p *Partition) Committed(r Registration, env *Env) bool {
	if p.role != Leader || r.LeaderEpoch != p.reg.LeaderEpoch || r.PartitionEpoch < p.reg.PartitionEpoch {
		return false // the metadata log has a newer state
	}
	if r.PartitionEpoch > p.reg.PartitionEpoch && (len(r.ISR) < len(p.reg.ISR) || !p.mayCommit(env.MinISR)) {
		return false
	}
	if r.PartitionEpoch > p.reg.PartitionEpoch || p.proposed != nil && p.proposed.PartitionEpoch == r.PartitionEpoch {
		p.proposed = nil
	}
	p.reg.ISR, p.reg.PartitionEpoch = r.ISR, r.PartitionEpoch
	return p.advance(env)
}

// Refused reports that the controller refused the proposal, so that nothing of it holds. The caller
// must be certain of that. After a lost answer, or one about a stale epoch, it must send the
// proposal again or leave it in flight until the next registration.
func (p *Partition) Refused(proposal *Proposal) {
	if p.proposed != proposal {
		return
	}
	p.proposed = nil
	for i, f := range p.followers { // who was refused is proposed last
		if slices.Contains(proposal.ISR, f.ID) && !slices.Contains(p.reg.ISR, f.ID) {
			p.followers = append(slices.Delete(p.followers, i, i+1), f)
			return
		}
	}
}

// Followed reports that a follower's log now ends at leo, and the high watermark that its leader
// sent. It returns whether the local high watermark moved.
func (p *Partition) Followed(leo, leaderHW int64) bool {
	p.leo = leo
	hw := min(leaderHW, leo)
	if p.role == Leader || hw <= p.hw {
		return false
	}
	p.hw = hw
	return true
}

// Truncated reports that a follower's log was cut to leo. Only this can move the
// high watermark back.
func (p *Partition) Truncated(leo int64) {
	p.leo, p.hw, p.durable, p.synced = leo, min(p.hw, leo), min(p.durable, leo), min(p.synced, leo)
}

// LowWatermark returns the smallest log start offset of the leader, which is logStart, and
// of its live followers. It returns Unknown if one of these has not fetched yet.
// DeleteRecords waits for it.
func (p *Partition) LowWatermark(logStart int64, alive func(broker int32) bool) int64 {
	low := logStart
	for i := range p.followers {
		if alive(p.followers[i].ID) {
			low = min(low, p.followers[i].LogStartOffset)
		}
	}
	return low
}

// PreferredReadReplica returns the follower that a consumer near it should fetch offset from, or -1
// for the leader (KIP-392). near reports whether a broker is in the consumer's rack and serves it.
//
// The follower must have the offset and be in the ISR, or the consumer would fall behind with it.
// Of several, it is the one whose log ends last. Among equals it is the first replica, so that
// different partitions are read from different brokers. Source: Kafka's
// ReplicaManager.findPreferredReadReplica and RackAwareReplicaSelector.
func (p *Partition) PreferredReadReplica(offset int64, near func(broker int32) bool) int32 {
	id, end := int32(-1), Unknown
	for i := range p.followers {
		f := &p.followers[i]
		if f.LogEndOffset > end && f.LogStartOffset <= offset && offset <= f.LogEndOffset && slices.Contains(p.reg.ISR, f.ID) && near(f.ID) {
			id, end = f.ID, f.LogEndOffset
		}
	}
	return id
}
