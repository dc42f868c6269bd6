//go:build slow

package system

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
	"ottla/internal/observe/health"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// A node verifies what comes from its disk before it serves it, and its consumers wait for the
// repair. So corruption under a running node gives them no altered record, no gap and no error.

// A storedBatch is a batch in a segment's file.
type storedBatch struct {
	record.Header
	file string
	pos  int
}

// storedBatches returns the batches that a disk has of a partition's directory.
func storedBatches(disk *vfs.Mem, dir string) (all []storedBatch) {
	for _, f := range filesIn(disk, dir) {
		if !strings.HasSuffix(f.path, segment.LogSuffix) {
			continue
		}
		data, err := vfs.ReadFile(disk, f.path)
		must(err)
		for _, pos := range batchPositions(data) {
			if h, _ := record.ParseHeader(data[pos:]); pos+h.Size() <= len(data) && h.Size() > record.HeaderSize { // the header parses
				all = append(all, storedBatch{h, f.path, pos})
			}
		}
	}
	return all
}

// flipBatch flips a bit among the records of one batch of partition 0 of a topic, whether the node
// runs or not. It takes one of the batches for which wanted is true, and returns its base offset.
func (r *run) flipBatch(m *machine, topic string, rng *rand.Rand, wanted func(record.Header) bool) (offset int64, ok bool) {
	return r.flipByte(m, topic, rng, wanted, amongRecords)
}

func amongRecords(h record.Header, rng *rand.Rand) int {
	return record.HeaderSize + rng.IntN(h.Size()-record.HeaderSize)
}

func inBaseOffset(_ record.Header, rng *rand.Rand) int {
	const lowest = 7 // the byte in which a flip is the most plausible
	return lowest - pick(rng, 0, 0, rng.IntN(4))
}

// flipByte is flipBatch for the byte of the batch that choose returns. It drops the page cache,
// which would still have the intact byte.
func (r *run) flipByte(m *machine, topic string, rng *rand.Rand, wanted func(record.Header) bool, choose func(record.Header, *rand.Rand) int) (offset int64, ok bool) {
	if !r.awaitNoRead(m) {
		return 0, false
	}
	disk := m.snapshot()
	dir := dirIn(disk, m.logDirs(), topic)
	batches := slices.DeleteFunc(storedBatches(disk, dir), func(b storedBatch) bool { return !wanted(b.Header) })
	if dir == "" || len(batches) == 0 {
		return 0, false
	}
	b := pick(rng, batches...)
	at := b.pos + choose(b.Header, rng)
	r.history.update(func() { r.history.flipped = append(r.history.flipped, fileOf(m.id, b.file)) })
	m.update(func() {
		if ok = m.disk.Flip(b.file, int64(at), 1<<rng.IntN(8)) == nil; ok { // the node may have deleted it
			m.disk.DropCaches()
		}
	})
	if ok {
		r.logf("node %d: the batch at offset %d is corrupt, at byte %d of %s", m.id, b.BaseOffset, at, b.file)
	}
	return b.BaseOffset, ok
}

// awaitNoRead waits for a moment at which a node reads no file, and reports whether one came. A
// read that has found its bytes in the page cache takes no time on a real machine. Here it may, and
// would then return what the disk has by its end.
func (r *run) awaitNoRead(m *machine) bool {
	const pause = 10*time.Millisecond + 7*time.Nanosecond // no other timer ends at that instant
	for range 500 {
		if r.sleep(pause) && m.reads.Load() == 0 {
			return true
		}
	}
	return false
}

// repairTimeout is how long consumers wait for a repair before they get an error.
const repairTimeout = 30 * time.Second

// noteLiveCorruption is noteDamageTo for corruptLive.
func (h *history) noteLiveCorruption(topic string, beyondBudget bool) {
	h.update(func() {
		if !h.damaged && !beyondBudget {
			h.repairsAwaitedUntil = time.Now().Add(repairTimeout)
		}
		h.damaged = true
	})
	if beyondBudget {
		h.noteDamageTo(topic, true, true)
	}
}

// mustAwaitRepair reports whether no consumer may get CORRUPT_MESSAGE now, whatever else fails.
func (h *history) mustAwaitRepair() bool {
	return get(h, func() bool { return time.Now().Before(h.repairsAwaitedUntil) })
}

