//go:build slow

package system

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/observe/health"
	"ottla/internal/record"
	"ottla/internal/storage"
)

func drawAcceptLoss(d *draw) string {
	replicas, cleanup := d.replicas(), pick(d, " cleanup.policy=compact", " cleanup.policy=compact", " retention.bytes=8000")
	if d.tiered {
		cleanup = " remote.storage.enable=true local.retention.bytes=1" + pick(d, "", "", cleanup)
	}
	lost := pick(d, "", "", " lost=last", " lost=marker")
	return when(!d.hasAny("accept-loss") && d.chance(40), "replicas="+replicas+cleanup+lost+
		when(!strings.Contains(cleanup, " retention.bytes") && d.chance(50), " sealed=true")+
		when(len(replicas) == len("1,2,3") && d.controllers == 3 && lost == "" && d.chance(30), " away=true")+
		pick(d, "", " stopped=true", fmt.Sprint(" ops=", 1+d.IntN(60)), when(d.disks > 1, " move=true")))
}

// A loss is a batch that is corrupt on all running replicas of a partition.
type loss struct {
	*producer
	step      step
	partition *partition
	replicas  []*machine // that run
	offset    int64      // of the batch
	header    record.Header
}

// acceptLoss corrupts the same batch on all "replicas" of a new topic, at rest, and runs `ottla log
// accept-loss` on each. Health has to report the loss until then, and never again. Compaction,
// uploads and retention have to continue, as the step's topic settings ask. The oracle excuses only
// the record of that batch.
//
//	lost     "last" is the log's last batch, "marker" an abort marker; else records follow the batch
//	sealed   the segment rolls before anything has met the batch; else it still takes the appends
//	away     the last replica is stopped, with an intact copy, until the others have cleaned up
//	after    how long the operator waits
//	stopped  the leader is stopped while the command runs
//	ops      the leader's power fails before its n-th change to the partition's files afterwards
//	move     the leader moves its replica to its other log directory afterwards
func acceptLoss(r *run, s step) {
	r.leaveForRest(func() {
		if r.budget.closed || get(r.history, func() bool { return r.history.damaged }) {
			return
		}
		l := &loss{producer: r.newProducer(s), step: s}
		defer l.close()
		defer l.pauseBalancer()()
		l.awaitSettled()
		// With the brokers' log.roll.ms, the batch could be copied before it is corrupted.
		l.partition = newTopic(r, append(args{fmt.Sprint("name=", s.verb, "-", l.number), "segment.ms=86400000"}, s.args...)).partition(0)
		replicas := l.awaitSettled()[l.partition.partitionID].replicas
		for _, id := range replicas {
			l.replicas = append(l.replicas, r.machine(id))
		}
		if l.init(-1, -1) != nil || !l.writeVictim() {
			return
		}
		comeBack := func() {}
		if last := l.replicas[len(replicas)-1]; s.bool("away") {
			l.replicas, comeBack = l.replicas[:len(replicas)-1], last.count(&last.faults.down)
			last.stop()
		}
		l.corrupt()
		l.accept()
		if l.init(-1, -1) != nil { // a start may have truncated the producer's last batch
			return
		}
		l.writeKeys(60)
		l.awaitCleanedUp()
		comeBack()
		for _, id := range l.awaitSettled()[l.partition.partitionID].replicas {
			l.elect(map[partitionID]int32{l.partition.partitionID: id})
			l.auditPartition(l.partition)
		}
		if m, problem := l.reported(); m != nil && r.ctx.Err() == nil {
			r.fail("accepted-loss", "node %d reports an accepted loss again: %s", m.id, problem.Means)
		}
	})
}

// writeKeys writes n batches of one record, with three keys in turn.
func (l *loss) writeKeys(n int) {
	for i := 0; i < n && l.writeKey(fmt.Sprint(i%3)) != nil; i++ {
	}
}

// writeKey writes one record, and returns it. It returns nil if the run has ended.
func (l *loss) writeKey(key string) *entry {
	e := &entry{partition: l.partition, idempotent: true, timestamp: l.producerTime(), key: key}
	if l.send(l.batchOf(e)) != nil {
		return nil
	}
	return e
}

