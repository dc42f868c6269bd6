package controller

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/replica/state"
)

// checks is what a model remembers to see whether something is wrong.
type checks struct {
	problem string // what went wrong first; "" while all is well
	// promised has the record at each offset that must stay there for good, see promises.
	promised  []int
	leaders   map[int32]int32         // by leader epoch
	marks     [modelBrokers + 1]int64 // the last high watermark of each broker that leads; -1 of others
	uncleanly bool                    // an administrator allowed a replica to lead that lacks records
	crashed   uint                    // bits of the brokers that crashed and were not in sync since
	lossy     uint                    // those of them that lost records
	emptied   bool                    // a disk was replaced
}

func newChecks() checks { return checks{leaders: map[int32]int32{}} }

// promises returns the offset below which a broker says that the records are safe. Where acks=all
// waits for the disks, that is what it confirms: consumers may see more, which a loss of power may
// take. Else it is the high watermark.
func (b *broker) promises() int64 {
	switch {
	case b.m.disks != state.AcksAllWaits:
		return b.p.HighWatermark()
	case b.p.Role() == state.Leader:
		return b.p.DurableOffset()
	}
	return 0
}

// check returns what is wrong, or "". These things always hold:
//
//   - A record that was promised stays at its offset, on all brokers and for good. So none is lost,
//     altered, repeated or out of order, and consumers never see one that vanishes later.
//   - The leader has all promised records, and so has each broker that may lead next.
//   - A leader epoch has one leader.
//   - A leader's high watermark never goes back. Nor does the end of the log that consumers are
//     told.
func (m *model) check() string {
	now := m.partition()
	for _, b := range m.brokers[1:] {
		if b.p != nil && slices.Contains(now.ISR, b.id) || !slices.Contains(now.Replicas, b.id) {
			m.crashed &^= 1 << b.id
			m.lossy &^= 1 << b.id
		}
		problem := m.checkEligible(b, now)
		if b.p == nil {
			m.marks[b.id] = -1
		} else if problem == "" {
			problem = m.checkBroker(b, now)
		}
		if problem != "" {
			return fmt.Sprintf("broker %d %s", b.id, problem)
		}
	}
	return ""
}

// checkEligible checks a broker that is in the ISR or the ELR. The controller cannot know that one
// has lost records before that one has registered.
func (m *model) checkEligible(b *broker, now *metadata.Partition) string {
	registered := m.img.Broker(b.id)
	switch {
	case !b.up || b.disk.failed || registered == nil || registered.Incarnation != b.incarnation || m.uncleanly,
		!slices.Contains(now.ISR, b.id) && !slices.Contains(now.ELR, b.id),
		b.disk.end() >= int64(len(m.promised)):
		return ""
	}
	return fmt.Sprintf("may lead and lacks the records from offset %d on, which were promised", b.disk.end())
}

func (m *model) checkBroker(b *broker, now *metadata.Partition) string {
	hw, epoch := b.p.HighWatermark(), b.p.Registration().LeaderEpoch
	if hw > b.disk.end() {
		return fmt.Sprintf("takes %d records for committed and has %d", hw, b.disk.end())
	}
	if problem := m.checkRecords(b, b.promises()); problem != "" {
		return problem
	}
	if b.p.Role() != state.Leader {
		m.marks[b.id] = -1
		return ""
	}
	was := m.marks[b.id]
	m.marks[b.id] = hw
	switch {
	case m.leaders[epoch] != b.id:
		return fmt.Sprintf("leads in epoch %d, which is that of %d", epoch, m.leaders[epoch])
	case hw < was:
		return fmt.Sprintf("leads and takes its high watermark back from %d to %d", was, hw)
	case m.uncleanly || epoch != now.LeaderEpoch:
		return ""
	case b.disk.end() < int64(len(m.promised)):
		return fmt.Sprintf("leads and lacks the records from offset %d on, which were promised", b.disk.end())
	case b.knowsEnd() && hw < int64(len(m.promised)):
		return fmt.Sprintf("tells consumers that the log ends at %d, after they were told %d", hw, len(m.promised))
	}
	return m.checkRecords(b, int64(len(m.promised)))
}

