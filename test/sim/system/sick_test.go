//go:build slow

package system

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"ottla/internal/observe/health"
)

// stallDisk blocks all changes to a node's last log directory, and its uncached reads.
func stallDisk(r *run, s step) {
	m := r.target(s)
	defer m.count(&m.faults.stalledDisk)()
	r.sleep(s.duration("for"))
}

// stallInRead stalls the second disk of a broker while only consumers of old records use it. They
// fill the window of its scheduler, so a large batch causes no write that could be seen to hang.
// Another broker has to take over in time.
func stallInRead(r *run, s step) {
	const batchBytes, consumers = 16 << 10, 8
	r.leaveForRest(func() {
		w := r.newProducer(s)
		defer w.close()
		t := newTopic(r, strings.Fields(fmt.Sprintf("name=cold-%d partitions=%d replicas=%s internal.segment.bytes=1000000", w.number, 4*r.brokers, r.allBrokers())))
		states := w.awaitSettled()
		i := slices.IndexFunc(t.allPartitions(), func(p *partition) bool {
			m := r.machine(states[p.partitionID].leader)
			_, err := m.snapshot().Stat(path.Join(m.logDirs()[1], p.String()))
			return err == nil
		})
		if i < 0 {
			r.fail("sick", "no broker leads a partition on its second disk")
			return
		}
		p := t.allPartitions()[i]
		m := r.machine(states[p.partitionID].leader)
		write := func() bool {
			b := w.batchOf(&entry{partition: p, key: "large", timestamp: w.producerTime(), valueBytes: batchBytes})
			_, err := w.sendOnce(b, nil, -1)
			return err == nil
		}
		for range 16 {
			write()
		}
		r.sleep(2 * time.Minute) // until all checkpoints are written
		m.update(func() { m.disk.DropCaches() })
		defer m.count(&m.faults.cachedWrites)()
		var running sync.WaitGroup
		running.Go(func() { stallDisk(r, step{args: strings.Fields(fmt.Sprintf("node=%d for=1m", m.id))}) })
		r.sleep(time.Millisecond)
		for range consumers {
			running.Go(func() {
				c := r.newClient()
				defer c.close()
				_, _ = c.fetch(p, 0, 0) // it waits for the disk
			})
		}
		r.sleep(100 * time.Millisecond)
		began := time.Now()
		check := func(what string, limit time.Duration) {
			took := time.Since(began)
			if r.logf("%s of %v takes %v of at most %v", what, p, took, limit); took > limit {
				r.fail("sick", "a disk of node %d stalls in a read, and %s of %v takes %v; want at most %v", m.id, what, p, took, limit)
			}
		}
		running.Go(func() {
			r.awaitReplacement(r.machine(m.id%int32(r.brokers)+1), m, p)
			check("the election", 2*time.Second)
		})
		for time.Since(began) < patience {
			if write() || !r.sleep(100*time.Millisecond) {
				break
			}
		}
		check("a write", 3*time.Second)
		running.Wait()
		w.awaitSettled()
	})
}

// retransmission is how long TCP takes to send a lost packet again.
const retransmission = 200 * time.Millisecond

// losePackets stands for a link that loses a fifth of its packets. TCP hides the loss, and holds
// all later bytes back until its retransmission.
func losePackets(r *run, s step) {
	m, end := r.target(s), time.Now().Add(s.duration("for"))
	var links sync.WaitGroup
	defer links.Wait()
	for _, other := range r.machines {
		links.Go(func() {
			rng := append(slices.Clone(s.args), other.host).rand()
			for other != m && time.Now().Before(end) && r.sleep(10*time.Millisecond) {
				if rng.IntN(5) == 0 {
					heal := r.net.cut([]link{pick(rng, link{m.host, other.host}, link{other.host, m.host})})
					r.sleep(retransmission)
					heal()
				}
			}
		})
	}
}

// A sickness is a fault that the cluster has to work around in a given time.
type sickness struct {
	name      string
	fault     func(*run, step)
	arguments string
	// leader is how long writes may wait in the partitions that the node leads; 0 for a slow node.
	leader time.Duration
	// silent says that the node tells no client of its replacement, so only the election is timed.
	silent bool
}

var sicknesses = []sickness{
	{name: "frozen", fault: pause, leader: 3 * time.Second, silent: true},
	{name: "cut", fault: cut, arguments: "from=all", leader: 3 * time.Second, silent: true},
	{name: "stalled", fault: stallDisk, leader: 2 * time.Second},
	{name: "full", fault: fillDisk, arguments: "free=0", leader: 2 * time.Second},
	{name: "slow", fault: slowDisk, arguments: "delay=50ms"},
	{name: "lossy", fault: losePackets},
}

func drawSicken(d *draw) string {
	return d.drawOnce("sicken", when(d.cluster.bool("defaults"), fmt.Sprintf("node=%d is=%s", 1+d.IntN(d.brokers), pick(d, sicknesses...).name)))
}

