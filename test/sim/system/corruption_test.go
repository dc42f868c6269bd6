package system

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
	"ottla/internal/observe/health"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// A read sends batches from the disk to the socket unverified. So a running node may serve a batch
// that has become corrupt, until a follower, a repair or the scrub has met it.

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
	disk := m.snapshot()
	dir := dirIn(disk, m.logDirs(), topic)
	batches := slices.DeleteFunc(storedBatches(disk, dir), func(b storedBatch) bool { return !wanted(b.Header) })
	if dir == "" || len(batches) == 0 {
		return 0, false
	}
	b := pick(rng, batches...)
	at := b.pos + record.HeaderSize + rng.IntN(b.Size()-record.HeaderSize)
	r.history.update(func() {
		r.history.flipped, r.history.flippedLive = append(r.history.flipped, fileOf(m.id, b.file)), append(r.history.flippedLive, m.id)
	})
	m.update(func() { ok = m.disk.Flip(b.file, int64(at), 1<<rng.IntN(8)) == nil }) // the node may have deleted it
	if ok {
		r.logf("node %d: the batch at offset %d is corrupt, at byte %d of %s", m.id, b.BaseOffset, at, b.file)
	}
	return b.BaseOffset, ok
}

// mayServeCorrupt reports whether err is a client's finding that a node has sent a corrupt batch,
// and that node may not know of it yet.
func (h *history) mayServeCorrupt(node int32, err error) bool {
	return errors.As(err, new(*record.CorruptError)) && get(h, func() bool { return slices.Contains(h.flippedLive, node) })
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
	if upload {
		node = "leader:" + topic
	}
	return fmt.Sprintf("node=%s topic=%s for=%v", node, topic, d.between(0, 10*time.Second)) + when(upload, " upload=true") + when(d.beyond, " beyond=true")
}

// corruptLive flips a bit in a batch of partition 0 of a topic, under a running node. If nothing
// has met the batch after the time "for", the scrub does. With upload=true the object store is
// slow, and the batch is in the segment that the node is likely to be uploading.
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
	offset, ok := r.flipBatch(m, p.topicName, s.rand(), wanted)
	if ok {
		r.history.noteDamageTo(p.topicName, !within || r.history.hasUncleanElection(), true)
		r.sleep(s.duration("for"))
	}
	if endFault(); !ok {
		release()
		return
	}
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
