package mirror

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/duty"
	"ottla/internal/base/humanize"
	"ottla/internal/base/topicpartition"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// Describe returns the mirrors as this broker sees them. It waits for nothing. The caller owns the
// result, except for the slices of each spec.
func (s *Service) Describe(req *protocol.DescribeMirrorsRequest) (all []protocol.MirrorStatus) {
	img := s.o.View.Image()
	for m := range img.Mirrors() {
		if req.Mirror == "" || req.Mirror == m.Name {
			all = append(all, s.describe(img, m, req.AllPartitions))
		}
	}
	return all
}

// DescribeTopics returns the mirrors that have a visible topic, as
// [protocol.DescribeMirrorsRequest.TopicsOnly] asks for them.
func DescribeTopics(img *metadata.Image, visible func(topic string) bool) (all []protocol.MirrorStatus) {
	for m := range img.Mirrors() {
		status := protocol.MirrorStatus{Spec: protocol.MirrorSpec{Name: m.Name}, State: m.State}
		for t := range img.MirroredTopics(m.Name) {
			if visible(t.Name) {
				status.Partitions = append(status.Partitions, protocol.MirrorPartition{Topic: t.Name})
			}
		}
		if len(status.Partitions) > 0 {
			all = append(all, status)
		}
	}
	return all
}

func (s *Service) describe(img *metadata.Image, m *metadata.Mirror, allPartitions bool) protocol.MirrorStatus {
	d := s.newDescriber(m)
	status := protocol.MirrorStatus{Spec: m.MirrorSpec, State: m.State, SinceMs: m.SinceMs, Bytes: d.bytes, Problems: d.problems}
	status.Spec.SourceConfig = nil
	for t := range img.MirroredTopics(m.Name) {
		for id, state := range t.Partitions() {
			if state.Mirrored != nil && (allPartitions || state.Leader == s.o.View.NodeID) {
				status.Partitions = append(status.Partitions, d.row(t, id, state))
			}
		}
	}
	return status
}

// A describer has what this broker knows of a mirror at one time.
type describer struct {
	o        *Options
	mirror   *metadata.Mirror
	now      time.Time
	bytes    int64
	problems []string
	led      map[topicpartition.ByID]*partition
	cleanups map[string]cleanup
	seen     *survey
}

func (s *Service) newDescriber(m *metadata.Mirror) *describer {
	d := &describer{o: &s.o, mirror: m, now: time.Now()}
	if l := s.link(m.Name); l != nil {
		d.bytes, d.led = l.bytes.Load(), l.partitions()
		if c, _ := l.current(); c != nil {
			d.problems = c.failures.problems()
			d.cleanups, d.seen = *c.watcher.cleanups.Load(), c.watcher.survey()
		}
	}
	return d
}

// row describes a mirrored partition.
func (d *describer) row(t *metadata.Topic, id int32, state *metadata.Partition) protocol.MirrorPartition {
	leads := state.Leader == d.o.View.NodeID
	row, flaws := storedRow(t.Name, id, state), state.Mirrored.Flaws
	r, err := d.o.Replicas.Get(t.ID, id)
	if leads && err == nil && state.Mirrored.IsReadOnly() {
		row.Start, row.End = r.CommittedRange()
		row.Durable = row.End
	}
	p := d.led[topicpartition.ByID{TopicID: t.ID, Partition: id}]
	if p != nil && leads {
		p.describe(&row, d.mirror, d.cleanups[t.Name].lagLimit, d.now)
	}
	if _, source, surveyErr := d.seen.find(t.Name, id, state.Mirrored); surveyErr == nil && row.Problem == "" && row.End >= 0 && row.Phase == protocol.PhaseMirroring {
		describeMissedMarker(&row, r.LastStableOffset(), source)
	}
	if p != nil && leads && row.Problem == "" && row.Phase == protocol.PhaseMirroring {
		p.describeOlder(&row)
		p.describeUnsent(&row)
	}
	if p != nil && leads && row.Phase == protocol.PhaseMirroring {
		flaws = p.flaws()
		p.addUpstreamLag(&row)
	}
	describeFlaws(&row, d.mirror, flaws)
	return row
}

// addUpstreamLag adds the lag of a source that is a mirror itself to a row's.
func (p *partition) addUpstreamLag(row *protocol.MirrorPartition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if row.LagMs < 0 || p.mu.upstreamLagMs < 0 {
		row.LagMs = -1
		return
	}
	row.LagMs += p.mu.upstreamLagMs
}