// sicken makes one broker of a cluster at rest what "is" says, while clients write to partitions
// that it leads and follows, and commit offsets. Both have to go on in time, and health has to name
// the broker.
func sicken(r *run, s step) {
	const warmUp, settled, duration = 2 * time.Second, 10 * time.Second, 12 * time.Second
	r.leaveForRest(func() {
		c := r.newClient()
		defer c.close()
		if r.brokers < 3 || r.rtt > localRoundTrip || r.history.isBeyondBudget() {
			return
		}
		c.awaitSettled()
		// The nodes tolerate a multiple of recent delays, and halve those every ten seconds. After
		// one minute, an outage of 30 s would still count for more than a follower may be late.
		r.sleep(2 * time.Minute)
		how := sicknesses[slices.IndexFunc(sicknesses, func(k sickness) bool { return k.name == s.text("is") })]
		t := newTopic(r, strings.Fields(fmt.Sprintf("name=sick-%d partitions=%d replicas=%s internal.segment.bytes=1000000", c.number, 2*r.brokers, r.allBrokers())))
		offset := r.history.newGroupOffset(t.name, t.partition(0))
		_ = c.seek(offset) // the register has the outcome
		states, m := c.awaitSettled(), r.target(s)
		witness, began := r.machine(m.id%int32(r.brokers)+1), time.Now().Add(warmUp)
		var slack, electionSlack time.Duration
		if m == r.activeController() {
			slack, electionSlack = 3*time.Second, 2*time.Second
		}
		// A heartbeat may be late by four times the controller's slowest recent commit, which can
		// have waited for the fsyncs of the new topic's logs.
		electionSlack += 4 * r.allowance(15)
		var running sync.WaitGroup
		// The slowest write to any partition of the healthy cluster, guarded by history.mu. A
		// partition's own would not do, since its next leader may have longer links.
		var healthy time.Duration
		// A follower is slow at four times its peers' latency. Where healthy writes take a good
		// part of a retransmission, lost packets may add less than that.
		mayGoUnnoticed := func() bool {
			return how.name == "lossy" && get(r.history, func() bool { return 3*healthy > retransmission })
		}
		for _, p := range t.allPartitions() {
			leads := states[p.partitionID].leader == m.id
			check := func(what string, took, limit time.Duration) {
				if r.logf("node %d is %s: %s of %v takes %v of at most %v", m.id, how.name, what, p, took, limit); took > limit {
					r.fail("sick", "node %d is %s, and %s of %v takes %v; want at most %v", m.id, how.name, what, p, took, limit)
				}
			}
			running.Go(func() {
				w := r.newProducer(s)
				defer w.close()
				w.slowestWrite(p, began.Add(-warmUp/2))
				slowest := w.slowestWrite(p, began)
				r.history.update(func() { healthy = max(healthy, slowest) })
				switch {
				case how.leader == 0:
					w.slowestWrite(p, began.Add(settled))
					limit := 2*get(r.history, func() time.Duration { return healthy }) + r.allowance(4)
					if took := w.slowestWrite(p, began.Add(duration)); !mayGoUnnoticed() {
						check("a late write", took, limit)
					}
				case !leads:
					check("a write", w.slowestWrite(p, began.Add(duration)), time.Second+slack)
				case how.silent:
					r.awaitReplacement(witness, m, p)
					check("the election", time.Since(began), how.leader+electionSlack)
				default:
					check("a write", w.slowestWrite(p, began.Add(duration)), how.leader+slack)
				}
			})
		}
		// One commit waits for the disk in its handler, and the other waits for that one.
		for range 2 {
			running.Go(func() {
				took, limit := r.slowestCommit(offset, began.Add(duration)), how.leader+slack+commitRetry
				if how.leader > 0 && !how.silent && took > limit {
					r.fail("sick", "node %d is %s, and a commit takes %v; want at most %v", m.id, how.name, took, limit)
				}
			})
		}
		r.sleep(warmUp)
		running.Go(func() {
			how.fault(r, step{args: strings.Fields(fmt.Sprintf("node=%d for=%v %s", m.id, duration+time.Second, how.arguments))})
		})
		r.sleep(duration)
		if !mayGoUnnoticed() {
			r.checkNamedSick(m)
		}
		running.Wait()
		c.awaitSettled()
	})
}

// slowestWrite writes to a partition until a given time, and returns the longest that a write took.
func (p *producer) slowestWrite(to *partition, until time.Time) (slowest time.Duration) {
	const pause = 100 * time.Millisecond
	for p.sleep(pause) && time.Until(until) > pause {
		slowest = max(slowest, p.timeWrite(to))
	}
	return slowest
}

// commitRetry is the time that a client needs to find a new coordinator, which has to load its log.
const commitRetry = 500 * time.Millisecond

// slowestCommit commits offsets until a given time, and returns the longest that a commit took.
func (r *run) slowestCommit(o *groupOffset, until time.Time) (slowest time.Duration) {
	const pause = 100 * time.Millisecond
	c := r.newClient()
	defer c.close()
	for r.sleep(pause) && time.Until(until) > pause {
		began := time.Now()
		_ = c.seek(o) // the register has the outcome
		slowest = max(slowest, time.Since(began))
	}
	return slowest
}

// awaitReplacement returns when witness knows that a partition is no longer led by m.
func (r *run) awaitReplacement(witness, m *machine, p *partition) {
	for end := time.Now().Add(patience); time.Now().Before(end) && r.sleep(10*time.Millisecond); {
		if witness.node().View().Image().Partition(p.topicID, p.index).Leader != m.id {
			return
		}
	}
}

// checkNamedSick fails the run unless the health of another node says that m is sick or fenced.
func (r *run) checkNamedSick(m *machine) {
	names := func(p health.Problem) bool {
		return (p.Kind == health.BrokerSick || p.Kind == health.BrokerFenced) && strings.HasPrefix(p.What, fmt.Sprintf("Broker %d is ", m.id))
	}
	if !slices.ContainsFunc(r.machines, func(other *machine) bool { return other != m && slices.ContainsFunc(other.problems(), names) }) {
		r.fail("sick", "no other node's health says that node %d is sick", m.id)
	}
}
