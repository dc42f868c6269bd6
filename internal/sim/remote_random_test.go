package sim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A usedTopic is topic "r", which has remote storage, and what it must have.
type usedTopic struct {
	*world
	values  []string    // by offset
	written []time.Time // no record is older
	// mayBegin is the largest log start offset that deletions and retention have allowed so far.
	mayBegin int
	// The settings in force. A retention of -1 has no limit.
	bytes, ms, localBytes, localMs int
	remote                         bool
}

// TestOrdinaryUseOfRemoteStorage does to a topic what operators do, in any order. Then each replica
// leads in turn, and has all records that nobody allowed it to delete.
func TestOrdinaryUseOfRemoteStorage(t *testing.T) {
	seeds(t, func(t *testing.T, seed uint64) {
		w := newRemoteWorld(t, seed, 3, memoryStore())
		for _, n := range w.nodes {
			n.settings["follower.fetch.last.tiered.offset.enable"] = fmt.Sprint(seed%2 == 0)
			n.settings["rlmm.config.remote.log.metadata.topic.num.partitions"] = "1"
		}
		w.startAll()
		defer w.stopAll()
		u := &usedTopic{world: w}
		u.create()
		steps := []func(){u.shorten, u.move, u.move, u.restart, u.restart, u.retain, u.retain, u.switchRemote, u.makeAgain, u.failWhileDeleting, u.grow}
		for range 8 {
			u.add()
			time.Sleep(time.Duration(w.rng.IntN(3000)) * time.Millisecond)
			steps[w.rng.IntN(len(steps))]()
		}
		u.add()
		for _, id := range w.partitionOf("r").Replicas {
			u.leadBy(w.nodes[id-1])
			u.check()
		}
	})
}

func (u *usedTopic) create() {
	*u = usedTopic{world: u.world, bytes: -1, ms: -1, localBytes: -1, localMs: 1000, remote: true}
	u.createReplicated("r", 2, 1, remoteTopic...)
	time.Sleep(time.Second)
}

func (u *usedTopic) makeAgain() {
	if len(u.values) < 40 || u.rng.IntN(2) == 0 {
		return
	}
	u.t.Log("delete the topic and make it again")
	u.deleteTopic("r")
	u.create()
}

// add writes some records, one to three in a batch.
func (u *usedTopic) add() {
	cl := u.client(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond))
	defer cl.Close()
	for range u.rng.IntN(12) {
		var batch []*kgo.Record
		for range 1 + u.rng.IntN(3) {
			value := fmt.Sprintf("%0100d%0100d", len(u.values), u.rng.Uint64())
			u.values, u.written = append(u.values, value), append(u.written, time.Now().Add(-time.Millisecond))
			batch = append(batch, &kgo.Record{Topic: "r", Value: []byte(value)})
		}
		if err := cl.ProduceSync(u.t.Context(), batch...).FirstErr(); err != nil {
			u.t.Fatal(err)
		}
	}
}

// allow notes what the settings let go by now.
func (u *usedTopic) allow() {
	keep := func(bytes, ms int) {
		const largest = 280 // bytes of a record in a batch of its own
		if bytes >= 0 {
			u.mayBegin = max(u.mayBegin, len(u.values)-bytes/largest)
		}
		for ms >= 0 && u.mayBegin < len(u.values) && time.Since(u.written[u.mayBegin]).Milliseconds() >= int64(ms) {
			u.mayBegin++
		}
	}
	keep(u.bytes, u.ms)
	if !u.remote {
		keep(u.localBytes, u.localMs)
	}
}

// set changes settings, and returns when all brokers know.
func (u *usedTopic) set(settings ...string) {
	u.t.Log("set", settings)
	cl := u.client()
	defer cl.Close()
	alter(u.t, cl, settings...)
	time.Sleep(100 * time.Millisecond)
	u.allow()
}

func (u *usedTopic) retain() {
	r := [][4]int{{-1, -1, -1, 1000}, {-1, -1, 3000, -1}, {-1, -1, -1, -1}, {9000, -1, 2000, -1}, {9000, -1, 9000, -1}, {-1, 20_000, -1, 1000}, {-1, 20_000, -1, 20_000}}[u.rng.IntN(7)]
	local := func(n int) int { // the local retention may not be -1 unless the whole one is
		if n < 0 {
			return -2
		}
		return n
	}
	u.set(fmt.Sprint("retention.bytes=", r[0]), fmt.Sprint("retention.ms=", r[1]), fmt.Sprint("local.retention.bytes=", local(r[2])), fmt.Sprint("local.retention.ms=", local(r[3])))
	u.bytes, u.ms, u.localBytes, u.localMs = r[0], r[1], r[2], r[3]
}

