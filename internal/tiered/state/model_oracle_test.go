package state

import (
	"slices"
	"time"
)

// The oracle knows what clients have produced and what administrators have allowed, record by
// record. It asks the machine only what a reader would: where the log starts, and which segments
// can be read.
type oracle struct {
	history   []*record // of the leader, by offset
	lineage   epochs    // of history
	fence     int32     // the highest leader epoch in the remote metadata
	droppedAt int64     // ms
	buffer    []*record // for read

	// The rest says which promises do not hold in this run.
	wasMixed bool // a legacy broker was registered, which records no log start offset
	mayFork  bool // an unclean election was not fenced, so the store may have two histories
	// deletedAtOnceTo is the highest start that a replica has taken without the machine.
	deletedAtOnceTo int64
	// disksCompactedTo is the offset below which records that only disks have may have replaced
	// others.
	disksCompactedTo int64
	// valuesMayDiffer says that a compacted key may lack its last value, or have an old one.
	valuesMayDiffer bool
}

// A fate is what may become of a record.
type fate struct {
	allowed     bool // retention or a trim allows its condemnation
	condemned   bool
	condemnedAt int64 // ms
	// forfeit says that it may go at any time: an election has lost it, or it was deleted where no
	// grace time is promised.
	forfeit   bool
	compacted bool // a compactor has left it out
}

// An objectFate is what became of an object.
type objectFate struct {
	wasReadable, readable bool
	retiredAt             int64 // when it ceased to be readable, ms
	unfenced              bool  // its records in the remote metadata have no epoch
	late                  bool  // it was uploaded after it was given up, so only its writer removes it
}

// exceeds reports whether a retention lets a record go, given its age in ms and the bytes after it.
func exceeds(limit Retention, age, bytesAfter int64) bool {
	return limit.Age >= 0 && age > limit.Age.Milliseconds() || limit.Bytes >= 0 && bytesAfter >= limit.Bytes
}

// isExpired reports whether the controller's settings let a record go now.
func (m *model) isExpired(r *record) bool {
	s, age, after := &m.settings, m.now-r.time, int64(len(m.history))-r.offset-1
	return s.Delete && (exceeds(s.Total, age, after) || !s.Enabled && exceeds(s.Local, age, after))
}

// allowExpired notes what retention allows. That outlasts the settings, since a confirmed move may
// be on its way.
func (m *model) allowExpired() {
	for _, r := range m.history {
		if !m.isExpired(r) {
			return
		}
		r.allowed = true
	}
}

// allowTrim notes a client's request to the leader of an epoch.
func (m *model) allowTrim(records []*record, epoch int32) {
	for _, r := range records {
		r.allowed = r.allowed || epoch >= m.fence
	}
}

// deleteAtOnce raises the start of a log that the machine does not own.
func (m *model) deleteAtOnce(l *diskLog, offset int64) {
	for _, r := range l.history[:offset] {
		r.forfeit = true
	}
	m.deletedAtOnceTo = max(m.deletedAtOnceTo, offset)
	l.raiseStart(offset)
}

// deletedHistory returns a history for a log that begins empty at the floor.
func (m *model) deletedHistory(floor int64) []*record {
	history := between(m.history, 0, floor)
	for _, r := range history { // an unfenced leader may have reused these offsets
		r.forfeit = r.forfeit || m.mayFork
	}
	for offset := int64(len(history)); offset < floor; offset++ {
		history = append(history, &record{offset: offset, epoch: m.epoch - 1, key: 'z', fate: fate{forfeit: true}})
	}
	return history
}

func (m *model) mayBeGone(r *record) bool {
	return r.forfeit || r.condemned && m.now-r.condemnedAt >= modelGrace.Milliseconds()
}

// allowUncleanElection notes what the store cannot save when a broker is elected uncleanly.
func (m *model) allowUncleanElection(b *broker) {
	m.mayFork = m.mayFork || !b.isTiered() || m.wasMixed && m.hasUnfencedCopies()
	// A replica keeps its start. If the remote metadata never had that as its floor, an earlier
	// such election may have reused the offsets below it.
	for _, r := range between(m.history, sharedLength(m.history, b.log.history), b.log.first) {
		if m.mayFork || b.log.first <= m.deletedAtOnceTo {
			r.forfeit, m.mayFork = true, true
		}
	}
}

// hasUnfencedCopies reports whether a copy without an epoch may be under way or in the store.
func (m *model) hasUnfencedCopies() bool {
	return slices.ContainsFunc(m.brokers, func(b *broker) bool { return b.legacy != nil }) ||
		slices.ContainsFunc(m.objects, func(o *object) bool { return o.unfenced })
}