// checkRecords compares the records of a broker, up to an offset, with those that were promised.
func (m *model) checkRecords(b *broker, upTo int64) string {
	for offset := b.disk.start; offset < upTo && !m.uncleanly; offset++ {
		record := b.disk.log[offset-b.disk.start].number
		switch known := int64(len(m.promised)); {
		case offset > known:
			return fmt.Sprintf("promises records from offset %d on, and only %d were promised before", offset, known)
		case offset == known:
			m.promised = append(m.promised, record)
		case m.promised[offset] != record:
			return fmt.Sprintf("has record %d at offset %d, where record %d was promised", record, offset, m.promised[offset])
		}
	}
	return ""
}

// noteLeader takes in the partition's new state.
func (m *model) noteLeader(now *metadata.Partition) {
	if now == nil || now.Leader < 0 {
		return
	}
	if was, ok := m.leaders[now.LeaderEpoch]; ok && was != now.Leader && m.problem == "" {
		m.problem = fmt.Sprintf("the controller gives epoch %d to %d, and before to %d", now.LeaderEpoch, now.Leader, was)
	}
	m.leaders[now.LeaderEpoch] = now.Leader
}

// bears reports whether the partition must survive that a broker crashes now, and notes the crash
// then. With loses set the broker loses records that it said it has.
//
// Committed records survive the loss of min.insync.replicas-1 replicas. A replica that crashed
// counts as lost until it is in sync again, for the controller cannot know what it lost. After a
// move to fewer replicas there may be less to lose: one of those that stay must have the records.
func (m *model) bears(b *broker, loses bool) bool {
	if m.disks != state.NobodyWaits && !loses {
		return true
	}
	bit := uint(1) << b.id
	few := bits.OnesCount(m.crashed|bit) < m.minISR && m.survives(m.target(), b.id) && m.img.FeatureLevel(protocol.FeatureELR) > 0
	if !few && (loses || m.lossy&^bit != 0) {
		return false
	}
	m.crashed |= bit
	if loses {
		m.lossy |= bit
	}
	return true
}

// target returns the replicas that stay when a move has ended.
func (m *model) target() []int32 { return without(m.partition().Replicas, m.partition().Removing...) }

func (m *model) hasCrashed(broker int32) bool { return m.crashed&(1<<broker) != 0 }

// survives reports whether one of the replicas certainly has all committed records, even if a
// broker loses some.
func (m *model) survives(replicas []int32, loses int32) bool {
	now := m.partition()
	return slices.ContainsFunc(replicas, func(id int32) bool {
		return id != loses && !m.hasCrashed(id) && (slices.Contains(now.ISR, id) || slices.Contains(now.ELR, id))
	})
}

// settle mends everything, and lets the brokers work until all replicas are the same.
func (m *model) settle() {
	m.transit = nil
	clear(m.cut[:])
	for _, b := range m.brokers[1:] {
		if b.disk.failed {
			b.process = process{}
			b.mendDisk()
		}
	}
	said := false
	for range 100 {
		if len(m.target()) < modelBrokers {
			m.move(123)
		}
		for _, b := range m.brokers[1:] {
			b.start()
			b.heartbeat()
			b.follow(0)
			b.reportLogEnd()
			b.shrink()
			b.sendProposal()
			b.fetch()
			b.flush()
			if m.problem = cmp.Or(m.problem, m.check()); m.problem != "" {
				return
			}
		}
		if m.unsettled() == "" {
			if said || m.partition().Leader < 0 {
				return
			}
			m.brokers[m.partition().Leader].produce(true)
			said = true
		}
		m.wait(500)
	}
	m.problem = "everything is mended, but " + m.unsettled()
}

// unsettled returns how the replicas are not yet as they should be, or "".
func (m *model) unsettled() string {
	now := m.partition()
	if now.Leader < 0 && !m.emptied {
		return "the partition has no leader"
	}
	if now.Leader < 0 {
		// The last replica that was in sync has an empty disk, and the controller cannot know what
		// the others lack. An administrator decides.
		return ""
	}
	if len(now.ISR) < modelBrokers {
		return fmt.Sprintf("only %v are in sync", now.ISR)
	}
	for _, b := range m.brokers[1:] {
		if b.p == nil {
			return fmt.Sprintf("broker %d does not start", b.id)
		}
		if hw := b.p.HighWatermark(); hw != b.disk.end() || hw != m.brokers[now.Leader].disk.end() {
			return fmt.Sprintf("broker %d has a high watermark of %d, and its log ends at %d", b.id, hw, b.disk.end())
		}
	}
	if leader := m.brokers[now.Leader]; leader.p.DurableOffset() != leader.disk.end() {
		return fmt.Sprintf("only %d of %d records are durable", leader.p.DurableOffset(), leader.disk.end())
	}
	return ""
}