// batchesOn returns the batches that a node has of the partition.
func (l *loss) batchesOn(m *machine) []storedBatch {
	disk := m.snapshot()
	return storedBatches(disk, dirIn(disk, m.logDirs(), l.partition.topicName))
}

// writeVictim writes some segments, and then the batch to be lost. All after the first batch of the
// last segment fits into that, so nothing copies or compacts the victim yet.
func (l *loss) writeVictim() (ok bool) {
	l.writeKeys(15)
	if l.retry(fmt.Sprint("roll a segment of ", l.partition), func() error {
		if l.writeKey("0") == nil || !l.sleep(time.Second) { // until the file has the batch
			return finalError{errors.New("the write has failed")}
		}
		if batches := l.batchesOn(l.replicas[0]); len(batches) == 0 || batches[len(batches)-1].pos > 0 {
			return fmt.Errorf("the last batch on node %d begins no segment", l.replicas[0].id)
		}
		return nil
	}) != nil {
		return false
	}
	t := &transactor{producer: l.newTransactionalProducer(l.step)}
	defer t.close()
	if t.init(-1, -1) != nil {
		return false
	}
	for _, commit := range []bool{false, true} { // a reader that misses the first marker hides the second record
		txn := &openTransaction{transaction: &transaction{id: *t.transactionalID}}
		e := &entry{partition: l.partition, txn: txn.transaction, idempotent: true, timestamp: l.producerTime(), key: fmt.Sprint("commit=", commit)}
		if t.send(t.batchOf(e)) != nil || t.end(txn, commit) != nil || !l.sleep(time.Second) {
			return false
		}
		if _, err := l.auditLog(l.partition); err != nil { // the marker is written
			return false
		}
		l.offset = cmp.Or(l.offset, e.offset+1)
	}
	if l.step.text("lost") == "marker" {
		return true
	}
	victim := l.writeKey("victim")
	if victim == nil {
		return false
	}
	l.offset = victim.offset
	l.history.update(func() {
		l.partition.entries = slices.DeleteFunc(l.partition.entries, func(e *entry) bool { return e == victim })
	})
	return l.step.text("lost") == "last" || l.writeKey("1") != nil
}

// corrupt changes three bytes of the batch on each replica, more than the CRC of a marker corrects.
// It returns when each replica has met the batch.
func (l *loss) corrupt() {
	l.sleep(longAbsence) // until the journal cannot restore the batch
	l.history.noteDamage(false, true)
	for _, m := range l.replicas {
		batches := l.batchesOn(m)
		i := slices.IndexFunc(batches, func(b storedBatch) bool { return b.BaseOffset == l.offset })
		if i < 0 {
			l.fail("stuck", "node %d lacks offset %d of %v", m.id, l.offset, l.partition)
			return
		}
		b := batches[i]
		l.header = b.Header
		l.history.update(func() { l.history.flipped = append(l.history.flipped, fileOf(m.id, b.file)) })
		m.update(func() {
			for _, at := range []int{2, 8, 14} {
				must(m.disk.Flip(b.file, int64(b.pos+record.HeaderSize+at), 1))
			}
			m.disk.DropCaches()
		})
		l.logf("node %d: the batch at offset %d of %s is corrupt", m.id, l.offset, b.file)
	}
	if l.step.bool("sealed") {
		l.writeKeys(20)
		l.sleep(5 * time.Second) // for compaction or the upload
	}
	for _, m := range l.replicas {
		l.scrub(m, l.partition, l.offset)
	}
}

// reportOf returns a problem in which a node's health says that the partition lacks records.
func (l *loss) reportOf(m *machine) (health.Problem, bool) {
	for _, p := range m.problems() {
		if (p.Kind == health.CorruptRecords || p.Kind == health.IncompleteLeader) && strings.Contains(p.Means, l.partition.String()) {
			return p, true
		}
	}
	return health.Problem{}, false
}

// reported returns the first replica that has such a problem; nil if none has.
func (l *loss) reported() (*machine, health.Problem) {
	for _, m := range l.replicas {
		if p, ok := l.reportOf(m); ok {
			return m, p
		}
	}
	return nil, health.Problem{}
}

