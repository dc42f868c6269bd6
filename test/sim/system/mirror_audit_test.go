//go:build slow

package system

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/admin/mirrors"
	"ottla/internal/protocol"
)

// prepareAudit waits until a mirror that still runs has nothing left to do. c is a client of its
// destination, as in the whole file.
func (m *mirror) prepareAudit(c *client) {
	if m.stopped {
		return
	}
	m.source.audit()
	m.shareDamage()
	c.awaitSettled()
	m.awaitRest(c)
}

// auditAtRest checks a mirror after the audit of its destination's replicas.
func (m *mirror) auditAtRest(c *client) {
	source := m.source.newClient()
	defer source.close()
	defer m.verify(c)
	if m.stopped {
		m.checkStopped(c, source)
		return
	}
	m.awaitRest(c)
	for _, p := range m.partitions() {
		if p.mirrored.caughtUp && !c.history.isBeyondBudget() {
			m.compare(c, source, p)
			_ = c.retry(fmt.Sprint("follow the settings and offsets of ", p), func() error {
				want, err := m.groupOffsets(source, p.mirrored.from)
				return errors.Join(err, m.checkSettings(c, source, p), m.checkGroupOffsets(c, p, want))
			})
		}
	}
}

// awaitRest waits until each partition of the source is copied to its end, or has stopped with the
// problem that applies.
func (m *mirror) awaitRest(c *client) {
	source := m.source.newClient()
	defer source.close()
	_ = c.retry("mirror the source to its end", func() error {
		rows, err := m.look(c)
		for _, from := range m.source.history.livePartitions() {
			expected := get(c.history, func() bool { return c.topics[from.topicName] != nil && m.originOf(from.topicName, from.index) == from })
			if expected && m.partition(from.topicName, from.index) == nil {
				err = errors.Join(err, fmt.Errorf("%v is not mirrored", from))
			}
		}
		for _, p := range m.partitions() {
			if row, ok := rows[p]; !ok || row.End < 0 {
				err = errors.Join(err, fmt.Errorf("%v has no leader", p))
			} else if restErr := m.checkRest(c, source, p, row); restErr != nil {
				err = errors.Join(err, fmt.Errorf("%w: %+v", restErr, row))
			}
		}
		if err != nil && c.mirrorState() == protocol.Paused { // by a request that was in doubt
			c.alterMirror(protocol.ResumeMirror)
		}
		return err
	})
}

// mirrorState returns the state of the mirror by the next broker, or "" after an error.
func (c *client) mirrorState() protocol.MirrorState {
	c.bootstrap = c.bootstrap%int32(c.brokers) + 1
	resp, err := call[*protocol.DescribeMirrorsResponse](c, c.bootstrap, &protocol.DescribeMirrorsRequest{Mirror: mirrorName})
	if err != nil || len(resp.Mirrors) == 0 {
		return ""
	}
	return resp.Mirrors[0].State
}

// checkRest returns nil if a partition has come to rest, and notes where it ends.
func (m *mirror) checkRest(c, source *client, p *partition, row protocol.MirrorPartition) error {
	from := p.mirrored.from
	own, err := c.listOffset(p, latestOffset) // a new leader's high watermark may lag
	if err != nil {
		return err
	}
	start, startErr := source.listOffset(from, earliestOffset)
	end, endErr := source.listOffset(from, latestOffset)
	err = errors.Join(startErr, endErr)
	caughtUp := false
	switch {
	case errors.Is(err, errTopicDeleted):
		hasNoTopicIDs := m.destination.sources == "old"
		if row.Problem != protocol.SourceRecreated && !(hasNoTopicIDs && row.Problem == protocol.SourceTruncated) {
			return errors.New("the source has recreated the topic")
		}
	case err != nil:
		return err
	case row.Problem == protocol.SourceTruncated: // checkProblem has accepted it
	case row.Problem == protocol.SourceDeleted && own < start:
	case own == end && row.SourceEnd == end:
		if err := m.checkStable(c, source, p, row); err != nil {
			return err
		}
		caughtUp = true
	default:
		return fmt.Errorf("the source has offsets %d to %d", start, end)
	}
	c.history.update(func() { p.mirrored.end, p.mirrored.caughtUp = own, caughtUp })
	return nil
}

