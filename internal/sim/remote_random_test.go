package sim

import (
	"context"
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
	records []usedRecord // by offset
	// mayBegin is the largest log start offset that deletions and retention have allowed so far.
	mayBegin int
	// The settings in force. A retention of -1 has no limit.
	bytes, ms, localBytes, localMs int
	remote, copies                 bool
	teller                         *kgo.Client
	open                           []int // offsets of the records of the teller's transaction
}

// A usedRecord is what an offset of a usedTopic has.
type usedRecord struct {
	value   string    // empty: a marker
	written time.Time // it is no older
	aborted bool
}

// TestOrdinaryUseOfRemoteStorage does to a topic what operators do, in any order, while it is
// written with transactions and without. Then each replica leads in turn, and has all records that
// nobody allowed it to delete. Readers of committed records get no others.
func TestOrdinaryUseOfRemoteStorage(t *testing.T) {
	seeds(t, func(t *testing.T, seed uint64) {
		w := newRemoteWorld(t, seed, 3, memoryStore())
		for _, n := range w.nodes {
			n.settings["follower.fetch.last.tiered.offset.enable"] = fmt.Sprint(seed%2 == 0)
			n.settings["rlmm.config.remote.log.metadata.topic.num.partitions"] = "1"
		}
		w.startAll()
		defer w.stopAll()
		u := &usedTopic{world: w, teller: w.client(append(batching(), kgo.TransactionalID("teller"), kgo.TransactionTimeout(15*time.Minute))...)}
		defer u.teller.Close()
		u.create()
		steps := []func(){u.shorten, u.move, u.move, u.restart, u.restart, u.retain, u.retain, u.switchRemote, u.switchRemote, u.switchCopying, u.switchCopying,
			u.read, u.makeAgain, u.failWhileDeleting, u.grow}
		for range 8 {
			u.add()
			time.Sleep(time.Duration(w.rng.IntN(3000)) * time.Millisecond)
			steps[w.rng.IntN(len(steps))]()
		}
		u.add()
		u.endTransaction()
		for _, id := range w.partitionOf("r").Replicas {
			u.leadBy(w.nodes[id-1])
			u.check()
		}
	})
}

func (u *usedTopic) create() {
	*u = usedTopic{world: u.world, teller: u.teller, bytes: -1, ms: -1, localBytes: -1, localMs: 1000, remote: true, copies: true}
	u.createReplicated("r", 2, 1, remoteTopic...)
	time.Sleep(time.Second)
}

func (u *usedTopic) makeAgain() {
	if len(u.records) < 40 || u.rng.IntN(2) == 0 {
		return
	}
	u.t.Log("delete the topic and make it again")
	u.endTransaction()
	u.deleteTopic("r")
	u.teller.PurgeTopicsFromClient("r")
	u.create()
}

// batching returns the options of a client that writes in one batch what it is given at once.
func batching() []kgo.Opt {
	return []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100 * time.Millisecond)}
}

// add writes some batches. A transaction reaches over several segments, and may stay open.
func (u *usedTopic) add() {
	cl := u.client(batching()...)
	defer cl.Close()
	for range u.rng.IntN(16) {
		switch u.rng.IntN(5) {
		case 0:
			if len(u.open) == 0 {
				until(u.t, "begin a transaction", u.teller.BeginTransaction)
			}
			u.open = append(u.open, u.write(u.teller)...)
		case 1:
			u.endTransaction()
		default:
			u.write(cl)
		}
	}
	if u.rng.IntN(3) > 0 {
		u.endTransaction()
	}
}

// write writes one to three records, and returns their offsets.
func (u *usedTopic) write(cl *kgo.Client) (offsets []int) {
	var batch []*kgo.Record
	for range 1 + u.rng.IntN(3) {
		batch = append(batch, &kgo.Record{Topic: "r", Value: fmt.Appendf(nil, "%0200d", u.rng.Uint64())})
	}
	if err := cl.ProduceSync(u.t.Context(), batch...).FirstErr(); err != nil {
		u.t.Fatal(err)
	}
	for _, r := range batch {
		u.markersUpTo(int(r.Offset))
		offsets = append(offsets, len(u.records))
		u.records = append(u.records, usedRecord{value: string(r.Value), written: r.Timestamp})
	}
	return offsets
}

