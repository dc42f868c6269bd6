//go:build slow

package system

import (
	"fmt"
	"strings"
	"sync"
	"time"
)

// Among overlapping faults the test demands progress only once all nodes are back, and with
// min.insync.replicas=1 it cannot know whether a record had a second copy. These operations wait
// until the cluster is at rest, and give a new topic three replicas in sync. So they can demand
// more.

// longAbsence is more than ottla.leader.recovery.timeout.ms and a broker's session together.
const longAbsence = 40 * time.Second

// oneSegment is the setting of a topic whose log does not roll in a test.
const oneSegment = "segment=1000000"

// withReplicatedTopic has the audit call crash with a producer and the partition of a new topic,
// unless the cluster is too small, was damaged or has had no ELR. Then each replica is read.
func withReplicatedTopic(r *run, s step, settings string, crash func(*producer, *partition)) {
	r.leaveForRest(func() {
		if r.brokers < 3 || r.budget.closed || get(r.history, func() bool { return r.history.damaged }) {
			return
		}
		w := r.newProducer(s)
		defer w.close()
		defer w.pauseBalancer()()
		w.awaitSettled()
		p := newTopic(r, strings.Fields(fmt.Sprintf("name=%s-%d replicas=1,2,3 %s", s.verb, w.number, settings))).partition(0)
		w.awaitSettled()
		crash(w, p)
		for _, id := range w.awaitSettled()[p.partitionID].replicas {
			w.elect(map[partitionID]int32{p.partitionID: id})
			w.auditPartition(p)
		}
	})
}

// sendSingly writes n records with acks=all. Each is a batch, so a replica can continue anywhere.
func (p *producer) sendSingly(to *partition, n int) {
	for err := p.init(-1, -1); err == nil && n > 0; n-- {
		err = p.send(p.batchOf(&entry{partition: to, idempotent: true, timestamp: p.producerTime(), key: fmt.Sprint(n)}))
	}
}

// drawAtRest returns the argument "node" for these operations, more often with
// min.insync.replicas=1.
func (d *draw) drawAtRest(verb, more string) string {
	return when(d.brokers >= 3 && !d.hasAny(verb) && (d.minISR == 1 || d.chance(15)), fmt.Sprint("node=", pick(d, 1, 1, 2, 3), more))
}

func drawBlackout(d *draw) string {
	return d.drawAtRest("blackout", pick(d, "", "", " older=5")+pick(d, " after=read", " after=trim", " after=trim"))
}

// blackout cuts the power of all nodes, and one "node" stays away until the others have taken
// writes again. The partition has "older" records of acks=all, and then some of acks=1. The power
// fails right "after" a read or a trim of these.
func blackout(r *run, s step) {
	withReplicatedTopic(r, s, oneSegment, func(w *producer, p *partition) {
		w.sendSingly(p, s.int("older"))
		app, trims := r.newApplication(p), s.text("after") == "trim"
		if !trims { // a reader would start the sync that the trim has to wait for
			_ = r.retry("start the application", app.poll)
		}
		loose := r.newProducer(s)
		defer loose.close()
		var end int64
		for range 3 {
			b := loose.newBatch(p, nil)
			if offset, err := loose.sendOnce(b, nil, 1); err == nil {
				end = offset + int64(len(b.entries))
			}
		}
		r.sleep(50*time.Millisecond + r.allowance(2)) // until the followers have them in memory
		if trims {
			_ = r.retry("trim", func() error { return finalIfRefused(loose.deleteBefore(p, end)) })
		} else {
			_ = r.retry("read", app.poll)
		}
		app.close()
		absent := r.target(s)
		restart := absent.count(&absent.faults.down)
		cutPower(r, step{args: args{"node=all", fmt.Sprint("for=", time.Second+upTo(w.rng, time.Second))}})
		w.sendSingly(p, 20) // no fault counts now, so the run fails unless this succeeds
		restart()
		app.finish()
	})
}

func drawLastDisk(d *draw) string {
	return when(!d.combined, d.drawAtRest("last-disk", " after="+pick(d, "0s", "200ms", "50s")))
}

// loseLastDisk kills all brokers, and one "node" last, "after" the others. Its log loses its tail,
// and it is back long before them. No record may be lost. With min.insync.replicas=1 the partition
// may wait for an administrator, who elects the best log.
func loseLastDisk(r *run, s step) {
	withReplicatedTopic(r, s, oneSegment, func(w *producer, p *partition) {
		w.sendSingly(p, 20)
		r.sleep(longAbsence) // until the journal cannot restore the tail
		last, endFault := r.target(s), r.beginFault()
		var others sync.WaitGroup
		for _, m := range r.machines[:r.brokers] {
			if m != last {
				others.Go(func() {
					kill(r, step{args: args{fmt.Sprint("node=", m.id), fmt.Sprint("for=", s.duration("after")+longAbsence)}})
				})
			}
		}
		r.sleep(s.duration("after"))
		inflict(r, step{}, last, func() bool {
			r.logf("node %d: %s", last.id, shortenLog(last, p.topicName, s.rand()))
			r.history.noteDamage(false, true)
			return true
		})
		others.Wait()
		endFault()
		if r.minISR == 1 && r.sleep(recoveryWaits) && r.activeController().node().View().Image().Partition(p.topicID, 0).Leader < 0 {
			electBest(r, step{args: args{"topic=" + p.topicName}})
		}
	})
}
