package state

import (
	"slices"
	"time"
)

// This file is the model's package tiered. Its functions have the names of the driver's, and have
// to change with them.

// A task stands for a goroutine of the driver. It can pause or die before each named action.
type task struct {
	*broker
	m       *model
	kind    string
	basis   metadata // the broker's, when the task began
	stack   []action // the last one is next
	sending *entry   // stamped, and not yet in the remote metadata
	copying *object
}

type action struct {
	name string
	do   func()
}

// updateNames are the actions that write the states of a segment.
var updateNames = [...]string{Copying: "announce", Copied: "copied", Deleting: "deleting", Deleted: "deleted"}

// then puts actions before all that are left.
func (t *task) then(actions ...action) {
	for _, a := range slices.Backward(actions) {
		t.stack = append(t.stack, a)
	}
}

// call is an action before which a task does not pause.
func call(f func()) action { return action{do: f} }

// start runs a task until it reaches the action of a name. If the broker has a paused task of that
// kind, that continues instead.
func (m *model) start(b *broker, kind, until string, body func(*task)) {
	if i := slices.IndexFunc(b.tasks, func(t *task) bool { return t.kind == kind }); i >= 0 {
		b.tasks[i].run(until)
		return
	}
	t := &task{broker: b, m: m, kind: kind, basis: b.metadata}
	t.then(call(func() { body(t) }))
	t.run(until)
}

func (t *task) run(until string) {
	t.tasks = slices.DeleteFunc(t.tasks, func(other *task) bool { return other == t })
	for n := 0; len(t.stack) > 0 && t.m.problem == ""; n++ {
		a := t.stack[len(t.stack)-1]
		if n > 0 && until != "" && a.name == until {
			t.tasks = append(t.tasks, t)
			return
		}
		if n > 10_000 {
			t.m.failf("the %s of broker %d does not end", t.kind, t.id)
		}
		t.stack = t.stack[:len(t.stack)-1]
		a.do()
	}
}

// timeOut ends the paused tasks of a broker. The records that they were writing may still land.
func (m *model) timeOut(b *broker) {
	for _, t := range b.tasks {
		if t.sending != nil {
			m.inFlight = append(m.inFlight, t.sending)
		}
	}
	b.tasks = nil
}

func (t *task) unchanged() bool { return t.basis == t.metadata }
func (t *task) isFenced() bool  { return t.state.Epoch() > t.basis.epoch }
func (t *task) plan() Plan      { return t.state.Next(t.snapshot(), t.m.now) }

func (t *task) snapshot() *Replica {
	l := t.log
	r := &Replica{
		Lineage: l, Settings: t.basis.settings, Leads: t.basis.leader == t.broker, Epoch: t.basis.epoch,
		Decided: t.decided(), First: l.first, LocalStart: l.localStart(), End: l.end(), HighWatermark: l.hw,
		CompactedTo: l.compactedTo, Purged: l.purged,
	}
	if r.Leads {
		r.Segments = l.segments()
	}
	return r
}

func (t *task) load() {
	if !t.loaded {
		t.m.replay(t.broker, len(t.m.remoteMetadata))
		t.loaded = true
	}
}

func (t *task) barrier() action { return action{"barrier", func() { t.m.inform(t.broker) }} }

// write stamps a record, appends it to the remote metadata, and reads it back.
func (t *task) write(name string, e *entry) action {
	return call(func() {
		e.Time, t.sending = t.m.now, e
		t.then(action{name, func() {
			t.sending = nil
			t.m.land(e)
			n := len(t.m.remoteMetadata)
			t.then(action{"readback", func() { t.m.replay(t.broker, n) }})
		}})
	})
}

func (t *task) lead() {
	if t.state.NeedsLead(t.basis.epoch, true) {
		t.then(t.write("lead", &entry{Record: Record{Kind: Lead, Epoch: t.basis.epoch, Serving: true}}))
	}
}

func (t *task) move(b *Bounds) action {
	return t.write("move", &entry{Record{Kind: Move, Epoch: t.basis.epoch, Bounds: *b}, t.isGraceless()})
}

// isGraceless reports whether no grace time is promised: while a legacy broker is registered, and
// when tiered storage is disabled and has no segments.
func (t *task) isGraceless() bool {
	return t.basis.legacy != nil || !t.basis.settings.Enabled && t.state.Len() == 0
}

func (t *task) record(o *object, to SegmentState) action {
	e := &entry{Record: Record{Kind: Update, Epoch: t.basis.epoch, Segment: o.Segment}}
	if e.Segment.State = to; to == Copying {
		e.Kind = Announce
	}
	if t.basis.legacy != nil {
		e.Epoch = NoEpoch
	}
	return t.write(updateNames[to], e)
}

