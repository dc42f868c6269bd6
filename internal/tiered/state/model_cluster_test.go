package state

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"ottla/internal/base/uuid"
)

// This file has what surrounds tiered storage in the model: the controller, the remote metadata,
// the store, replication, and the brokers' own retention and compaction.

const modelGrace = time.Hour

var unlimited = Retention{Bytes: -1, Age: -1}

// A model is a cluster with one partition.
type model struct {
	metadata // the controller's
	oracle
	now            int64 // ms
	brokers        []*broker
	remoteMetadata []*entry
	inFlight       []*entry   // their writers have given up
	latest         *Partition // has applied all of the remote metadata
	objects        []*object  // all that were ever begun
	problem        string     // the first violation
	notes          []string   // responses to clients, for scripts
}

// metadata is what brokers learn from the controller, each at its own time.
type metadata struct {
	settings Settings
	version  int // of the settings
	leader   *broker
	epoch    int32
	legacy   *broker // acts as Apache Kafka does; while there is one, nothing is fenced
	dropped  bool    // the topic is deleted
}

// A broker has one replica.
type broker struct {
	metadata
	id      int
	log     *diskLog
	inSync  bool
	state   *Partition
	applied int     // records of the remote metadata
	loaded  bool    // it has read the remote metadata since its cluster metadata changed
	tasks   []*task // paused
}

// An entry is a record of the remote metadata.
type entry struct {
	Record
	graceless bool // its writer was entitled to skip the grace time
}

// An object is a segment in the store.
type object struct {
	Segment
	records []*record
	history []*record // up to its end
	lineage epochs    // likewise
	stored  bool
	objectFate
}

func newModel(o options) *model {
	m := &model{latest: New()}
	m.settings = Settings{
		Enabled: !o.untiered, Delete: !o.compact, Compact: o.compact, Grace: modelGrace,
		Total: unlimited, Local: Retention{Bytes: 0, Age: -1}, MaxCompactionLag: math.MaxInt64,
	}
	for i := range o.replicas {
		m.brokers = append(m.brokers, &broker{id: i + 1, log: newLog(), inSync: true, state: New()})
	}
	if o.legacy {
		m.legacy, m.settings.Grace, m.wasMixed = m.brokers[0], 0, true
	}
	m.epoch, m.fence = NoEpoch, NoEpoch
	m.elect(m.brokers[0])
	m.informAll()
	return m
}

func (m *model) failf(format string, args ...any) {
	if m.problem == "" {
		m.problem = fmt.Sprintf(format, args...)
	}
}

func (m *model) notef(format string, args ...any) {
	m.notes = append(m.notes, fmt.Sprintf(format, args...))
}

// newObject gives an object an id. The order of ids is not that of their creation.
func (m *model) newObject(o object) *object {
	n := len(m.objects)
	o.ID = uuid.UUID{byte(n * 157), byte(n >> 8), byte(n)}
	o.LastOffset, o.Size, o.MaxTimestamp = int64(len(o.history))-1, int64(len(o.records)), maxTimestamp(o.records)
	m.objects = append(m.objects, &o)
	return &o
}

func (m *model) objectOf(s *Segment) *object { return m.objects[int(s.ID[1])<<8|int(s.ID[2])] }

// applied is the driver's Catalog.apply.
func applied(p *Partition, e *entry) *Partition {
	if p.Apply(&e.Record); p.IsGone() {
		return New()
	}
	return p
}

// land appends a record to the remote metadata.
func (m *model) land(e *entry) {
	m.remoteMetadata, m.latest = append(m.remoteMetadata, e), applied(m.latest, e)
	m.observe(e)
}

// repeat appends the nth last record again. An announcement does not come after the deletion of its
// segment: the machine has forgotten the id by then.
func (m *model) repeat(n int) {
	if n > len(m.remoteMetadata) {
		return
	}
	if e := m.remoteMetadata[len(m.remoteMetadata)-n]; e.Kind != Announce || m.latest.StateOf(e.Segment.ID) != Deleted {
		m.land(e)
	}
}

