package quorum

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/raft/v3"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage"
)

// VoterOptions says who this controller is and how it reaches the others.
type VoterOptions struct {
	FS          vfs.FS
	Dir         string // the metadata log directory, which holds __cluster_metadata-0
	ClusterID   string
	NodeID      int32
	DirectoryID uuid.UUID // of Dir, from its meta.properties
	// Endpoints are where this controller listens. It reaches the others at the listener of the
	// first.
	Endpoints []Endpoint
	// Voters are the controllers that are configured. If this one is among them and there is no
	// quorum yet, they found it. Where a directory id is Zero, the voter asks that controller for
	// it; so every voter must be up once before that. If there is a quorum, the voter follows that,
	// and Voters only say where others may be found. The node id of an address may be unknown: -1.
	Voters []Replica
	// Belongs says that this node has partitions. So there is a quorum, or was: if the voter has
	// nothing of it, it joins that and founds none.
	Belongs bool
	// Join says that this controller asks for a vote, and gets it as soon as it has caught up. If a
	// voter has its node id and another directory, the leader replaces that voter once it is
	// unresponsive. After [Voter.RemoveVoter], the controller asks again only at its next start.
	Join bool
	// Send passes a message to the voter that listens at an endpoint, whose Step takes it. The node
	// id may be unknown: -1. Send must not block. It may drop messages: they are sent again. A
	// voter that knows of no other never calls it.
	Send func(node int32, at Endpoint, message []byte)
	// ElectionTimeout is how long followers wait for a silent leader before they elect another
	// (controller.quorum.election.timeout.ms, or fetch.timeout.ms). Default 1 s.
	ElectionTimeout time.Duration
	// RollCallTimeout is how long a voter that starts waits for the others before it trusts its own
	// disk; see rollcall.go. With 0 it does not wait.
	RollCallTimeout time.Duration
	Log             LogOptions
	Logger          *slog.Logger
	Registerer      prometheus.Registerer // nil: no metrics
	// OnFailure is called once, on a goroutine of its own, when the disk failed. The voter has
	// stopped by then.
	OnFailure func(error)
}

const (
	// ticksPerElection is how many of raft's ticks make an election timeout. A leader sends a
	// heartbeat every tick.
	ticksPerElection = 10
	// markEvery is how many entries are applied between two flushes of the metadata log. At most so
	// many are applied again at the next start, which takes some 10 ms.
	markEvery = 10_000
	// maxInbox bounds the messages that wait for the driver. Raft sends again what is dropped.
	maxInbox = 4096
	// transferTicks is how long a follower may request nothing while it fetches a checkpoint. Then
	// the transfer counts as failed.
	transferTicks = 5 * ticksPerElection
)

// A Voter is one of the controllers that decide what the metadata log holds, or one that gets
// raft's entries until it may (a learner).
//
// One goroutine, the driver, owns raft and everything on disk. It takes what other goroutines put
// into the inbox and gives it to raft. Then, in this order, it writes what raft wants on disk,
// sends raft's messages, and appends committed entries to the metadata log.
//
// The Voter itself is that loop, and the decisions that need several of its parts. The comment of
// each part's type states the rule that the part keeps.
type Voter struct {
	logReader
	logServer
	o        *VoterOptions
	self     member
	contacts *contacts
	metrics  *voterMetrics

	wake chan struct{} // capacity 1
	stop chan struct{} // closed by Close
	done chan struct{} // closed when the driver has ended

	mu struct {
		sync.Mutex
		inbox   inbox
		ended   bool    // the driver takes nothing more
		missing []int32 // see Missing
		status  Status
		// introduction is for the replies of Step. It is updated before raft's messages leave, so
		// its raft position covers every entry that another voter may have acknowledged.
		introduction introduction
	}

	// Only the driver uses the fields below.

	// The parts. None of them knows the Voter.
	store     *voterStore
	peers     peers
	transfers transfers
	followers followers
	election  electionTimer
	rollCall  *rollCall
	stall     stallWatch

	node    *raft.RawNode // nil until this voter is a member of a group, and during the roll call
	members *membership   // that of the store's state
	leader  uint64        // raft id of the leader as raft knows it
	leading uint64        // term in which this voter leads; 0: it does not
	// announced is the last term whose LeaderChange was proposed.
	announced uint64
	// unheard counts the ticks since the leader last sent anything. It keeps counting while the log
	// lacks the address of this voter.
	unheard   int
	readiness readiness
	// known has the directory ids, by node id, with which a new group may be bootstrapped.
	known         map[int32]uuid.UUID
	loggedUnknown bool // that the others do not know this voter
	// outdated is the last controller of an earlier generation that was logged as refused.
	outdated member
}