// checkStable returns an error unless a partition that has caught up reports a problem exactly if a
// transaction that has ended at the source is open in it. A source that was a mirror must have
// ended those whose records it has deleted too, unless it is halted before their markers.
func (m *mirror) checkStable(c, source *client, p *partition, row protocol.MirrorPartition) error {
	own, err := c.fetch(p, row.End, 0)
	other, sourceErr := source.fetch(p.mirrored.from, row.End, 0)
	var want protocol.MirrorProblem
	if row.Problem == protocol.OlderAtSource && other.logStart < own.logStart {
		want = row.Problem // the source has undeleted records, or the retention was raised
	}
	if row.Problem == protocol.MissedTombstones || row.Problem == protocol.SourceStale {
		want = row.Problem // checkProblem has accepted it
	}
	if other.logStart <= own.lastStable && own.lastStable < other.lastStable {
		want = protocol.SourceDeleted
	}
	unended := own.lastStable < other.lastStable && want != protocol.SourceDeleted && p.mirrored.from.mirrored != nil &&
		get(c.history, func() bool {
			isHalted := !p.mirrored.from.mirrored.stopped && !p.mirrored.from.mirrored.caughtUp
			return !isHalted && !p.mirrored.mayMissMarkers() && !p.mirrored.from.unclean && !m.source.history.beyondBudget
		})
	if err != nil || sourceErr != nil || row.Problem != want || unended {
		return errors.Join(err, sourceErr, fmt.Errorf("the last stable offset is %d, and %d at the source", own.lastStable, other.lastStable))
	}
	return nil
}

// compare reads a partition that has caught up, and its source. That also holds the mirror to a
// source whose history the oracle does not know, after an unclean election.
func (m *mirror) compare(c, source *client, p *partition) {
	var own, other reading
	err := c.retry(fmt.Sprint("read both sides of ", p), func() (err error) {
		if own, err = c.readWhole(p); err == nil {
			other, err = source.readWhole(p.mirrored.from)
		}
		return err
	})
	if err != nil {
		return
	}
	v := get(c.history, func() *violation {
		exact := !p.mirrored.missesMarkers()
		if kept, ok := deletedKey(p, own, other); ok && exact {
			return violationf("mirror-missed", "%v is the last of its key, which the source has deleted, and no problem is reported", kept)
		}
		for _, s := range other.sightings {
			switch copied, ok := own.at(s.at); {
			case ok && (copied.origin != s.entry || exact && copied.hidden != s.hidden):
				return violationf("mirror-differs", "offset %d has record %d, hidden %v, and at the source record %d, hidden %v", s.at, copied.id, copied.hidden, s.id, s.hidden)
			case !ok && own.from <= s.at && s.at < own.to && !p.topic.everHadPolicy("compact"):
				if e := p.mirrored.copies[s.entry]; c.history.damaged && e != nil && e.mayBeDeleted(time.Now()) {
					p.mirrored.lacksCorrupt = true
					continue
				}
				return violationf("mirror-differs", "offset %d has no record, and at the source record %d", s.at, s.id)
			}
		}
		return nil
	})
	if v != nil {
		c.fail(v.kind, "node %d as leader of %v: %s", own.leader, p, v.detail)
	}
}

// deletedKey returns the last value of a key in a copy's reading, if that of its source lacks the
// key. Only a tombstone can have removed it there. The history is locked.
func deletedKey(p *partition, own, other reading) (*entry, bool) {
	from := p.mirrored.from
	mayMissTombstone := own.ended.Sub(own.began) >= p.topic.deleteRetention() // while it was read
	if other.logStart > 0 || mayMissTombstone || from.topic.history.damaged || p.topic.history.damaged || p.mirrored.mayDiffer() {
		return nil, false
	}
	last := map[string]sighting{}
	for _, s := range own.sightings {
		if !s.hidden {
			last[s.key] = s
		}
	}
	for _, s := range other.sightings {
		delete(last, s.key)
	}
	for _, s := range last {
		if !s.tombstone && s.key != "" {
			return s.entry, true
		}
	}
	return nil, false
}

// checkSettings returns an error unless a topic has the settings of its source.
func (m *mirror) checkSettings(c, source *client, p *partition) error {
	for _, key := range followedSettings {
		if !m.spec.Settings || m.topicConfig[key] != "" {
			continue
		}
		got, err := c.describeConfig(p.topicName, key)
		want, sourceErr := source.describeConfig(p.topicName, key)
		if err != nil || sourceErr != nil || got != want {
			return errors.Join(err, sourceErr, fmt.Errorf("%s is %q, and %q at the source", key, got, want))
		}
	}
	return nil
}

