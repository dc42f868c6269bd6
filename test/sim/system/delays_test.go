//go:build slow

package system

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
)

// These operations measure how long one fault holds up writes. They wait until the cluster is at
// rest, so that it is the only one.

// drawOnce returns arguments for an operation that a plan has at most once, and that few have.
func (d *draw) drawOnce(verb, arguments string) string {
	return when(d.chance(50) && !slices.ContainsFunc(d.steps, func(s step) bool { return s.verb == verb }), arguments)
}

// allowance returns the time that some round trips between nodes take, with an fsync each.
func (c *cluster) allowance(roundTrips int) time.Duration {
	return time.Duration(roundTrips) * (c.rtt + 2*c.fsync)
}

// timeWrite returns how long it takes until a partition acknowledges a record with acks=all.
func (r *run) timeWrite(s step, to *partition) time.Duration {
	p := r.newProducer(s)
	defer p.close()
	return p.timeWrite(to)
}

func (p *producer) timeWrite(to *partition) time.Duration {
	began := time.Now()
	for time.Since(began) < patience {
		sent := time.Now()
		_, err := p.sendOnce(p.newBatch(to, nil), nil, -1)
		if err == nil || !p.sleep(10*time.Millisecond) {
			break
		}
		if errors.Is(err, errStray) { // that delay is not the cluster's
			began = began.Add(time.Since(sent))
		}
	}
	return time.Since(began)
}

func drawFailover(d *draw) string {
	return d.drawOnce("failover", when(d.brokers > 1, fmt.Sprintf("%s node=%s:%s", drawTopic(d), pick(d, "leader", "leader", "follower"), d.topicName())))
}

// failover kills a node that has partition 0 of a topic. If enough replicas are left, the partition
// has to take writes again long before the node's session ends.
func failover(r *run, s step) {
	r.leaveForRest(func() {
		c, p := r.newClient(), r.topic(s.text("topic")).partition(0)
		defer c.close()
		state, m := c.awaitSettled()[p.partitionID], r.target(s)
		if len(state.isr) <= r.minISR || m.isVoter() && r.controllers < 3 || r.history.isBeyondBudget() {
			return
		}
		limit := 200*time.Millisecond + r.allowance(10)
		if m == r.activeController() { // the voters elect another one, which gives the brokers 300 ms
			limit += 700*time.Millisecond + r.allowance(10)
		}
		r.sleep(2*time.Second + r.allowance(10)) // until all controllers watch a node that has just started
		restart := m.count(&m.faults.down)
		m.kill()
		took := r.timeWrite(s, p)
		if r.logf("node %d is killed, and %v takes a write after %v of at most %v", m.id, p, took, limit); took > limit {
			r.fail("failover", "%v takes no write for %v after node %d is killed; want at most %v", p, took, m.id, limit)
		}
		restart()
		c.awaitSettled()
	})
}

func drawStall(d *draw) string {
	return d.drawOnce("stall", when(d.disks > 1, fmt.Sprint("node=", 1+d.IntN(d.brokers))))
}

// stall blocks all changes to the second log directory of a broker, while clients write to its
// partitions. The broker's partitions in the first directory have to take writes as fast as ever,
// and the broker has to follow the metadata.
func stall(r *run, s step) {
	r.leaveForRest(func() {
		c, m := r.newClient(), r.target(s)
		defer c.close()
		if r.disks < 2 || r.history.isBeyondBudget() {
			return
		}
		c.awaitSettled()
		t := newTopic(r, strings.Fields(fmt.Sprintf("name=stalled-%d partitions=%d replicas=%s", c.number, 4*r.brokers, r.allBrokers())))
		var stalled, sound []*partition
		for _, p := range t.allPartitions() {
			r.timeWrite(s, p)
		}
		disk := m.snapshot()
		for _, p := range t.allPartitions() {
			if _, err := disk.Stat(path.Join(m.logDirs()[1], p.String())); err == nil {
				stalled = append(stalled, p)
			} else {
				sound = append(sound, p)
			}
		}
		r.logf("node %d has %d partitions of %s on the disk that stalls, and %d on the other", m.id, len(stalled), t.name, len(sound))
		var writers sync.WaitGroup
		defer writers.Wait()
		defer m.count(&m.faults.stalledDisk)()
		for _, p := range stalled {
			writers.Go(func() { r.timeWrite(s, p) })
		}
		limit := 200*time.Millisecond + r.allowance(6)
		r.sleep(limit)
		for _, p := range sound {
			if took := r.timeWrite(s, p); took > limit {
				r.fail("stall", "the second disk of node %d stalls, and %v on its first takes a write after %v; want at most %v", m.id, p, took, limit)
			}
		}
		c.configure(t, map[string]string{"retention.ms": "3600000"})
		r.sleep(limit)
		c.bootstrap = m.id
		if value, err := c.describeConfig(t.name, "retention.ms"); value != "3600000" {
			r.fail("stall", "the second disk of node %d stalls, and it misses a change of the metadata: retention.ms is %q, error %v", m.id, value, err)
		}
	})
}

// allBrokers returns the argument "replicas" of a topic that all brokers have.
func (c *cluster) allBrokers() string {
	var ids []string
	for id := 1; id <= c.brokers; id++ {
		ids = append(ids, fmt.Sprint(id))
	}
	return strings.Join(ids, ",")
}