// An inbox holds what other goroutines have for the driver.
type inbox struct {
	messages  []message
	proposals []proposal
	calls     []func() error // an error ends the driver
	// leader has sent the newest heartbeat among the messages, or among those that were dropped.
	leader leadership
}

type proposal struct {
	epoch int32
	batch []byte
	at    time.Time
}

// OpenVoter opens the voter whose files are in o.Dir, and starts it. A lone voter leads within
// milliseconds.
func OpenVoter(o VoterOptions) (*Voter, error) {
	if o.ElectionTimeout <= 0 {
		o.ElectionTimeout = time.Second
	}
	o.Voters = slices.Clone(o.Voters)
	slices.SortFunc(o.Voters, func(a, b Replica) int { return cmp.Compare(a.NodeID, b.NodeID) }) // the same order on all nodes
	store := newVoterStore(&o)
	err := store.open()
	if err != nil {
		return nil, err
	}
	v := &Voter{
		o: &o, self: store.self, store: store, logReader: logReader{store.log}, members: &store.state.membership,
		logServer: logServer{o: &o, served: store.log, lacking: &store.raft.lacking, observers: observers{of: make(map[observerKey]*observer)}},
		known:     make(map[int32]uuid.UUID), contacts: newContacts(o.ElectionTimeout),
		wake: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{}),
		stall: stallWatch{logger: o.Logger, timeout: o.ElectionTimeout, heard: make(map[member]time.Time)},
	}
	v.peers = peers{o: &o, self: v.self, log: v.log, members: v.members, places: make(map[member][]Endpoint)}
	v.transfers = transfers{o: &o, dir: v.log.dir, peers: &v.peers, server: &v.logServer, outgoing: make(map[uint64]int)}
	v.followers = followers{members: v.members, unresponsive: make(map[member]int), responded: make(map[member]time.Time), goals: make(map[member]uint64)}
	if v.metrics, err = newVoterMetrics(v, o.Registerer); err != nil {
		return nil, errors.Join(err, store.close())
	}
	v.mu.status.Pending = "it is starting"
	go v.run()
	return v, nil
}

