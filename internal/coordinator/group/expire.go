package group

import (
	"maps"
	"slices"
)

// expire deletes offsets that have been of no use for offsets.retention.minutes, and groups that
// are left with nothing. Source: KIP-211; OffsetMetadataManager.cleanupExpiredOffsets.
//
// Whether a group has unread records depends on logs that the machine cannot see. So a check has
// two passes. The timer begins the first, with nil for logs. It keeps each group that may have
// unread records, and asks for their logs. The response begins the second.
func (m *Machine) expire(logs LogRanges) {
	var ids []string
	for id, whole := range m.all() {
		if _, packed := m.packed[id]; !packed || m.mayExpire(whole) {
			ids = append(ids, id)
		}
	}
	pass := expiryPass{logs: logs, unknown: MeasureLogs{}}
	m.sweep(0, len(ids), func(i int) {
		m.expireGroup(ids[i], func(due []offsetKey) bool { return m.keepUnread(&pass, due) })
	}, func() {
		isFirst := logs == nil
		if isFirst && len(pass.unknown) > 0 {
			m.out.Tasks = append(m.out.Tasks, pass.unknown)
		} else {
			m.setKept(pass.kept)
		}
		if isFirst {
			m.endExpiry()
		}
	})
}

// endExpiry forgets what else is old, and sets the timer of the next expiry.
func (m *Machine) endExpiry() {
	m.forgetFences()
	m.deletedShares.expire(m.isOld)
	maps.DeleteFunc(m.offsets.read, func(k groupTopic, atMs int64) bool { return m.active[k.group] == nil || m.isOld(atMs) })
	m.chargeAll()
	m.timers.Set(timer{kind: expiryTimer}, m.now.Add(m.settings.OffsetsRetentionCheckInterval))
}

// mayExpire reports whether expireGroup could delete anything of a group without members.
func (m *Machine) mayExpire(g wholeGroup) bool {
	since, _ := g.retentionStart()
	for _, t := range g.offsets.topics {
		for _, s := range t.partitions {
			if m.expired(s.unpack(), since) {
				return true
			}
		}
	}
	return len(g.offsets.topics) == 0
}

// expireGroup deletes a group's expired offsets unless keep wants them, and then the group if
// nothing is left of it. keep is not called without offsets.
func (m *Machine) expireGroup(id string, keep func(due []offsetKey) bool) {
	g := m.group(id)
	if g == nil { // other timers fire between the parts of a sweep, and may have removed it
		return
	}
	keys := m.offsets.keys(id)
	due := slices.DeleteFunc(slices.Clone(keys), func(k offsetKey) bool { return !m.isDue(g, k) })
	if len(due) > 0 && keep(due) {
		return
	}
	for _, k := range due {
		m.deleteOffset(k)
	}
	if len(due) == len(keys) && g.isUnused() {
		g.delete()
	}
}

// isDue reports whether an offset's time is over. The only member that reads a topic may be
// restarting while others go on. So the time counts from when a member last read the topic, which
// isDue notes. (Apache counts from the commit.)
func (m *Machine) isDue(g group, k offsetKey) bool {
	topic := groupTopic{k.group, k.topic}
	if g.isSubscribed(k.topic) {
		m.offsets.read[topic] = m.nowMs()
		return false
	}
	since, mayExpire := g.retentionStart()
	o, committed := m.offsets.get(k)
	return mayExpire && committed && !m.offsets.isPending(k) && m.expired(o, max(since, m.offsets.read[topic]))
}

// expired reports whether an offset is too old. Its time counts from sinceMs at the earliest.
func (m *Machine) expired(o offset, sinceMs int64) bool {
	if o.expireMs >= 0 {
		return m.nowMs() >= o.expireMs
	}
	return m.isOld(max(sinceMs, o.commitMs))
}

func (m *Machine) isOld(atMs int64) bool {
	return m.nowMs()-atMs >= m.settings.OffsetsRetention.Milliseconds()
}