// accept follows docs/howto/corruption.md, with the faults that the step asks for.
func (l *loss) accept() {
	s, leader := l.step, l.replicas[0]
	_ = l.retry("report the loss", func() error {
		for _, m := range l.replicas {
			if p, ok := l.reportOf(m); !ok || p.Severity != health.Critical && !s.bool("away") {
				return fmt.Errorf("node %d reports %+v", m.id, p)
			}
		}
		return nil
	})
	endFault := l.beginFault()
	l.sleep(healthLag + s.duration("after")) // the markers are saved by then
	restart := func() {}
	if s.bool("stopped") {
		restart = leader.count(&leader.faults.down)
		leader.stop()
	}
	dir := dirIn(leader.snapshot(), leader.logDirs(), l.partition.topicName)
	l.runCommand()
	restart()
	if ops := s.int("ops"); ops > 0 {
		leader.setTripwire(ops, func(op vfs.Op) bool { return isIn(op.Path, dir) }).await(healthLag)
		cutPower(l.run, step{args: args{fmt.Sprint("node=", leader.id), "for=1s"}})
	}
	if s.bool("move") {
		other := slices.DeleteFunc(leader.logDirs(), func(logDir string) bool { return isIn(dir, logDir) })[0]
		moveDir(l.run, step{args: args{fmt.Sprint("node=", leader.id), "topic=" + l.partition.topicName, "dir=" + other}})
	}
	l.sleep(healthLag)
	// A start truncates a corrupt last batch, and a new leader may report before it has seen the
	// acceptance. Both are reports of another kind.
	if m, p := l.reported(); m != nil && p.Kind == health.IncompleteLeader && (s.bool("stopped") || s.int("ops") > 0) {
		l.runCommand()
		l.sleep(healthLag)
	}
	endFault()
	if m, p := l.reported(); m != nil {
		l.fail("accepted-loss", "node %d still reports an accepted loss: %s", m.id, p.Means)
	}
}

// runCommand does what `ottla log accept-loss` does, on each replica.
func (l *loss) runCommand() {
	for _, m := range l.replicas {
		var disk *vfs.Mem
		m.update(func() {
			if m.process == nil { // the disk still has the faults of the process that has ended
				m.disk = m.disk.Kill()
			}
			disk = m.disk
		})
		found, err := storage.ListLosses(disk, dirIn(disk, m.logDirs(), l.partition.topicName))
		for _, losses := range found {
			err = errors.Join(err, losses.Accept(disk))
		}
		l.logf("accept-loss on node %d: %v, error %v", m.id, found, err)
	}
}

// awaitCleanedUp waits until the leader has cleaned up far past the loss, and no replica has a
// corrupt batch in a segment.
func (l *loss) awaitCleanedUp() {
	p, s := l.partition, l.step
	_ = l.retry(fmt.Sprint("clean up ", p, " past an accepted loss"), func() error {
		whole, err := l.readWhole(p)
		local, localErr := l.listOffset(p, earliestLocalOffset)
		if err != nil || localErr != nil {
			return errors.Join(err, localErr)
		}
		l.noteReading(p, whole)
		if s.text("retention.bytes") != "" && whole.logStart <= l.offset {
			return fmt.Errorf("retention keeps offset %d", whole.logStart)
		}
		if s.bool("remote.storage.enable") && local <= l.offset {
			return fmt.Errorf("node %d keeps offset %d on its disk", whole.leader, local)
		}
		// All keys were written again within the next three records.
		isReplaced := func(seen sighting) bool { return len(seen.key) == 1 && seen.at < l.offset+20 }
		if i := slices.IndexFunc(whole.sightings, isReplaced); i >= 0 && s.text("cleanup.policy") == "compact" {
			return fmt.Errorf("node %d has not compacted %v", whole.leader, whole.sightings[i].entry)
		}
		for _, m := range l.replicas {
			if slices.ContainsFunc(l.batchesOn(m), func(b storedBatch) bool { return b.Header == l.header }) {
				return fmt.Errorf("node %d still has the corrupt batch in its segment", m.id)
			}
		}
		return nil
	})
}