// replay has a broker apply the first n records of the remote metadata.
func (m *model) replay(b *broker, n int) {
	for ; b.applied < n; b.applied++ {
		b.state = applied(b.state, m.remoteMetadata[b.applied])
	}
}

// inform brings a broker's metadata up to date.
func (m *model) inform(b *broker) {
	if b.version != m.version {
		b.log.copiedTo, b.log.mayCompact = 0, false
	}
	b.loaded = b.loaded && b.version == m.version && b.epoch == m.epoch
	b.metadata = m.metadata
}

func (m *model) informAll() {
	for _, b := range m.brokers {
		m.inform(b)
	}
}

// configure changes the settings, unless the controller would refuse that. Compaction and disabling
// are not modelled for a legacy broker.
func (m *model) configure(s Settings) {
	if m.settings.Enabled && !s.Enabled && (!s.Delete || m.legacy != nil) || s.Compact && m.legacy != nil {
		m.notef("the settings are refused")
		return
	}
	m.settings = s
	m.version++
}

func (b *broker) leads() bool    { return b.leader == b && !b.dropped }
func (b *broker) isTiered() bool { return b.settings.Enabled || b.log.marked }

// decided is storage.Log.VerifiedStart.
func (b *broker) decided() int64 {
	if b.settings.Enabled {
		return b.log.first
	}
	return min(b.log.verified, b.log.first)
}

// elect makes a broker the leader, uncleanly unless it is in sync. The former leader leaves the
// ISR, and is not told.
func (m *model) elect(b *broker) {
	unclean := !b.inSync
	for _, other := range m.brokers {
		other.inSync = other == b || other.inSync && other != m.leader && !unclean
	}
	m.leader = b
	m.epoch++
	m.inform(b)
	if unclean {
		m.allowUncleanElection(b)
		m.recoverLog(b)
	}
	l := b.log
	l.history, l.epochs = slices.Clip(l.history), l.with(m.epoch, l.end())
	m.adopt(l.history)
	m.commit()
}

// recoverLog is the driver's Tier.Recover: the store wins an unclean election.
func (m *model) recoverLog(b *broker) {
	l := b.log
	empty := l.first == l.end()
	if !b.isTiered() || b == m.legacy || m.legacy != nil && !empty {
		return
	}
	m.land(&entry{Record: Record{Kind: Lead, Epoch: b.epoch, Time: m.now}})
	m.replay(b, len(m.remoteMetadata))
	p := b.state
	floor := p.BoundsIn(l).Floor
	if newest := p.Newest(); newest != nil && (empty || p.IsAheadOf(l, l.first, l.end(), l.latest())) {
		m.continueAfterStore(p, l, newest)
	}
	if floor > l.end() {
		l.startAfter(m.deletedHistory(floor), nil, floor)
	}
}

// continueAfterStore is the driver's Tier.storedLog.
func (m *model) continueAfterStore(p *Partition, l *diskLog, newest *Segment) {
	lineage := earlyEpochs{m.objectOf(newest).lineage}
	start := max(p.BoundsIn(lineage).Floor, cmp.Or(p.After(-1, lineage), newest).BaseOffset)
	path, next := p.Path(min(start, newest.BaseOffset), lineage)
	for next <= newest.LastOffset { // the driver bridges the gap
		start = p.After(next, lineage).BaseOffset
		path, next = p.Path(start, lineage)
	}
	last := m.objectOf(path[len(path)-1])
	if next > l.first && (l.first == l.end() || !path[len(path)-1].IsIn(l, l.end())) {
		l.startAfter(last.history[:next], last.lineage.below(next), max(l.first, min(start, next)))
	}
}

// restart ends a broker's tasks, and takes its state from a snapshot. A leader is elected again.
func (m *model) restart(b *broker) {
	m.timeOut(b)
	if snapshot := b.state.Snapshot(); b.state.byID != nil {
		b.state = New()
		b.state.Restore(&snapshot)
	}
	m.inform(b)
	b.loaded, b.log.copiedTo, b.log.mayCompact = false, 0, false
	if b.leads() {
		m.elect(b)
	}
}

// replace gives a follower an empty disk.
func (m *model) replace(b *broker) {
	if b != m.leader {
		m.restart(b)
		b.log, b.inSync = newLog(), false
	}
}

