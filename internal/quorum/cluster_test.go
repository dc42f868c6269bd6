package quorum

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
)

const testCluster = "AAAAAAAAAAAAAAAAAAAAAQ"

const rollCallTimeout = 20 * time.Second

// A cluster is a number of voters in one synctest bubble. Each has a disk of its own; messages
// between them travel through a network whose links can be cut.
type cluster struct {
	t      *testing.T
	rng    *rand.Rand
	nodes  []*node
	set    []Replica
	log    LogOptions
	logger *slog.Logger

	mu  sync.Mutex
	cut map[[2]int32]bool
}

// A node is a voter, the disk it is on, and what it is a voter with.
type node struct {
	c       *cluster
	id      int32
	host    int32 // its index in c.nodes, by which links are cut; the id, unless it is a twin
	dir     uuid.UUID
	fs      *vfs.Mem
	voter   *Voter // nil while it is down
	inbox   chan delivery
	stopped chan struct{}
	failed  atomic.Pointer[error]
	// listeners are the names of those that it has. It speaks the protocol of the first.
	listeners []string
	join      bool // see VoterOptions.Join
}

// A delivery is a message on its way, with the voter that gets the acknowledgement.
type delivery struct {
	from    *Voter
	message []byte
}

func newCluster(t *testing.T, size int, seed uint64) *cluster {
	// Of the snapshots, and of the log that they cover, as little as can be is kept, so that
	// whoever is behind needs one.
	c := &cluster{t: t, rng: rand.New(rand.NewPCG(seed, 1)), cut: make(map[[2]int32]bool), log: LogOptions{MaxBytes: 1}, logger: slog.New(slog.DiscardHandler)}
	for id := range int32(size) { // node id 0 is legal
		n := c.addNode()
		c.set = append(c.set, Replica{NodeID: id, Endpoints: n.endpoints()})
	}
	return c
}

// startCluster makes a cluster and starts it. It stops when the test ends.
func startCluster(t *testing.T, size int, seed uint64) *cluster {
	c := newCluster(t, size, seed)
	c.startAll()
	t.Cleanup(c.stopAll)
	return c
}

// addNode returns a new node that is not among the configured voters.
func (c *cluster) addNode() *node {
	id := int32(len(c.nodes))
	n := &node{c: c, id: id, host: id, dir: testDirectory(id), listeners: []string{"CONTROLLER"}}
	n.emptyDisk()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes = append(c.nodes, n)
	return n
}

func (n *node) emptyDisk() {
	n.fs = vfs.NewMem()
	if err := errors.Join(n.fs.MkdirAll("/data", 0o755), n.fs.SyncDir("/")); err != nil {
		n.c.t.Fatal(err)
	}
}

func testDirectory(id int32) uuid.UUID {
	var u uuid.UUID
	binary.BigEndian.PutUint64(u[:], 1000+uint64(id))
	u[15] = 200
	return u
}

// start starts the voter on what its disk holds.
func (n *node) start() {
	n.c.t.Helper()
	if err := n.open(); err != nil {
		n.c.t.Fatalf("start node %d: %v", n.id, err)
	}
}

func (n *node) open() error {
	inbox, stopped, id := make(chan delivery, 10_000), make(chan struct{}), n.id
	voter, err := OpenVoter(VoterOptions{
		FS: n.fs, Dir: "/data", ClusterID: testCluster, NodeID: n.id, DirectoryID: n.dir, Endpoints: n.endpoints(), Voters: n.c.set,
		Send:            func(_ int32, at Endpoint, message []byte) { n.c.deliver(n, at, message) },
		RollCallTimeout: rollCallTimeout, Join: n.join,
		Log: n.c.log, Logger: n.c.logger, OnFailure: func(err error) { n.failed.Store(&err) },
	})
	if err != nil {
		return err
	}
	n.c.mu.Lock()
	n.voter, n.inbox, n.stopped = voter, inbox, stopped
	n.c.mu.Unlock()
	go func() {
		defer close(stopped)
		for d := range inbox {
			time.Sleep(time.Millisecond) // the network's delay
			reply, err := voter.Step(d.message)
			if err == nil {
				_ = d.from.Acknowledged(id, reply)
			}
		}
	}()
	return nil
}

func (n *node) endpoints() (at []Endpoint) {
	for _, name := range n.listeners {
		at = append(at, Endpoint{name, "10.0.0." + fmt.Sprint(n.host), uint16(9093 + len(name))})
	}
	return at
}

func (c *cluster) deliver(from *node, at Endpoint, message []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	to, err := strconv.Atoi(strings.TrimPrefix(at.Host, "10.0.0."))
	if err != nil || to >= len(c.nodes) {
		return
	}
	if n := c.nodes[to]; n.voter != nil && from.voter != nil && at.Name == from.listeners[0] && slices.Contains(n.endpoints(), at) && !c.cut[[2]int32{from.host, n.host}] {
		n.inbox <- delivery{from.voter, message}
	}
}