func (u *usedTopic) switchRemote() {
	u.set(fmt.Sprint("remote.storage.enable=", !u.remote), "remote.log.delete.on.disable=true")
	u.remote = !u.remote
}

func (u *usedTopic) shorten() {
	before := u.rng.IntN(len(u.values) + 1)
	u.t.Log("delete the records before", before)
	u.deleteRecords(u.leaderOf("r"), "r", int64(before))
	u.mayBegin = max(u.mayBegin, before)
}

func (u *usedTopic) move() {
	order := u.rng.Perm(3)
	to := []int32{int32(u.brokers()[order[0]].id), int32(u.brokers()[order[1]].id)}
	u.t.Log("move to", to)
	u.reassign("r", to)
	u.awaitReassigned("r")
	time.Sleep(100 * time.Millisecond)
}

// restart ends a replica's broker, and starts it again. The topic may be used meanwhile.
func (u *usedTopic) restart() {
	n := u.nodes[u.partitionOf("r").Replicas[u.rng.IntN(2)]-1]
	how := u.rng.IntN(3)
	u.t.Log([]string{"stop", "kill", "cut the power of"}[how], "node", n.id)
	[]func(){n.stop, n.kill, n.crash}[how]()
	if u.rng.IntN(2) == 0 {
		u.add()
		if u.rng.IntN(2) == 0 {
			u.retain()
		}
		u.add()
		time.Sleep(4 * time.Second)
	}
	u.startAll()
	time.Sleep(time.Second)
	u.awaitInSync("r", 2)
}

// failWhileDeleting has the retention delete from the store, and kills the leader just then.
func (u *usedTopic) failWhileDeleting() {
	leader, stored := u.leaderOf("r"), len(segmentsIn(u.t, u.store))
	u.set("retention.bytes=4000", "retention.ms=-1", "local.retention.bytes=1", "local.retention.ms=-2")
	u.bytes, u.ms, u.localBytes, u.localMs = 4000, -1, 1, -1
	for range 100 {
		if len(segmentsIn(u.t, u.store)) < stored {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	u.t.Log("kill node", leader.id)
	leader.kill()
	time.Sleep(3 * time.Second)
	u.startAll()
	time.Sleep(time.Second)
	u.awaitInSync("r", 2)
}

// grow adds a partition, which stays empty.
func (u *usedTopic) grow() {
	u.t.Log("add a partition")
	cl := u.client()
	defer cl.Close()
	if r, err := kadm.NewClient(cl).CreatePartitions(u.t.Context(), 1, "r"); err != nil || r.Error() != nil {
		u.t.Fatal(err, r.Error())
	}
}

// leadBy has a replica lead, by a restart of the other one.
func (u *usedTopic) leadBy(n *node) {
	u.awaitInSync("r", 2)
	if leader := u.leaderOf("r"); leader != n {
		leader.stop()
		u.startAll()
	}
	time.Sleep(3 * time.Second)
}

// check reads the topic from its log start. Retention is ended first, so that this stays.
func (u *usedTopic) check() {
	if u.bytes >= 0 || u.ms >= 0 || !u.remote {
		u.set("retention.bytes=-1", "retention.ms=-1", "local.retention.bytes=-2", "local.retention.ms=-2")
		u.bytes, u.ms, u.localBytes, u.localMs = -1, -1, -1, -1
		time.Sleep(3 * time.Second)
	}
	synctest.Wait()
	leader := u.leaderOf("r")
	start, end := int(leader.offset("r", -2)), int(leader.offset("r", -1))
	if start > u.mayBegin || end != len(u.values) {
		u.t.Fatalf("seed %d: node %d has the offsets from %d up to %d, want at least those from %d up to %d", u.seed, leader.id, start, end, u.mayBegin, len(u.values))
	}
	if start < end {
		topic := mustAsk[*kmsg.MetadataResponse](leader, metadataOf("r")).Topics[0].TopicID
		if err := leader.fetchError(topic, -1, int64(start)); err != nil {
			u.t.Fatalf("seed %d: node %d begins at %d, where a fetch gets %v", u.seed, leader.id, start, err)
		}
		if first := leader.offset("r", 0); first != int64(start) {
			u.t.Fatalf("seed %d: node %d begins at %d, and by time at %d", u.seed, leader.id, start, first)
		}
	}
	u.expect(start, u.values[start:])
}
