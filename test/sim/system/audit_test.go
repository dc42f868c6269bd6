//go:build slow

package system

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// audit examines the cluster after the last step. It waits until the cluster has settled, and then
// has each replica of each partition lead in turn, those of the internal topics included. A fault
// that only one replica has is thus seen by a reader.
//
// A cluster that follows a mirror's source comes after that, whose audit writes to it.
func (r *run) audit() {
	if r.audited {
		return
	}
	r.audited = true
	c := r.newClient()
	defer c.close()
	if m := r.mirror; m != nil {
		m.prepareAudit(c)
		defer m.auditAtRest(c) // the elections have had each replica compare its log with the source
	}
	c.auditReplicas()
}

// auditReplicas has each replica lead in turn, and makes all checks that clients have left.
func (c *client) auditReplicas() {
	r := c.run
	r.logf("audit")
	states := c.awaitSettled()
	for _, p := range r.history.livePartitions() {
		if len(p.entries)%2 == 0 { // the wait would hide a replica that has joined the ISR too early
			c.auditFollowers(p)
		}
	}
	c.awaitRepairs()
	for round := range r.brokers {
		leaders := map[partitionID]int32{}
		for id, s := range states {
			if round < len(s.replicas) {
				leaders[id] = slices.Sorted(slices.Values(s.replicas))[round]
			}
		}
		if len(leaders) == 0 || r.ctx.Err() != nil {
			break
		}
		c.elect(leaders)
		for _, p := range r.history.livePartitions() {
			if _, ok := leaders[p.partitionID]; ok {
				c.auditPartition(p)
			}
		}
		c.auditRegisters(r.history.registers)
		c.auditSchemas()
	}
	for _, check := range r.history.atRest {
		check()
	}
	if len(r.history.atRest) > 0 { // a leader that their faults have replaced has yet to truncate
		c.awaitSettled()
	}
	if r.history.isBeyondBudget() && r.sleep(healthLag) {
		r.noteLossReports()
	}
	r.seeRemainingSegments()
	r.compareMetadataLogs()
}

// healthLag is how long a node may take to notice a problem of its disks.
const healthLag = 11 * time.Second

// leaveCheck has the audit call check once for each replica of a partition, while it leads.
func (r *run) leaveCheck(p *partition, check func(*client)) {
	r.history.update(func() { p.afterElection = append(p.afterElection, check) })
}

// leaveForRest has the audit call check after it has read all replicas.
func (r *run) leaveForRest(check func()) {
	r.history.update(func() { r.history.atRest = append(r.history.atRest, check) })
}

// awaitSettled waits until all nodes run, all voters vote, all replicas are in sync, no partition
// is being reassigned, and all brokers have the same metadata. It returns that.
func (c *client) awaitSettled() (states map[partitionID]partitionState) {
	_ = c.retry("settle", func() (err error) {
		for _, m := range c.machines {
			if m.node() == nil {
				return errors.Join(fmt.Errorf("node %d is down", m.id), m.lastFailure())
			}
			if err := errors.Join(c.restoreVote(m), c.checkInSync(m)); err != nil {
				return err
			}
		}
		moves, err := callAny[*kmsg.ListPartitionReassignmentsResponse](c, &kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: timeoutMillis})
		if err != nil || len(moves.Topics) > 0 {
			return errors.Join(err, errors.New("partitions are being reassigned"))
		}
		if states, err = c.agreedMetadata(); err != nil {
			return err
		}
		return c.checkPlacement(states)
	})
	return states
}

// agreedMetadata returns the partitions if all brokers say the same about them, and none is
// missing.
func (c *client) agreedMetadata() (agreed map[partitionID]partitionState, err error) {
	for _, m := range c.machines[:c.brokers] {
		states, err := c.metadata(m.id)
		if err != nil {
			return nil, err
		}
		if agreed != nil && !reflect.DeepEqual(states, agreed) {
			return nil, fmt.Errorf("node 1 has the metadata %v, and node %d has %v", agreed, m.id, states)
		}
		agreed = states
	}
	for _, p := range c.history.livePartitions() {
		if _, ok := agreed[p.partitionID]; !ok {
			return nil, fmt.Errorf("the metadata lacks %v", p)
		}
	}
	return agreed, nil
}

// auditFollowers waits until all replicas of a quiet partition let consumers read as far as its
// leader does (KIP-392). It comes before the elections, which would tell them the high watermark.
func (c *client) auditFollowers(p *partition) {
	_ = c.retry(fmt.Sprint("read the followers of ", p), func() error {
		defer clear(c.leaders)
		end, err := c.listOffset(p, latestOffset)
		if err != nil {
			return err
		}
		for _, id := range c.history.lastSeen(p).replicas {
			c.leaders[p] = id
			if f, err := c.fetch(p, end, 0); err != nil || f.highWatermark < end {
				return errors.Join(err, fmt.Errorf("node %d has the high watermark %d, and the leader %d", id, f.highWatermark, end))
			}
		}
		return nil
	})
}

// elect makes replicas the preferred ones, and has them lead. It restarts no node, so that each
// replica keeps the state that it has in memory.
func (c *client) elect(leaders map[partitionID]int32) {
	c.logf("elect %v", leaders)
	_ = c.retry("elect each replica", func() error {
		states, err := c.agreedMetadata()
		if err != nil {
			return err
		}
		for id, leader := range leaders {
			s := states[id]
			at := slices.Index(s.replicas, leader)
			if s.leader == leader || at < 0 { // the balancer may have moved the replica
				continue
			}
			_, reassignErr := callAny[kmsg.Response](c, reassignment(id.topicName, id.index, rotated(s.replicas, at)))
			_, electErr := callAny[kmsg.Response](c, election(preferredElection, id.topicName, id.index))
			err = errors.Join(err, fmt.Errorf("node %d does not lead %v: %+v", leader, id, s), reassignErr, electErr)
		}
		return err
	})
	clear(c.leaders)
}