// work is the part of one replica in a pass, without compaction.
func (t *task) work() {
	if t.broker == t.legacy {
		t.workAsLegacy()
		return
	}
	if t.dropped || !t.isTiered() && t.state.Len() == 0 {
		return
	}
	t.load()
	l, plan := t.log, t.plan()
	if l.marked = !plan.Release; plan.Release {
		l.first, l.epochs = l.localStart(), l.from(l.localStart())
		return
	}
	t.followBounds()
	l.copiedTo, l.mayCompact = min(plan.CopiedTo, l.end()), plan.CompactDisk
	if plan.Lead {
		t.then(call(t.lead), call(func() { t.syncStore(t.plan()) }))
		return
	}
	t.syncStore(plan)
}

// syncStore copies what is due, and then deletes.
func (t *task) syncStore(plan Plan) {
	d := plan.Deletion
	d.Segments = slices.DeleteFunc(d.Segments, func(s *Segment) bool {
		return slices.ContainsFunc(t.tasks, func(other *task) bool { return other.copying == t.m.objectOf(s) })
	})
	if !d.IsEmpty() {
		t.then(t.barrier(), t.carryOut(d, t.unchanged), call(t.followBounds))
	}
	if plan.Copy {
		t.copyDue(plan.CopiedTo)
	}
}

func (t *task) followBounds() {
	if floor := t.state.FloorFor(t.snapshot()); floor > t.log.first && t.unchanged() {
		t.m.checkLocalDeletion(t.broker, floor)
		t.log.raiseStart(floor)
	}
}

func (t *task) copyDue(from int64) {
	l := t.log
	s, ok := l.sealed(from)
	if !ok || !t.unchanged() {
		return
	}
	o := t.m.newObject(object{records: between(l.records, s.From, s.To), history: l.history[:s.To], lineage: l.below(s.To)})
	o.BaseOffset, o.Epochs = s.From, o.lineage.from(s.From)
	if t.settings.Compact && l.compactedTo > s.From {
		t.setCompacted(o, l.compactedTo)
	}
	t.copy(o, func() {
		if to := t.state.CopiedTo(t.snapshot()); to > from && t.version == t.basis.version {
			l.copiedTo, l.mayCompact = min(to, l.end()), false
			t.copyDue(to)
		}
	})
}

func (t *task) setCompacted(o *object, to int64) {
	o.CompactedTo, o.CompactedIn, o.CompactedBy = to, t.basis.epoch, t.log.below(to).latest()
}

// copy uploads an object, and calls done if it is Copied then.
func (t *task) copy(o *object, done func()) {
	t.copying, o.unfenced = o, t.basis.legacy != nil
	upload := action{"upload", func() { o.stored, o.late = true, t.m.latest.StateOf(o.ID) > Copied }}
	t.then(t.record(o, Copying), call(func() {
		if !t.isFenced() {
			t.then(upload, t.record(o, Copied))
		}
	}), call(func() {
		if t.copying = nil; t.state.StateOf(o.ID) == Copied {
			done()
		} else {
			t.delete(o)
		}
	}))
}

func (t *task) carryOut(d Deletion, holds func() bool) action {
	deleteAll := call(func() {
		if b, _ := t.state.Bounds(); d.Move != nil && (t.isFenced() || b != *d.Move) {
			return
		}
		for _, s := range slices.Backward(d.Segments) {
			t.then(call(func() {
				if holds() {
					t.delete(t.m.objectOf(s))
				}
			}))
		}
	})
	actions := []action{deleteAll}
	if d.Move != nil {
		actions = []action{t.move(d.Move), deleteAll}
	}
	return call(func() {
		if holds() {
			t.then(actions...)
		}
	})
}

func (t *task) delete(o *object) {
	t.then(call(func() {
		grace := t.settings.Grace
		remove := action{"remove", func() {
			t.m.checkRemoval(o, grace)
			o.stored = false
		}}
		if t.state.MayRemove(o.ID, grace, t.m.now) {
			t.then(remove, t.record(o, Deleted))
		} else if t.state.StateOf(o.ID) == Deleted {
			t.then(remove)
		}
	}))
	if t.state.StateOf(o.ID) < Deleting {
		t.then(t.record(o, Deleting))
	}
}

// compact runs a round of compaction in the store, which merges two segments at a time.
func (t *task) compact() {
	if !t.leads() || !t.settings.Compact {
		return
	}
	t.load()
	path := t.plan().Compact
	from, floor := CleanTo(path, t.log), t.state.BoundsIn(t.log).Floor
	if len(path) == 0 || from >= path[len(path)-1].EndIn(t.log) {
		return
	}
	t.then(t.barrier(), call(func() {
		if t.unchanged() {
			t.copyAll(t.rewrite(path, floor, from))
		}
	}))
}