// markersUpTo notes that the offsets up to end have markers. A coordinator may send one twice.
func (u *usedTopic) markersUpTo(end int) {
	if end < len(u.records) || end > 0 && len(u.records) == 0 {
		u.t.Fatalf("seed %d: the log goes on at %d, want %d", u.seed, end, len(u.records))
	}
	for len(u.records) < end {
		u.records = append(u.records, usedRecord{written: u.records[len(u.records)-1].written})
	}
}

// endTransaction commits or aborts the open transaction, if any, and waits for its marker.
func (u *usedTopic) endTransaction() {
	if len(u.open) == 0 {
		return
	}
	commit := u.rng.IntN(3) == 0
	u.t.Log("end the transaction of", u.open, "with commit", commit)
	if err := u.teller.EndTransaction(u.t.Context(), kgo.TransactionEndTry(commit)); err != nil {
		u.t.Fatal(err)
	}
	for _, offset := range u.open {
		u.records[offset].aborted = !commit
	}
	u.open = nil
	time.Sleep(100 * time.Millisecond)
	until(u.t, "wait for the marker", func() error {
		end := int(u.leaderOf("r").offset("r", -1))
		if end <= len(u.records) {
			return fmt.Errorf("the log ends at %d", end)
		}
		u.markersUpTo(end)
		return nil
	})
}

// allow notes what the settings let go by now.
func (u *usedTopic) allow() {
	keep := func(bytes, ms int) {
		const largest = 280 // bytes of a record in a batch of its own
		if bytes >= 0 {
			u.mayBegin = max(u.mayBegin, len(u.records)-bytes/largest)
		}
		for ms >= 0 && u.mayBegin < len(u.records) && time.Since(u.records[u.mayBegin].written).Milliseconds() >= int64(ms) {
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
	u.change(settings...)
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
	if u.remote = !u.remote; u.rng.IntN(2) == 0 {
		u.set("remote.log.delete.on.disable=false")
	}
}

func (u *usedTopic) switchCopying() {
	u.set(fmt.Sprint("remote.log.copy.disable=", u.copies))
	u.copies = !u.copies
}

// read checks the topic in between, if no retention moves its start.
func (u *usedTopic) read() {
	if u.bytes < 0 && u.ms < 0 && u.remote {
		u.endTransaction()
		time.Sleep(3 * time.Second)
		u.check()
	}
}

func (u *usedTopic) shorten() {
	before := u.rng.IntN(len(u.records) + 1)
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
	if u.markersUpTo(end); start > u.mayBegin {
		u.t.Fatalf("seed %d: node %d has the offsets from %d up to %d, want at least those from %d on", u.seed, leader.id, start, end, u.mayBegin)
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
	u.expectFrom(start, false)
	u.expectFrom(start, true)
	u.expectFrom(start+u.rng.IntN(end-start+1), true)
}

// expectFrom reads the topic from an offset to its end: all records, or the committed ones.
func (u *usedTopic) expectFrom(next int, committed bool) {
	level := kgo.ReadUncommitted()
	if committed {
		level = kgo.ReadCommitted()
	}
	reader := u.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"r": {0: kgo.NewOffset().At(int64(next))}}),
		kgo.FetchIsolationLevel(level), kgo.KeepControlRecords())
	defer reader.Close()
	ctx, cancel := context.WithTimeout(u.t.Context(), time.Minute)
	defer cancel()
	for next < len(u.records) {
		fetches := reader.PollFetches(ctx)
		if ctx.Err() != nil {
			u.t.Fatalf("seed %d: no more records from offset %d on", u.seed, next)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			for committed && u.records[next].aborted {
				next++
			}
			value := string(r.Value)
			if r.Attrs.IsControl() {
				value = ""
			}
			if r.Offset != int64(next) || value != u.records[next].value {
				u.t.Fatalf("seed %d: committed only: %t; offset %d has %q, want offset %d with %q", u.seed, committed, r.Offset, value, next, u.records[next].value)
			}
			next++
		})
	}
}