// adopt makes a new leader's history the one that counts.
func (m *model) adopt(history []*record) {
	shared := sharedLength(m.history, history)
	for _, o := range m.objects {
		for _, r := range between(o.records, shared, o.LastOffset+1) {
			if o.readable && !m.mayFork && !m.mayBeGone(r) {
				m.failf("the new leader lacks %s, which is in the store", r)
			}
		}
	}
	for _, r := range m.history[shared:] {
		r.forfeit = true
		m.valuesMayDiffer = m.valuesMayDiffer || m.mayFork || r.offset < m.disksCompactedTo
	}
	m.history, m.lineage = history, nil
	for _, r := range history {
		m.lineage = m.lineage.with(r.epoch, r.offset)
	}
}

// observe notes what a record of the remote metadata has changed for readers.
func (m *model) observe(e *entry) {
	if e.Kind == Update {
		m.observeObject(m.objectOf(&e.Segment), e)
	}
	undeleted := e.Kind == Move && !m.dropped && m.observeStart(e)
	if undeleted || e.Epoch > m.fence { // both void all moves that are on their way
		for _, r := range m.history {
			r.allowed = false
		}
		m.allowExpired()
	}
	m.fence = max(m.fence, e.Epoch)
}

func (m *model) observeStart(e *entry) (undeleted bool) {
	start := m.latest.BoundsIn(m.lineage).Start
	for _, r := range m.history {
		switch hidden := r.offset < start; {
		case hidden && !r.condemned:
			if r.condemned, r.condemnedAt = true, e.Time; !r.allowed && !r.forfeit && !r.compacted {
				m.failf("%s is condemned, which nothing allows", r)
			}
		case !hidden && r.condemned:
			r.condemned, undeleted = false, true
		}
		r.forfeit = r.forfeit || r.condemned && e.graceless
	}
	return undeleted
}

func (m *model) observeObject(o *object, e *entry) {
	readable := m.latest.StateOf(o.ID) == Copied
	if readable == o.readable {
		return
	}
	if o.readable, o.wasReadable, o.retiredAt = readable, true, e.Time; m.dropped {
		return
	}
	if e.Epoch != NoEpoch && e.Epoch < m.fence {
		m.failf("the fenced leader of epoch %d has changed whether %s is readable", e.Epoch, o)
	}
	if readable && !m.mayFork && sharedLength(o.history, m.history) <= o.LastOffset {
		m.failf("%s has other records than the leader", o)
	}
	for _, r := range o.records {
		has := func(other *object) bool { return other.readable && slices.Contains(other.records, r) }
		if !readable && !r.compacted && !m.mayBeGone(r) && !slices.ContainsFunc(m.objects, has) {
			m.failf("%s is given up, and no other object has %s", o, r)
		}
	}
}

// checkRemoval is the rule of deletion for an object. observeObject has checked that a replaced one
// has a replacement.
func (m *model) checkRemoval(o *object, grace time.Duration) {
	over := func(since int64) bool { return m.now-since >= grace.Milliseconds() }
	switch {
	case m.dropped && (over(m.droppedAt) || m.wasMixed):
	case o.readable:
		m.failf("%s is removed while it is readable", o)
	case o.wasReadable && !over(o.retiredAt):
		if i := slices.IndexFunc(o.records, func(r *record) bool { return !m.mayBeGone(r) }); i >= 0 {
			m.failf("%s is removed within the grace time of %s", o, o.records[i])
		}
	}
}

// checkLocalDeletion is the rule of deletion for a replica that gives up the offsets below one.
func (m *model) checkLocalDeletion(b *broker, offset int64) {
	for _, r := range b.log.history[:offset] {
		if !m.mayBeGone(r) && !m.dropped {
			m.failf("broker %d deletes %s, which was not condemned for the grace time", b.id, r)
		}
	}
}

// logStart returns the first offset that clients can read, and that an undeletion can.
func (m *model) logStart() (start, floor int64) {
	l := m.leader.log
	b := m.latest.BoundsIn(l)
	return max(l.first, b.Start), max(l.first, b.Floor)
}

// read returns a replica's records from an offset on, which are valid until the next call. stuck
// is the last offset that it finds nowhere, or -1.
func (m *model) read(l *diskLog, from int64) (records []*record, stuck int64) {
	records, stuck = m.buffer[:0], -1
	for from < l.localStart() {
		s := m.latest.Find(from, l)
		if s == nil || !m.objectOf(s).stored {
			stuck, from = from, from+1
			continue
		}
		to := min(s.EndIn(l), l.localStart())
		records, from = append(records, between(m.objectOf(s).records, from, to)...), to
	}
	m.buffer = append(records, between(l.records, from, l.end())...)
	return m.buffer, stuck
}