// consumePast reads a partition from its start until it has passed an offset. The audit judges what
// it gets.
func (c *client) consumePast(p *partition, offset int64) {
	_ = c.retry(fmt.Sprint("read ", p, " past offset ", offset), func() error {
		next, err := c.listOffset(p, earliestOffset)
		for err == nil && next <= offset {
			var f fetched
			if f, err = c.fetch(p, next, time.Second); err != nil || f.to == next { // the batch may not be committed
				break
			}
			c.noteReading(p, f.reading)
			next = f.to
		}
		if c.history.isDeleted(p) || c.history.isBeyondBudget() {
			return nil
		}
		return err
	})
}

// scrub has a node verify the batch at an offset. It stands in for the scrub, whose next pass may
// be two days away.
func (c *client) scrub(m *machine, p *partition, offset int64) {
	_ = c.retry(fmt.Sprint("have node ", m.id, " verify ", p), func() error {
		req := fetchRequest(p, offset, 0)
		req.ReplicaID = -2 // the reads of a repair are verified
		_, err := call[*kmsg.FetchResponse](c, m.id, req)
		replicas := c.history.lastSeen(p).replicas
		isAnswer := err == nil || errors.Is(err, kerr.CorruptMessage) || errors.Is(err, kerr.OffsetOutOfRange)
		if _, _ = c.metadata(m.id); isAnswer || c.history.isDeleted(p) || !slices.Contains(replicas, m.id) {
			return nil
		}
		return err
	})
}

// awaitRepairs waits until no node's health reports a range whose repair is pending. All nodes run,
// so each range has an intact copy or is known to have none.
func (c *client) awaitRepairs() {
	if h := c.history; h.isBeyondBudget() || !get(h, func() bool { return h.damaged }) {
		return
	}
	_ = c.retry("repair all ranges", func() error {
		for _, m := range c.machines {
			for _, p := range m.problems() {
				if p.Kind == health.CorruptRecords && p.Severity == health.Warning {
					return fmt.Errorf("%s: %s", p.What, p.Means)
				}
			}
		}
		return nil
	})
}

func drawCorruptLive(d *draw) string {
	topic, node, upload := d.topicName(), d.node(), d.topic.bool("remote.storage.enable") && d.chance(50)
	consume := !upload && d.chance(60)
	if upload || consume {
		node = "leader:" + topic
	}
	return fmt.Sprintf("node=%s topic=%s for=%v", node, topic, d.between(0, 10*time.Second)) + when(d.chance(35), " field=offset") +
		when(upload, " upload=true") + when(consume, " consume=true") + when(d.beyond, " beyond=true")
}

// corruptLive flips a bit in a batch of partition 0 of a topic, under a running node, and evicts
// its page. The bit is among the records, or with field=offset in the base offset. With
// consume=true a consumer then reads the batch. If nothing has met it after the time "for", the
// scrub does. With upload=true the object store is slow, and the batch is in the segment that the
// node is likely to be uploading.
func corruptLive(r *run, s step) {
	m, p := r.target(s), r.topic(s.text("topic")).partition(0)
	release, within := r.budget.take(m, harm{replicas: true, latent: true})
	if !within && !s.bool("beyond") || !m.isBroker() {
		release()
		r.logf("skipped, as the damage budget is spent: %v", s)
		return
	}
	endFault := r.beginFault()
	wanted := func(record.Header) bool { return true }
	if s.bool("upload") {
		wanted = r.delayUpload(m, p)
	}
	choose := amongRecords
	if s.text("field") == "offset" {
		choose = inBaseOffset
	}
	offset, ok := r.flipByte(m, p.topicName, s.rand(), wanted, choose)
	if !ok {
		endFault()
		release()
		return
	}
	r.history.noteLiveCorruption(p.topicName, !within || r.history.hasUncleanElection())
	var consuming sync.WaitGroup
	defer consuming.Wait()
	if s.bool("consume") {
		consuming.Go(func() {
			consumer := r.newClient()
			defer consumer.close()
			consumer.consumePast(p, offset)
		})
	}
	r.sleep(s.duration("for"))
	endFault()
	c := r.newClient()
	defer c.close()
	c.scrub(m, p, offset)
}

// delayUpload has a node's next upload wait for the store, after its segment has been checked. The
// result reports whether a batch is the node's oldest of p, which retention has had to leave.
func (r *run) delayUpload(m *machine, p *partition) func(record.Header) bool {
	defer m.count(&m.faults.store[storeSlow])()
	r.sleep(slowCall - time.Second)
	disk := m.snapshot()
	batches := storedBatches(disk, dirIn(disk, m.logDirs(), p.topicName))
	return func(h record.Header) bool { return len(batches) > 0 && h == batches[0].Header }
}