// tell gives a node one of raft's messages as if it came from another one, which may be down.
func (n *node) tell(from *node, m *pb.Message) {
	n.c.t.Helper()
	m.From, m.To = proto.Uint64(raftID(from.dir)), proto.Uint64(raftID(n.dir))
	body, err := proto.Marshal(m)
	if err != nil {
		n.c.t.Fatal(err)
	}
	n.give(from, raftKind, body)
}

// give gives a node any message as if it came from another one.
func (n *node) give(from *node, kind messageKind, body []byte) {
	n.c.t.Helper()
	m := message{kind: kind, clusterID: testCluster, from: member{from.id, from.dir}, to: member{n.id, n.dir}, body: body}
	if _, err := n.voter.Step(m.encode()); err != nil {
		n.c.t.Fatal(err)
	}
}

// together calls send while the node's driver is busy. So the driver takes all messages that send
// gives the node in one turn.
func (n *node) together(send func()) {
	n.c.t.Helper()
	done := make(chan struct{})
	n.voter.post(func() error { <-done; return nil })
	synctest.Wait()
	send()
	close(done)
	synctest.Wait()
}

// link cuts or heals both directions between two nodes.
func (c *cluster) link(a, b int32, up bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut[[2]int32{a, b}], c.cut[[2]int32{b, a}] = !up, !up
}

// isolate cuts or heals all links of a node.
func (c *cluster) isolate(n *node, cut bool) {
	for _, other := range c.nodes {
		if other != n {
			c.link(n.host, other.host, !cut)
		}
	}
}

// disconnect takes the node off the network and returns the voter that was on it.
func (n *node) disconnect() *Voter {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	voter := n.voter
	if voter != nil {
		n.voter = nil
		close(n.inbox)
	}
	return voter
}

// stop closes the voter.
func (n *node) stop() { n.end(n.disconnect()) }

func (n *node) end(voter *Voter) {
	if voter == nil {
		return
	}
	<-n.stopped
	if err := voter.Close(); err != nil && !errors.Is(err, errPower) {
		n.c.t.Errorf("close node %d: %v", n.id, err)
	}
}

// crash takes the power from the node: of what was not synced, a random part is kept.
func (n *node) crash() {
	voter := n.disconnect()
	disk := n.fs.Crash(n.c.rng.Float64(), n.c.rng)
	n.end(voter)
	n.fs = disk
	n.failed.Store(nil)
}

func (c *cluster) startAll() {
	for _, n := range c.nodes {
		n.start()
	}
}

func (c *cluster) stopAll() {
	for _, n := range c.nodes {
		n.stop()
	}
}

// leader waits until one of the nodes that are up leads, in an epoch above the one given, and
// returns it.
func (c *cluster) leader(above int32) (*node, int32) {
	c.t.Helper()
	for range 30_000 {
		for _, n := range c.nodes {
			if n.voter == nil {
				continue
			}
			if id, epoch := n.voter.Leader(); id == n.id && epoch > above {
				return n, epoch
			}
		}
		time.Sleep(time.Millisecond)
	}
	for _, n := range c.nodes {
		if n.voter != nil {
			c.t.Logf("node %d: %+v", n.id, n.voter.log.view())
		}
		if err := n.failed.Load(); err != nil {
			c.t.Logf("node %d failed: %v", n.id, *err)
		}
	}
	c.stopAll()
	c.t.Fatal("no leader within 30 s")
	return nil, 0
}

func topicRecord(i int) []byte {
	return records.AppendMetadata(nil, &records.TopicRecord{Name: fmt.Sprintf("topic-%d", i), TopicID: uuid.UUID{1, byte(i), byte(i >> 8)}}, 0)
}

// propose proposes record i, at whoever leads, until it is committed there.
func (c *cluster) propose(i int) {
	c.t.Helper()
	for range 100 {
		n, epoch := c.leader(-1)
		before := n.voter.HighWatermark()
		if err := n.voter.Propose(epoch, [][]byte{topicRecord(i)}); err != nil {
			time.Sleep(10 * time.Millisecond)
			continue
		}
		for range 5000 {
			if n.voter.HighWatermark() > before {
				return
			}
			if id, _ := n.voter.Leader(); id != n.id {
				break
			}
			time.Sleep(time.Millisecond)
		}
	}
	c.t.Fatalf("record %d was not committed", i)
}

// converge waits until all nodes have the same high watermark, and checks that their logs are the
// same bytes.
func (c *cluster) converge() {
	c.t.Helper()
	c.leader(-1)
	for range 30_000 {
		var ends []int64
		for _, n := range c.nodes {
			ends = append(ends, n.voter.HighWatermark())
		}
		if slices.Min(ends) == slices.Max(ends) && ends[0] > 0 {
			break
		}
		time.Sleep(time.Millisecond)
	}
	var start int64 // of what all of them have
	for _, n := range c.nodes {
		start = max(start, n.voter.log.log.StartOffset())
	}
	want := logHash(c.t, c.nodes[0], start)
	for _, n := range c.nodes[1:] {
		if got := logHash(c.t, n, start); got != want {
			c.t.Errorf("node %d has another metadata log (ends at %d) than node 0 (%d)", n.id, n.voter.HighWatermark(), c.nodes[0].voter.HighWatermark())
		}
	}
}

