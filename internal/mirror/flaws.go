package mirror

import (
	"fmt"

	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// A copy can have all offsets of its source, and still be wrong: it has missed tombstones
// (tombstones.go), or its source is a mirror that has fallen behind. The leader finds these flaws,
// and the controller stores them, so that a failover reports them without the source.

// flaws returns those that the leader knows. They include the stored ones.
func (p *partition) flaws() protocol.MirrorFlaws {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.flaws
}

// changeFlaws calls change, which only sets fields, with the partition locked.
func (p *partition) changeFlaws(change func(*protocol.MirrorFlaws)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.mu.flaws)
}

// followFlaws takes in the stored flaws of a partition's state. was is the previous state, or nil.
func (p *partition) followFlaws(was, state *metadata.Partition) {
	stored := state.Mirrored.Flaws
	isNew := was == nil || was.Mirrored.SinceMs != state.Mirrored.SinceMs // a reversal begins another copy
	p.changeFlaws(func(f *protocol.MirrorFlaws) {
		if isNew {
			*f = stored
		}
		// Another broker may have led between two states.
		f.MissedBelow, f.HarmlessBelow = max(f.MissedBelow, stored.MissedBelow), max(f.HarmlessBelow, stored.HarmlessBelow)
	})
}

// observeUpstream notes how well the source follows its own source, and reports whether that
// changes the flaws.
func (p *partition) observeUpstream(u protocol.Upstream) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	changed = p.mu.flaws.StaleSource != u.Stale
	p.mu.flaws.StaleSource, p.mu.upstreamLagMs = u.Stale, u.LagMs
	return changed
}

// flawsFrom returns the flaws of a log that starts at an offset. The records whose tombstones it
// has missed may be gone by then.
func flawsFrom(f protocol.MirrorFlaws, start int64) protocol.MirrorFlaws {
	if start >= f.MissedBelow {
		f.MissedBelow = 0
	}
	return f
}

// describeFlaws adds flaws to a row. They are its problem unless it has a more urgent one. A
// promotion has accepted them.
func describeFlaws(row *protocol.MirrorPartition, m *metadata.Mirror, f protocol.MirrorFlaws) {
	if m.State == protocol.Promoted {
		return
	}
	row.MissedTombstones, row.StaleSource = flawsFrom(f, row.Start).MissedBelow > 0, f.StaleSource != ""
	switch {
	case row.MissedTombstones && (row.Problem == "" || row.Problem == protocol.LagNearsLimit):
		row.Problem, row.Message = protocol.MissedTombstones, missedMessage(m, f.MissedBelow)
	case row.StaleSource && row.Problem == "" && !m.State.IsStopped():
		row.Problem, row.Message = protocol.SourceStale, fmt.Sprintf("The source is itself a mirror, and reports %q for this partition. "+
			"This copy lacks what that one lacks. Run `ottla mirror list` at the source, and repair or promote its mirror.", f.StaleSource)
	}
}

// Upstream returns how well a partition that this broker leads follows its source, for the mirrors
// of this cluster. isCopy is false unless a mirror copies the partition. It waits for nothing.
func (s *Service) Upstream(topicID uuid.UUID, partition int32) (u protocol.Upstream, isCopy bool) {
	img := s.o.View.Image()
	t := img.Topic(topicID)
	if t == nil || t.Partition(partition) == nil {
		return u, false
	}
	state := t.Partition(partition)
	if !state.Mirrored.Follows() || img.Mirror(state.Mirrored.Mirror) == nil {
		return u, false
	}
	d := s.newDescriber(img.Mirror(state.Mirrored.Mirror))
	row := d.row(t, partition, state)
	u = protocol.Upstream{LagMs: row.LagMs, Lag: -1}
	if row.End >= 0 && row.SourceEnd >= 0 {
		u.Lag = max(row.SourceEnd-row.End, 0)
	}
	switch {
	case row.MissedTombstones:
		u.Stale = string(protocol.MissedTombstones)
	case d.mirror.State == protocol.Paused:
		u.Stale = string(protocol.Paused)
	case row.Problem != "" && row.Problem != protocol.OlderAtSource: // this copy may have the older records
		u.Stale = string(row.Problem)
	case row.StaleSource:
		u.Stale = string(protocol.SourceStale)
	case len(d.problems) > 0:
		u.Stale = string(protocol.MirrorBlocked)
	}
	return u, true
}