// groupOffsets returns the offsets that the plan's groups have in a partition of the source, by
// group. It returns none if they do not follow.
func (m *mirror) groupOffsets(source *client, from *partition) (map[string]int64, error) {
	var groups []string
	for _, r := range source.runs {
		for _, o := range get(r.history, func() []*groupOffset { return slices.Clone(r.history.offsets) }) {
			if m.spec.Offsets && o.partition.topicName == from.topicName && o.partition.index == from.index {
				groups = append(groups, o.group)
			}
		}
	}
	offsets := map[string]int64{}
	for _, group := range groups {
		value, err := (&groupOffset{group: group, partition: from}).fetch(source)
		if err != nil {
			return nil, err
		}
		if value != noOffset {
			offsets[group] = number(value)
		}
	}
	return offsets, nil
}

var errWrongOffset = errors.New("an offset differs from the source's")

// checkGroupOffsets returns an error unless groups have some offsets in a mirrored partition. One
// that lies outside the log is moved to its start, as that was at some time, or to its end, unless
// it is negative.
func (m *mirror) checkGroupOffsets(c *client, p *partition, want map[string]int64) error {
	for group, offset := range want {
		value, err := (&groupOffset{group: group, partition: p}).fetch(c)
		if err != nil {
			return err
		}
		start, err := c.listOffset(p, earliestOffset)
		if err != nil {
			return err
		}
		least := min(offset, get(c.history, func() int64 { return p.mirrored.end }))
		// The start may be that of a replaced leader, or lower than a former leader's.
		got := number(value)
		if got < least || offset < 0 && got != offset || got > max(least, start) && !get(c.history, func() bool { return p.mirrored.from.mayStartAt(got) }) {
			return fmt.Errorf("%w: %s has %d in %v, which starts at %d; want %d", errWrongOffset, group, got, p, start, least)
		}
	}
	return nil
}

// checkStopped checks that a promoted mirror reports the writes that its source has got since, and
// that one which has failed over leaves its source alone.
func (m *mirror) checkStopped(c, source *client) {
	if m.deleted || c.history.isBeyondBudget() || source.history.isBeyondBudget() {
		return
	}
	_ = c.retry("watch the old source", func() error {
		if m.failedOver {
			return m.checkDisconnected()
		}
		rows, err := m.look(c)
		for _, p := range m.partitions() {
			end, endErr := source.listOffset(p.mirrored.from, latestOffset)
			if late := rows[p].Problem == protocol.LateWrites; endErr == nil && late != (end > p.mirrored.end) {
				err = errors.Join(err, fmt.Errorf("the source of %v ends at offset %d: %+v", p, end, rows[p]))
			}
		}
		return err
	})
}

func (m *mirror) checkDisconnected() error {
	for _, own := range m.destination.machines {
		open := m.destination.net.OpenConns(own.host)
		for _, other := range m.source.machines {
			if open[other.host] > 0 {
				return fmt.Errorf("node %d is still connected to node %d of the source", own.id, other.id)
			}
		}
	}
	return nil
}

// verify runs `ottla mirror verify`, which must find no difference in a sound copy.
func (m *mirror) verify(c *client) {
	var topics []string
	for _, t := range c.topics {
		partitions := slices.DeleteFunc(m.partitions(), func(p *partition) bool { return p.topic != t })
		doubtful := func(p *partition) bool {
			// The command goes by the policy of today, which may not explain the gaps.
			noLongerCompacted := t.everHadPolicy("compact") &&
				slices.ContainsFunc(t.settings["cleanup.policy"].values[1:], func(a *assignment) bool { return a.value == "delete" })
			return noLongerCompacted || p.unclean || p.mirrored.from.deleted || p.mirrored.mayDiffer() || p.mirrored.missesMarkers() ||
				p.mirrored.lacksCorrupt
		}
		if len(partitions) > 0 && !get(c.history, func() bool { return c.history.beyondBudget || slices.ContainsFunc(partitions, doubtful) }) {
			topics = append(topics, t.name)
		}
	}
	if len(topics) == 0 || m.deleted || m.failedOver {
		return
	}
	_ = c.retry("verify the mirror", func() error {
		return c.mirrorCommand(func(admin *mirrors.Client) error {
			v, err := admin.Verify(c.ctx, mirrorName, topics, nil)
			if c.logf("verify: %+v, error %v", v, err); v.Verdict == mirrors.Differs {
				c.fail("mirror-verify", "the copy is sound, but the command finds %+v", v.Partitions)
			}
			return err
		})
	})
}