// rewrite returns the replacements for the segments of a path that is compacted up to clean.
func (t *task) rewrite(path []*Segment, floor, clean int64) (replacements []*object) {
	var all []*record
	end := floor
	for _, s := range path {
		all, end = append(all, between(t.m.objectOf(s).records, end, s.EndIn(t.log))...), s.EndIn(t.log)
	}
	all, _ = compacted(all, between(all, clean, end), clean)
	next := path[0].BaseOffset
	for group := range slices.Chunk(path, 2) {
		base, last := next, t.m.objectOf(group[len(group)-1])
		if next = last.EndIn(t.log); min(group[0].CompactedFor(t.log), last.CompactedFor(t.log)) >= end {
			continue
		}
		o := t.m.newObject(object{records: between(all, base, next), history: last.history[:next], lineage: last.lineage})
		for _, s := range group {
			for _, e := range epochs(s.Epochs).below(s.EndIn(t.log)) {
				if e.Epoch > epochs(o.Epochs).latest() {
					o.Epochs = append(o.Epochs, e)
				}
			}
		}
		o.BaseOffset, o.Epochs[0].Offset = base, base
		t.setCompacted(o, end)
		replacements = append(replacements, o)
	}
	return replacements
}

func (t *task) copyAll(objects []*object) {
	if len(objects) > 0 {
		t.copy(objects[0], func() { t.copyAll(objects[1:]) })
	}
}

// asLeader is the driver's Tier.leader.
func (t *task) asLeader(f func()) {
	t.load()
	t.log.marked = true
	t.then(call(t.lead), call(f))
}

// trim serves DeleteRecords.
func (t *task) trim(offset int64) {
	switch {
	case !t.leads() || offset > t.log.hw:
		t.m.notef("the trim is refused")
	case !t.isTiered() || t.broker == t.legacy:
		t.m.deleteAtOnce(t.log, offset)
	default:
		records := t.log.history[:offset]
		t.asLeader(func() { t.condemn(records) })
	}
}

// condemn moves the log start offset past the first records of a log.
func (t *task) condemn(records []*record) {
	t.m.allowTrim(records, t.basis.epoch)
	switch move, err := t.state.Trim(t.snapshot(), int64(len(records))); {
	case err != nil:
		t.m.notef("trim: %v", err)
	case move != nil:
		t.then(t.move(move), call(func() { t.condemn(records) }))
	default:
		t.followBounds()
	}
}

func (t *task) undelete(within time.Duration) {
	t.m.inform(t.broker)
	if t.basis = t.metadata; !t.leads() || !t.isTiered() || t.broker == t.legacy {
		return
	}
	t.asLeader(func() {
		u, err := t.state.Undelete(t.snapshot(), within, t.m.now)
		if err != nil {
			t.m.notef("undelete: %v", err)
			return
		}
		if t.m.notef("undelete: from %d to %d, oldest %d", u.From, u.To, u.Oldest); u.Move != nil {
			t.then(t.move(u.Move), call(t.followBounds))
		}
	})
}

func (t *task) sweep() {
	if t.m.inform(t.broker); !t.dropped {
		return
	}
	t.m.replay(t.broker, len(t.m.remoteMetadata))
	d, epoch := t.state.Sweep(t.settings.Grace, t.m.now)
	if t.state.Len() > 0 || t.state.Epoch() != NoEpoch { // else the Catalog has no such partition
		t.basis = t.metadata
		t.basis.epoch = epoch
		t.then(t.barrier(), t.carryOut(d, func() bool { return t.settings.Grace == t.basis.settings.Grace }))
	}
}

// workAsLegacy is a pass of Apache Kafka, whose leader raises its own log start offset and deletes
// the segments below it. It has current metadata here: nothing protects against a stale one.
func (t *task) workAsLegacy() {
	m, l := t.m, t.log
	m.inform(t.broker)
	m.replay(t.broker, len(m.remoteMetadata))
	t.basis = t.metadata
	if l.copiedTo = min(l.end(), t.state.CopiedTo(t.snapshot())); !t.leads() || !t.settings.Enabled {
		return
	}
	for _, s := range t.state.Segments() {
		ours := s.State == Copied && s.LastOffset < min(l.hw, s.EndIn(l))
		if ours && m.isExpired(l.history[s.LastOffset]) {
			m.deleteAtOnce(l, s.LastOffset+1)
		}
	}
	if t.settings.copies() {
		t.then(call(func() { t.copyDue(t.state.CopiedTo(t.snapshot())) }))
	}
	below := slices.DeleteFunc(t.state.Segments(), func(s *Segment) bool { return s.LastOffset >= l.first })
	t.then(t.carryOut(Deletion{Segments: below}, t.unchanged))
}