// Propose adds values, framed metadata records, to the log as one batch, if this node leads in that
// epoch. Otherwise it returns ErrNotLeader. It does not wait: the batch comes back through the
// Cursor once it is committed. Batches of one epoch are committed in the order of the calls. Those
// that are not there when the next LeaderChange comes may be lost. The caller keeps values.
//
// A batch may take MaxBatchBytes; a larger one is an error.
func (v *Voter) Propose(epoch int32, values [][]byte) error {
	now := time.Now()
	batch := appendBatch(nil, now.UnixMilli(), values)
	if len(batch) > MaxBatchBytes {
		return fmt.Errorf("a metadata change of %d bytes is larger than the %d that fit into one batch; make it in smaller steps",
			len(batch), MaxBatchBytes)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if l := v.log.view().leader; v.mu.ended || l.id != v.self.nodeID || l.epoch != epoch {
		return ErrNotLeader
	}
	v.mu.inbox.proposals = append(v.mu.inbox.proposals, proposal{epoch, batch, now})
	v.signal()
	return nil
}

// Step takes a message that another voter passed to its Send. It keeps b, and does not wait. After
// an error the message is dropped, and nothing else has happened. If the message is not for this
// voter, that is a *StrangerError.
//
// The caller returns reply, which may be nil, to the sender's [Voter.Acknowledged]. It is the
// welcome for a hello, so that a roll call ends even if this voter cannot connect to the sender.
func (v *Voter) Step(b []byte) (reply []byte, err error) {
	m, err := v.enqueue(b)
	if err != nil {
		return nil, err
	}
	if m.kind == helloKind || m.kind == welcomeKind {
		v.contacts.update(m.from.nodeID, func(c *contact) { c.inbound = time.Now() })
	}
	if m.kind != helloKind {
		return nil, nil
	}
	v.mu.Lock()
	own, ended := v.mu.introduction, v.mu.ended
	v.mu.Unlock()
	// Only a roll call needs the reply, and a voter without a group has nothing to say to one.
	if ended || !own.group.bootstrapped() {
		return nil, nil
	}
	welcome := message{kind: welcomeKind, clusterID: v.o.ClusterID, from: v.self, to: m.from, body: own.encode()}
	return welcome.encode(), nil
}

// Acknowledged tells the voter that the Step of a node has accepted one of its messages, and has
// returned reply. It keeps reply, and does not wait. The errors are those of Step.
func (v *Voter) Acknowledged(node int32, reply []byte) error {
	v.contacts.update(node, func(c *contact) { c.outbound = time.Now() })
	if len(reply) == 0 {
		return nil
	}
	_, err := v.enqueue(reply)
	return err
}

// enqueue decodes a message, and puts it into the inbox unless that is full.
func (v *Voter) enqueue(b []byte) (message, error) {
	m, err := decodeMessage(b)
	if err != nil {
		return m, err
	}
	if err := v.accept(&m); err != nil {
		return m, err
	}
	epoch := m.heartbeatEpoch()
	v.mu.Lock()
	defer v.mu.Unlock()
	if epoch > v.mu.inbox.leader.epoch {
		v.mu.inbox.leader = leadership{id: m.from.nodeID, epoch: epoch}
	}
	if v.mu.ended || len(v.mu.inbox.messages) >= maxInbox {
		return m, nil
	}
	v.mu.inbox.messages = append(v.mu.inbox.messages, m)
	v.signal()
	return m, nil
}

// Disconnected tells the voter that the connection to another one broke. If that one led, the
// others elect a new leader at once, and do not wait until its silence times out.
func (v *Voter) Disconnected(node int32) {
	v.post(func() error { v.handleDisconnect(node); return nil })
}

// Resign transfers the leadership to a follower that responds, if this node leads. It returns when
// another voter leads, or when ctx ends. So this voter takes part in the election, and can name its
// successor to the brokers. Without such a follower it returns at once.
func (v *Voter) Resign(ctx context.Context) {
	begun := false
	if err := v.call(ctx, func() error { begun = v.transferLeadership(raft.None); return nil }); err != nil || !begun {
		return
	}
	for {
		view := v.log.view()
		hasSuccessor := view.leader.id != v.self.nodeID && view.leader.id != NoLeader
		if hasSuccessor || view.err != nil || view.wait(ctx) != nil {
			return
		}
	}
}

// LeaderEndpoint implements [Quorum]. It also knows of a leader that was elected while the driver
// waits for its disk, so that the node's broker can report that disk.
func (v *Voter) LeaderEndpoint() (Endpoint, bool) {
	v.mu.Lock()
	leader := v.mu.inbox.leader
	v.mu.Unlock()
	view := v.log.view()
	if leader.epoch <= max(view.leader.epoch, 0) {
		leader = view.leader
	}
	return view.endpoint(leader.id, v.o.Endpoints[0].Name)
}

// Voters returns the controllers as the log last named them. The caller must not change them.
func (v *Voter) Voters() []Replica { return v.log.view().voters }

// Stored implements [Quorum]. The metadata log comes first. What only raft's log has yet, which may
// be much after a start, comes last.
func (v *Voter) Stored(yield func(Event) error) error {
	var end storage.Position
	var unapplied []byte
	var err error
	copied := false
	if err := v.call(context.Background(), func() error {
		copied, end = v.store.copied, v.log.log.End()
		unapplied, _, err = v.store.unapplied()
		return nil
	}); err != nil || copied {
		return err
	}
	if err == nil {
		err = v.log.stored(end, yield)
	}
	if err != nil {
		return err
	}
	return eachBatch(unapplied, func(h record.Header, batch []byte) error {
		event, err := batchEvent(&h, batch)
		if err != nil {
			return err
		}
		return yield(event)
	})
}

// Close implements [Quorum]. It does not give the leadership up first: see [Voter.Resign].
func (v *Voter) Close() error {
	v.mu.Lock()
	first := !v.mu.ended
	v.mu.ended = true
	v.mu.Unlock()
	if first {
		close(v.stop)
	}
	<-v.done
	v.metrics.unregister(v.o.Registerer)
	return errors.Join(v.transfers.drop(), v.store.close())
}

// signal wakes the driver; the caller holds mu.
func (v *Voter) signal() {
	select {
	case v.wake <- struct{}{}:
	default: // it is awake already
	}
}

// post has the driver run f soon, and does not wait. An error of f ends the driver. It returns
// false if the driver has ended already.
func (v *Voter) post(f func() error) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.mu.ended {
		return false
	}
	v.mu.inbox.calls = append(v.mu.inbox.calls, f)
	v.signal()
	return true
}

// call has the driver run f, and waits for it. An error of f ends the driver. If the driver ends
// first, call returns ErrClosed. If ctx ends first, as when the disk hangs, it returns that error,
// and f may run later.
func (v *Voter) call(ctx context.Context, f func() error) error {
	ran := make(chan struct{})
	if !v.post(func() error { defer close(ran); return f() }) {
		return ErrClosed
	}
	select {
	case <-ran:
		return nil
	case <-v.done:
		return ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (v *Voter) take() inbox {
	v.mu.Lock()
	defer v.mu.Unlock()
	in := v.mu.inbox
	v.mu.inbox = inbox{}
	return in
}
