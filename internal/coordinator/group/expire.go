package group

import "maps"

// expire deletes offsets that have been of no use for offsets.retention.minutes, and groups that
// are left with nothing. Source: KIP-211; OffsetMetadataManager.cleanupExpiredOffsets.
func (m *Machine) expire() {
	var ids []string
	for id, whole := range m.all() {
		if _, packed := m.packed[id]; !packed || m.mayExpire(whole) {
			ids = append(ids, id)
		}
	}
	m.sweep(0, len(ids), func(i int) {
		// Other timers fire after the first part, and may have removed the group.
		if g := m.group(ids[i]); g != nil && m.expireOffsets(ids[i], g) {
			g.delete()
		}
	}, m.endExpiry)
}

// endExpiry forgets what else is old, and sets the timer of the next expiry.
func (m *Machine) endExpiry() {
	m.forgetFences()
	m.deletedShares.expire(m.isOld)
	maps.DeleteFunc(m.offsets.read, func(k groupTopic, atMs int64) bool { return m.active[k.group] == nil || m.isOld(atMs) })
	m.chargeAll()
	m.timers.Set(timer{kind: expiryTimer}, m.now.Add(m.settings.OffsetsRetentionCheckInterval))
}

// mayExpire reports whether expireOffsets could delete anything of a group without members.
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

// expireOffsets deletes a group's expired offsets, and reports whether the group may go too. The
// only member that reads a topic may be restarting while others go on. So the time of an offset
// counts from when a member last read the topic. (Apache counts from the commit.)
func (m *Machine) expireOffsets(id string, g group) bool {
	nothingLeft := g.isUnused() && len(m.offsets.open[id]) == 0
	since, ok := g.retentionStart()
	for _, k := range m.offsets.keys(id) {
		topic, isRead := groupTopic{id, k.topic}, g.isSubscribed(k.topic)
		if isRead {
			m.offsets.read[topic] = m.nowMs()
		}
		o, committed := m.offsets.get(k)
		if !ok || !committed || isRead || m.offsets.isPending(k) || !m.expired(o, max(since, m.offsets.read[topic])) {
			nothingLeft = false
			continue
		}
		m.deleteOffset(k)
	}
	return nothingLeft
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