// check runs after each step.
func (m *model) check() {
	if m.dropped {
		return
	}
	m.allowExpired()
	// Only the policy compact keeps replicas from exchanging differently compacted segments.
	m.valuesMayDiffer = m.valuesMayDiffer || !m.settings.Compact && m.disksCompactedTo > 0
	start, floor := m.logStart()
	records, stuck := m.read(m.leader.log, floor)
	if floor > start {
		m.failf("the floor %d is above the start %d", floor, start)
	}
	if stuck >= start && !m.history[stuck].forfeit {
		m.failf("a consumer is stuck at offset %d", stuck)
	}
	if m.mayFork { // before its first epoch, a recovered log cannot tell the histories apart
		records = slices.DeleteFunc(records, func(r *record) bool { return r.offset < m.leader.log.epochs[0].Offset && r != m.history[r.offset] })
	}
	m.checkReadable(records, start)
	if !m.valuesMayDiffer {
		m.checkLastValues(records)
	}
}

// checkSuccessor checks the values that a follower would serve if it was elected now.
func (m *model) checkSuccessor(b *broker) {
	if l := b.log; b != m.leader && b.inSync && m.settings.Compact && !m.valuesMayDiffer && slices.Equal(l.history, m.history) {
		records, _ := m.read(l, max(l.first, m.latest.BoundsIn(l).Floor))
		m.checkLastValues(records)
	}
}

// checkReadable compares what the leader reads with its history.
func (m *model) checkReadable(records []*record, start int64) {
	for _, r := range m.history {
		if r.offset < start && !r.condemned && !r.forfeit {
			m.failf("the log starts at %d, and %s was never condemned", start, r)
		}
		if len(records) > 0 && records[0] == r {
			records = records[1:]
		} else if !r.compacted && !m.mayBeGone(r) {
			m.failf("the leader cannot read %s", r)
		}
	}
	if len(records) > 0 {
		m.failf("the leader reads %s, which is of another history", records[0])
	}
}

// checkLastValues checks that compaction has changed the value of no key.
func (m *model) checkLastValues(records []*record) {
	read := lastOf(records)
	for key, want := range lastOf(m.history) {
		switch got := read[key]; {
		case got == want || want == nil || want.forfeit:
		case got != nil && !got.tombstone:
			m.failf("%s is back in place of %s", got, want)
		case !want.tombstone && !m.mayBeGone(want):
			m.failf("%s is the last value of its key, and is lost", want)
		}
	}
}

// checkSettled checks that nothing is left to do, and that nothing unneeded stays. An unfinished
// copy without an epoch may stay until the floor passes it.
func (m *model) checkSettled() {
	start, floor := m.logStart()
	for _, o := range m.objects {
		state := m.latest.StateOf(o.ID)
		if state == Deleted && (!o.stored || o.late) || state == Copying && o.unfenced && !m.dropped && o.LastOffset >= start {
			continue
		}
		if state != Copied || m.dropped || o.LastOffset < start || m.isSuperseded(o) {
			m.failf("%s stays in the store", o)
		}
	}
	if m.dropped {
		return
	}
	l := m.leader.log
	plan := (&task{broker: m.leader, m: m, basis: m.metadata}).plan()
	_, uncopied := l.sealed(plan.CopiedTo)
	_, stuck := m.read(l, start)
	switch s := m.settings; {
	case !m.leader.isTiered():
	case plan.Lead || !plan.Deletion.IsEmpty() || len(plan.Compact) > 0:
		m.failf("the leader still plans %+v", plan)
	case (stuck >= 0) == plan.Gap.IsEmpty() || stuck >= 0 && !m.mayFork:
		m.failf("a consumer is stuck at offset %d for ever, and the gap is %v", stuck, plan.Gap)
	case floor < start || l.first < start:
		m.failf("the records below %d stay condemned", start)
	case s.copies() && uncopied:
		m.failf("offset %d is never copied", plan.CopiedTo)
	case s.Delete && s.Total.Age >= 0 && max(start, stuck+1) < l.end():
		m.failf("offset %d never expires", start)
	case !s.Enabled && m.latest.Len() == 0:
		m.failf("the log is never released")
	}
}

// isSuperseded reports whether a better compacted object has all offsets of one.
func (m *model) isSuperseded(o *object) bool {
	return !m.valuesMayDiffer && sharedLength(o.history, m.history) > o.LastOffset && slices.ContainsFunc(m.objects, func(by *object) bool {
		return by.readable && by.CompactedTo > o.CompactedTo && by.BaseOffset <= o.BaseOffset && by.LastOffset >= o.LastOffset
	})
}
