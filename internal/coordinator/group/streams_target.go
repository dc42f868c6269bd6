package group

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/coordinator/streams"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// streamsSettings are what a streams group may set for itself, besides its timing.
type streamsSettings struct {
	streams.Options
	assignor         string
	tags             []string // streams.rack.aware.assignment.tags
	initialDelay     time.Duration
	offsetIntervalMs int32
	// recorded are those of the settings whose change calls for a new target, as Apache names them.
	recorded []records.LastAssignmentConfig
}

// streams returns the settings of a streams group. A value outside the broker's bounds counts as
// the nearest bound, and an assignor that is not built in as the sticky one.
func (s *settings) streams(overrides map[string]string) streamsSettings {
	c, own := s.config, s.group(overrides)
	out := streamsSettings{
		assignor: streams.Sticky, tags: own.List("streams.rack.aware.assignment.tags"), initialDelay: own.Duration("streams.initial.rebalance.delay.ms"),
		offsetIntervalMs: int32(max(own.Int("streams.task.offset.interval.ms"), c.Int("group.streams.min.task.offset.interval.ms"))),
	}
	out.Standbys = min(own.Int("streams.num.standby.replicas"), c.Int("group.streams.max.standby.replicas"))
	out.AcceptableLag = own.Long("streams.acceptable.recovery.lag")
	out.recorded = []records.LastAssignmentConfig{{Key: "num.standby.replicas", Value: strconv.Itoa(out.Standbys)}}
	if len(out.tags) > 0 {
		out.recorded = append(out.recorded, records.LastAssignmentConfig{Key: "rack.aware.assignment.tags", Value: strings.Join(out.tags, ",")})
	}
	offered := c.List("group.streams.assignors")
	if offered[max(slices.Index(offered, own.String("streams.assignor.name")), 0)] == streams.HighlyAvailable {
		out.assignor = streams.HighlyAvailable
		out.Warmups = min(own.Int("streams.num.warmup.replicas"), c.Int("group.streams.max.warmup.replicas"))
	}
	return out
}

// A streamsView is what follows for a group from the metadata and the configuration.
type streamsView struct {
	streamsSettings
	streams.Layout
	hash int64     // of the topics that Layout was made for
	of   *settings // that streamsSettings were read from
}

// look returns the view of a group that has a topology, brought up to date.
func (g *streamsGroup) look() *streamsView {
	m := g.m
	if g.view != nil && g.seen == m.imageSeq && g.view.of == m.settings {
		return g.view
	}
	if hash := m.hashTopics(g.topology.Topics); g.view == nil || g.view.hash != hash {
		g.view, g.endpoints = &streamsView{Layout: g.topology.Layout(m.partitionCount), hash: hash}, nil
	}
	g.seen, g.view.of = m.imageSeq, m.settings
	g.view.streamsSettings = m.settings.streams(m.image.Config(metadata.Resource{Type: metadata.GroupConfig, Name: g.id}))
	return g.view
}

// partitionCount returns the number of partitions of a topic; 0 if there is no such topic.
func (m *Machine) partitionCount(topic string) int32 {
	if t := m.image.TopicByName(topic); t != nil {
		return int32(t.PartitionCount())
	}
	return 0
}

// updateEpoch begins a new epoch if the topics or the settings have changed, or if force is set.
// Then the caller has noted the cause.
func (g *streamsGroup) updateEpoch(force bool) {
	view, next := g.look(), g.record
	next.MetadataHash, next.LastAssignmentConfigs, next.ValidatedTopologyEpoch = view.hash, view.recorded, -1
	if view.Problem == nil {
		next.ValidatedTopologyEpoch = g.topology.Record.Epoch
	}
	if force || view.hash != g.metadataHash || next.ValidatedTopologyEpoch != g.record.ValidatedTopologyEpoch ||
		!slices.Equal(view.recorded, g.record.LastAssignmentConfigs) {
		if !force && view.hash != g.metadataHash {
			g.noteTopicsChanged()
		} else if !force {
			g.noteOwnCause("its settings have changed")
		}
		g.nextEpoch(next)
	}
}

// hasWarmedUp reports whether a member need not wait any longer for one of its warm-up tasks, and
// no new target is on its way.
func (g *streamsGroup) hasWarmedUp(id string) bool {
	if g.epoch > g.assignmentEpoch {
		return false
	}
	view, progress := g.look(), g.progress[id]
	for t, role := range g.target[id] {
		if role == streams.Warmup && (view.Warmups == 0 || progress.Silent || progress.CaughtUp(t, view.AcceptableLag)) {
			return true
		}
	}
	return false
}

// isGathering reports whether a group that was empty still waits for more members.
func (g *streamsGroup) isGathering() bool { return g.m.timers.Running(timer{gatherTimer, g.id, ""}) }

// computeTarget assigns the tasks anew if that is due.
func (g *streamsGroup) computeTarget() {
	if !g.targetIsDue() || g.isGathering() {
		return
	}
	view, ids := g.look(), g.sorted()
	members := make([]streams.Member, len(ids))
	for i, id := range ids {
		mem := g.members[id]
		members[i] = streams.Member{Process: mem.ProcessID, Previous: g.target[id], Progress: g.progress[id]}
		for _, key := range view.tags {
			members[i].Tags = append(members[i].Tags, mem.tag(key))
		}
	}
	for i, tasks := range streams.Assign(view.Subtopologies, members, view.Options) {
		if old, ok := g.target[ids[i]]; !ok || !maps.Equal(old, tasks) {
			g.writeTarget(ids[i], tasks)
		}
	}
	g.writeTargetEpoch(g.m.nowMs())
}

// tag returns the value of one of the member's client tags; empty if it has none.
func (mem *streamsMember) tag(key string) string {
	for _, tag := range mem.ClientTags {
		if tag.Key == key {
			return tag.Value
		}
	}
	return ""
}