// describeMissedMarker adds a problem to a row if the log has all that the source had, and yet a
// transaction is open in it that had ended there. own is its last stable offset. The log may
// then lack tombstones too.
func describeMissedMarker(row *protocol.MirrorPartition, own int64, source *sourcePartition) {
	// The source's last stable offset says nothing of a transaction that began before its log. Here
	// such a transaction shows as one that begins at the log start.
	beganInLog := source.start <= own && (own > row.Start || own == 0)
	if row.End >= source.end && beganInLog && own < source.lastStable {
		row.Problem, row.Message = protocol.SourceDeleted, fmt.Sprintf("The source's compaction has removed the marker of the transaction at offset %d "+
			"before it was copied, so consumers with read_committed wait there. Delete the topic here to copy it again, or fail over to abort the transaction.", own)
	}
}

// storedRow returns what the metadata knows of a mirrored partition.
func storedRow(topic string, id int32, state *metadata.Partition) protocol.MirrorPartition {
	m := state.Mirrored
	row := protocol.MirrorPartition{
		Topic: topic, Partition: id, Leader: state.Leader, Phase: m.Phase, SourceTopicID: m.SourceTopicID,
		Start: -1, End: -1, LastEpoch: -1, Aborted: -1, Durable: -1, SourceEnd: -1, LagMs: -1, LimitMs: -1,
	}
	if m.In(protocol.PhaseStopped) {
		row.End, row.LastEpoch, row.Aborted, row.SourceEnd = m.End, m.LastEpoch, m.Reset-m.End, m.SourceEnd
	}
	return row
}

// describe adds what the leader knows to a partition's row. limit is that of its lag, or 0.
func (p *partition) describe(row *protocol.MirrorPartition, m *metadata.Mirror, limit time.Duration, now time.Time) {
	c := p.copier.Load()
	p.mu.Lock()
	lag, failure, problem, message := p.mu.lag, p.mu.failure, p.mu.problem, p.mu.message
	if p.mu.failsIn != row.Phase || m.State == protocol.Paused && row.Phase == protocol.PhaseMirroring {
		failure.Err = nil
	}
	p.mu.Unlock()
	if c != nil && c.lane.failure.Load() != nil {
		failure = *c.lane.failure.Load()
	}
	if lag.sourceEnd >= 0 {
		row.SourceEnd = lag.sourceEnd
	}
	if row.Phase == protocol.PhaseMirroring {
		p.addLag(row, m, &lag, limit, now)
	}
	switch {
	case problem != "" && row.Phase == protocol.PhaseMirroring:
		row.Problem, row.Message = problem, message
	case failure.isProblem(), errors.Is(failure.Err, kerr.TopicAuthorizationFailed): // which no election ends
		row.Problem, row.Message = protocol.MirrorBlocked, sentence("the partition is blocked", failure.Err)
	case row.LimitMs > 0 && row.LagMs >= max(row.LimitMs/2, duty.ShortTimeout.Milliseconds()):
		row.Problem, row.Message = protocol.LagNearsLimit, fmt.Sprintf("The lag is %s, and the source may delete records or tombstones after %s. "+
			"Raise the mirror's throttle, resume it, or raise retention.ms and delete.retention.ms at the source.",
			humanize.Duration(time.Duration(row.LagMs)*time.Millisecond), humanize.Duration(limit))
	case m.State == protocol.Promoted && row.Phase == protocol.PhaseStopped && row.SourceEnd > row.End:
		row.Problem, row.Message = protocol.LateWrites, fmt.Sprintf("The source got %s from offset %d on after the promotion, which this cluster lacks. "+
			"Stop the producer that still writes there, and send those records again.", humanize.Plural(row.SourceEnd-row.End, "record"), row.End)
	}
}

// addLag adds the lag in time, if that is known.
func (p *partition) addLag(row *protocol.MirrorPartition, m *metadata.Mirror, lag *lagMeter, limit time.Duration, now time.Time) {
	if limit > 0 {
		row.LimitMs = limit.Milliseconds()
	}
	asOf := lag.asOf
	if c := p.copier.Load(); c != nil && c.isCopying() && lag.mark == 0 {
		// A response leaves out a partition without news. A fetch waits for news for a while.
		if responded := c.lane.responded.Load(); responded != nil && now.Sub(*responded) < 4*fetchWait {
			asOf = now
		} else if responded != nil {
			asOf = *responded
		}
	}
	if asOf.IsZero() && m.State == protocol.Paused {
		asOf = time.UnixMilli(m.SinceMs)
	}
	if !asOf.IsZero() { // the records from before the mirror count from its beginning
		row.LagMs = max(0, now.UnixMilli()-max(asOf.UnixMilli(), p.state.Load().Mirrored.SinceMs))
	}
}