func drawCorruptReplicas(d *draw) string {
	return when(d.brokers >= 3 && !d.hasAny("corrupt-replicas"), "how="+pick(d, "lagging", "disjoint", "disjoint", "only-copy", "aborted", "coordinator"))
}

// corruptReplicas damages the replicas of a new topic, at rest, such that each record keeps an
// intact copy. No record may be lost, and no command helps. The argument "how" is one of:
//
//	lagging      a batch that a follower has yet to fetch becomes corrupt on the running leader
//	disjoint     one replica loses segments, and the others have different corrupt batches in them
//	only-copy    one replica loses segments, and has the only intact copy of a later batch
//	aborted      see corruptAborted
//	coordinator  see corruptCoordinator
func corruptReplicas(r *run, s step) {
	if damage := transactionDamage[s.text("how")]; damage != nil {
		withReplicatedTopic(r, s, oneSegment, func(w *producer, p *partition) {
			t := &transactor{producer: r.newTransactionalProducer(s)}
			defer t.close()
			if t.init(-1, -1) == nil {
				r.history.noteDamage(false, true)
				damage(w, t, p)
			}
		})
		return
	}
	const records = 40
	withReplicatedTopic(r, s, "segment=1000", func(w *producer, p *partition) {
		rng := s.rand()
		w.sendSingly(p, records)
		state := w.awaitSettled()[p.partitionID]
		r.history.noteDamage(false, true)
		if s.text("how") == "lagging" {
			follower := r.machine(pick(rng, slices.DeleteFunc(slices.Clone(state.replicas), func(id int32) bool { return id == state.leader })...))
			restart := follower.count(&follower.faults.down)
			follower.stop()
			w.sendSingly(p, records)
			r.flipBatch(r.machine(w.leaders[p]), p.topicName, rng, func(h record.Header) bool { return h.BaseOffset > records })
			restart()
			w.awaitRejoin(follower, p)
			return
		}
		r.sleep(longAbsence) // until the journal cannot restore the segments
		damageAtOnce(r, p, rng, s.text("how") == "disjoint")
	})
}

// rejoinTime is how long a follower may take to get past a corrupt batch of its leader's. It is too
// short to wait for the first scrub.
const rejoinTime = 30 * time.Second

// awaitRejoin waits until a follower that has just started is in the ISR of a partition.
func (c *client) awaitRejoin(follower *machine, p *partition) {
	began := time.Now()
	_ = c.retry(fmt.Sprint("have node ", follower.id, " join the ISR of ", p), func() error {
		states, err := c.metadata(follower.id)
		if s := states[p.partitionID]; err == nil && !slices.Contains(s.isr, follower.id) {
			err = fmt.Errorf("the partition is %+v", s)
		}
		return err
	})
	if took := time.Since(began); took > rejoinTime {
		c.fail("stuck", "node %d took %v to join the ISR of %v", follower.id, took, p)
	}
}

// damageAtOnce stops the replicas of a partition, damages each, and starts them again.
func damageAtOnce(r *run, p *partition, rng *rand.Rand, disjoint bool) {
	defer r.beginFault()()
	by := rng.IntN(3)
	machines := slices.Concat(r.machines[by:3], r.machines[:by])
	for _, m := range machines {
		defer m.count(&m.faults.down)()
		m.stop()
	}
	var lost []int64 // the base offsets of the first lost segment, and of the one after the last
	machines[0].update(func() {
		m := machines[0]
		m.killLocked(1, nil)
		m.disk = m.disk.Crash(1, nil)
		dir := partitionDir(m, p.topicName)
		if bases := listedSegments(m.disk, dir); len(bases) >= 4 {
			lost = bases[rng.IntN(2):][:3]
			for _, base := range lost[:2] {
				must(segment.Files{FS: m.disk, Dir: dir, Base: base}.Remove())
			}
			lost, m.disk = []int64{lost[0], lost[2]}, m.disk.Crash(1, nil)
			r.logf("node %d: the offsets %v of %s are gone", m.id, lost, dir)
		}
	})
	if lost == nil {
		r.fail("stuck", "%v has too few sealed segments to lose some", p)
		return
	}
	first, _ := r.flipBatch(machines[1], p.topicName, rng, func(h record.Header) bool {
		return h.BaseOffset >= lost[0] && h.BaseOffset < lost[1] == disjoint
	})
	r.flipBatch(machines[2], p.topicName, rng, func(h record.Header) bool {
		return !disjoint && h.BaseOffset == first || disjoint && h.BaseOffset != first && h.BaseOffset >= lost[0] && h.BaseOffset < lost[1]
	})
}