// logHash hashes what is readable of a node's metadata log, from an offset on.
func logHash(t *testing.T, n *node, start int64) [32]byte {
	t.Helper()
	m := n.voter.log
	hash := sha256.New()
	v := m.view()
	for at := start; at < v.end.Offset; {
		b, err := m.batches(at, v.end, scanBytes)
		if err != nil {
			t.Fatalf("node %d: %v", n.id, err)
		}
		hash.Write(b)
		events, err := headers(b)
		if err != nil {
			t.Fatalf("node %d: %v", n.id, err)
		}
		at = events[len(events)-1].NextOffset()
	}
	return [32]byte(hash.Sum(nil))
}

// headers returns the headers of whole batches.
func headers(b []byte) ([]record.Header, error) {
	var list []record.Header
	err := eachBatch(b, func(h record.Header, _ []byte) error {
		list = append(list, h)
		return nil
	})
	return list, err
}

// topics reads all committed topic records of a node, by its cursor.
func topics(t *testing.T, q interface {
	Quorum
	HighWatermark() int64
}) []string {
	t.Helper()
	return topicsBelow(t, q, q.HighWatermark())
}

func topicsBelow(t *testing.T, q Quorum, end int64) []string {
	t.Helper()
	var names []string
	cursor, next := q.Cursor(), int64(0)
	add := func(value []byte) error {
		m, _, err := records.DecodeMetadata(value)
		if topic, ok := m.(*records.TopicRecord); ok {
			names = append(names, topic.Name)
		}
		return err
	}
	for next < end {
		event, err := cursor.Next(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		switch e := event.(type) {
		case Snapshot:
			if err := e.Values(add); err != nil {
				t.Fatal(err)
			}
			next = e.ID.EndOffset
		case Batch:
			if e.BaseOffset != next {
				t.Fatalf("batch at %d, want %d", e.BaseOffset, next)
			}
			for _, v := range e.Values {
				if err := add(v); err != nil {
					t.Fatal(err)
				}
			}
			next = e.LastOffset + 1
		}
	}
	return names
}

// storedTopics reads the topic records in the files of a node.
func storedTopics(t *testing.T, q Quorum) []string {
	t.Helper()
	var names []string
	add := func(value []byte) error {
		m, _, err := records.DecodeMetadata(value)
		if topic, ok := m.(*records.TopicRecord); ok {
			names = append(names, topic.Name)
		}
		return err
	}
	err := q.Stored(func(event Event) error {
		if s, ok := event.(Snapshot); ok {
			return s.Values(add)
		}
		for _, v := range event.(Batch).Values {
			if err := add(v); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func topicNames(n int) []string {
	var names []string
	for i := range n {
		names = append(names, fmt.Sprintf("topic-%d", i))
	}
	return names
}

// saveTopics waits until a node has the first count topics and lets it save a snapshot of all that
// it has.
func saveTopics(t *testing.T, n *node, count int) {
	t.Helper()
	for range 10_000 {
		if len(topics(t, n.voter)) >= count {
			break
		}
		time.Sleep(time.Millisecond)
	}
	saveSnapshot(t, n.voter, n.voter.log)
}

// saveSnapshot lets a node save a snapshot of all that it has.
func saveSnapshot(t *testing.T, q Quorum, log *metaLog) {
	t.Helper()
	v := log.view()
	if v.end.Offset == 0 {
		return
	}
	id := SnapshotID{EndOffset: v.end.Offset, Epoch: log.log.Epochs().At(v.end.Offset - 1)} // what is behind the end may be of a later epoch
	names := topicsBelow(t, q, v.end.Offset)
	err := q.SaveSnapshot(id, func(emit func([]byte)) error {
		for _, name := range names {
			emit(records.AppendMetadata(nil, &records.TopicRecord{Name: name}, 0))
		}
		return nil
	})
	if err != nil {
		t.Fatalf("save snapshot %v: %v", id, err)
	}
}

func TestThreeVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		for i := range 20 {
			c.propose(i)
		}
		c.converge()
		first, epoch := c.leader(-1)
		first.crash()
		for i := 20; i < 40; i++ {
			c.propose(i)
		}
		if _, next := c.leader(-1); next <= epoch {
			t.Errorf("epoch %d after %d", next, epoch)
		}
		first.start()
		c.converge()
		for _, n := range c.nodes {
			if got := topics(t, n.voter); !slices.Equal(got, topicNames(40)) {
				t.Errorf("node %d has the topics %v", n.id, got)
			}
		}
	})
}