// upgrade restarts the legacy broker with this release.
func (m *model) upgrade() {
	if b := m.legacy; b != nil {
		m.legacy, m.settings.Grace = nil, modelGrace
		m.version++
		m.restart(b)
	}
}

// appendKeys appends a record for each letter to the leader's log. A capital is a tombstone.
func (m *model) appendKeys(keys string) {
	l := m.leader.log
	for _, key := range []byte(keys) {
		r := &record{offset: l.end(), epoch: m.epoch, time: m.now, key: key | ('a' - 'A'), tombstone: key < 'a'}
		l.history, l.records = append(l.history, r), append(l.records, r)
		m.lineage = m.lineage.with(r.epoch, r.offset)
	}
	m.history = l.history
	m.commit()
}

// replicate commits the leader's log, and tells the ISR.
func (m *model) replicate() {
	for range 2 {
		for _, b := range m.brokers {
			if b.inSync {
				m.fetch(b)
			}
		}
	}
}

// commit advances the leader's high watermark.
func (m *model) commit() {
	l := m.leader.log
	hw := l.end()
	for _, b := range m.brokers {
		if b.inSync {
			hw = min(hw, sharedLength(b.log.history, l.history))
		}
	}
	l.hw = max(l.hw, hw)
}

// fetch has a follower catch up, and join the ISR.
func (m *model) fetch(b *broker) {
	if b == m.leader {
		return
	}
	if b.epoch != m.epoch {
		m.inform(b)
	}
	l, from := b.log, m.leader.log
	shared := sharedLength(l.history, from.history)
	compactedByLost := shared < l.compactedTo
	l.truncate(shared)
	if compactedByLost || l.end() < from.first || l.end() < from.purged && l.localStart() < l.end() {
		l.startAfter(from.history[:from.first], nil, from.first)
	}
	if b.inSync = l.end() >= from.localStart() || m.takeUp(b); !b.inSync {
		return
	}
	if l.end() < max(from.compactedTo, from.purged) {
		l.purged = max(l.purged, from.purged)
	}
	for _, r := range from.history[l.end():] {
		l.epochs = l.with(r.epoch, r.offset)
	}
	l.records, l.history = append(l.records, between(from.records, l.end(), from.end())...), from.history
	m.commit()
	l.hw = from.hw
	l.raiseStart(m.leader.decided())
}

// takeUp starts a follower's log after what the leader has only in the store.
func (m *model) takeUp(b *broker) bool {
	from := m.leader.log
	m.replay(b, len(m.remoteMetadata))
	last := from.history[from.localStart()-1]
	s := b.state.FindWrittenIn(last.offset, last.epoch)
	if s == nil {
		return false
	}
	o := m.objectOf(s)
	b.log.startAfter(o.history, o.lineage, from.first)
	b.log.truncate(sharedLength(o.history, from.history))
	return b.log.end() >= from.localStart()
}

// retain applies the retention of package storage, after its barrier.
func (m *model) retain(b *broker) {
	m.inform(b)
	switch l, s := b.log, b.settings; {
	case s.Enabled:
		l.deleteBelow(l.expiredTo(s.Local, min(l.hw, l.copiedTo), m.now))
		l.marked = l.marked || l.localStart() > l.first
		m.checkSuccessor(b)
	case s.Delete && !b.isTiered():
		m.deleteAtOnce(l, l.expiredTo(s.Total, l.hw, m.now))
	}
}

// compactDisk runs the compactor of package storage, after its barrier.
func (m *model) compactDisk(b *broker) {
	m.inform(b)
	l := b.log
	to := l.compactedTo
	for s, ok := l.sealed(to); ok; s, ok = l.sealed(to) {
		to = s.To
	}
	if !b.settings.Compact || b.isTiered() && !l.mayCompact || to == l.compactedTo {
		return
	}
	settled := to
	if b.isTiered() {
		settled = 0
	}
	kept, purged := compacted(l.records, between(l.records, 0, to), settled)
	l.records, l.compactedTo, l.purged = kept, to, max(l.purged, purged)
	m.disksCompactedTo = max(m.disksCompactedTo, to)
}