// auditPartition has the current leader of a partition return its whole log, recognise retries,
// take a new record and return its log again. The first reading comes before the retries, which
// could append a lost tail again at the same offsets.
func (c *client) auditPartition(p *partition) {
	if _, err := c.auditLog(p); err != nil {
		return
	}
	for _, check := range p.afterElection {
		check(c)
	}
	probe := &producer{client: c, rng: p.topic.spec.rand()}
	if probe.init(-1, -1) == nil {
		probe.borrowID(p.topic)
		err := probe.send(probe.newBatch(p, nil))
		switch readOnly := c.history.isReadOnly(p); {
		case readOnly && (err == nil || isRefusal(err) && !errors.Is(err, kerr.PolicyViolation)):
			c.fail("mirror-writable", "%v is mirrored, and a write to it gets the error %v", p, err)
		case !readOnly && isRefusal(err) && !c.history.isLossy(p):
			c.fail("refused", "%v refuses the new producer %d: %v", p, probe.id, err)
		}
	}
	if whole, err := c.auditLog(p); err == nil && len(whole.sightings) > 0 && !c.history.isLossy(p) {
		c.auditSeek(p, whole, pick(probe.rng, whole.sightings...))
	}
}

// auditLog reads a partition's whole log for the oracle.
func (c *client) auditLog(p *partition) (whole reading, err error) {
	err = c.retry(fmt.Sprint("read ", p), func() (err error) {
		whole, err = c.readWhole(p)
		return err
	})
	if err == nil {
		c.logf("node %d has %d records of %v in offsets %d to %d", whole.leader, len(whole.sightings), p, whole.from, whole.to)
		c.noteReading(p, whole)
	}
	return whole, err
}

// auditSeek reads from a record in the middle of a log, and looks the record up by its timestamp.
func (c *client) auditSeek(p *partition, whole reading, s sighting) {
	if f, err := c.fetch(p, s.at, time.Second); err == nil {
		c.noteReading(p, f.reading)
	}
	offset, err := c.listOffset(p, s.timestamp.UnixMilli())
	mayBeGone := get(c.history, func() bool { return s.mayBeDeleted(time.Now()) || s.mayBeCompacted(time.Now()) })
	earlier, ok := whole.at(offset)
	if err == nil && !mayBeGone && (offset < whole.logStart || offset > s.at || ok && !earlier.posted && earlier.timestamp.UnixMilli() < s.timestamp.UnixMilli()) {
		c.fail("timestamp", "node %d finds offset %d for the timestamp of %v", whole.leader, offset, s.entry)
	}
}

// readWhole reads a partition from its log start to its high watermark. It returns an error while a
// transaction is open.
func (c *client) readWhole(p *partition) (reading, error) {
	start, err := c.listOffset(p, earliestOffset)
	if err != nil {
		return reading{}, err
	}
	whole := reading{leader: c.leaders[p], began: time.Now(), logStart: start, from: start, to: start}
	for {
		f, err := c.fetch(p, whole.to, time.Second)
		switch {
		case err != nil:
			return reading{}, fmt.Errorf("offset %d: %w", whole.to, err)
		case f.lastStable < f.highWatermark && !c.history.isLossy(p) && !c.history.isReadOnly(p):
			return reading{}, fmt.Errorf("node %d has the last stable offset %d and the high watermark %d", f.leader, f.lastStable, f.highWatermark)
		case f.to == whole.to && f.lastStable < f.highWatermark:
			// What precedes the open transaction may be compacted: at a mirror's source, or before
			// an unclean election took the marker.
			f.to = f.lastStable
		case f.to == whole.to && f.to < f.lastStable:
			return reading{}, fmt.Errorf("node %d returns nothing at offset %d, below the last stable offset %d", f.leader, f.to, f.lastStable)
		}
		whole.to, whole.ended, whole.sightings = f.to, f.ended, append(whole.sightings, f.sightings...)
		if whole.to >= f.lastStable {
			// A new leader's high watermark may lag what its predecessor acknowledged. ListOffsets
			// fails for as long as it may (KIP-207).
			end, err := c.listOffset(p, latestOffset)
			whole.whole = f.lastStable == f.highWatermark
			if err != nil || end <= f.highWatermark {
				return whole, err
			}
		}
	}
}

// metadataLag is how long a broker may serve metadata from before an acknowledged change.
const metadataLag = 5 * time.Second

// auditRegisters checks that the cluster has kept the settings, offsets and credentials that it
// acknowledged.
func (c *client) auditRegisters(registers []*register) {
	for _, register := range registers {
		value, began := "", time.Now()
		err := c.retry("read "+register.name, func() (err error) {
			if value, err = register.read(c); errors.Is(err, errTopicDeleted) {
				return finalError{err}
			}
			if err == nil && !slices.Contains(register.possible(), value) && time.Since(began) < metadataLag {
				return errors.New("the broker may not have heard of the last change yet")
			}
			return err
		})
		if err == nil && !slices.Contains(register.possible(), value) && !c.history.isBeyondBudget() {
			c.fail("register", "%s is %q, want one of %q", register.name, value, register.possible())
		}
	}
}
