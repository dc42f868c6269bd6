package pages

import (
	"context"
	"time"

	"ottla/internal/admin"
	"ottla/internal/base/sleep"
	"ottla/internal/observe/history"
)

// share is the most of the time that [Source.Watch] may take. A cluster with 20,000 partitions that
// groups read is looked at about once a minute.
const share = 0.005

// Watch describes the groups now and then, until ctx ends. So the first page that is opened knows
// which of them are stuck or lagging.
func (s *Source) Watch(ctx context.Context) {
	for {
		s.memory.expire() // the groups of the last look can take hundreds of megabytes
		began := time.Now()
		_, _ = s.details(ctx) // a page that needs them asks again, and shows the error
		if sleep.For(ctx, min(max(history.Hour.Step(), time.Duration(float64(time.Since(began))/share)), 10*time.Minute)) != nil {
			return
		}
	}
}

// A lastHour has the lag of all groups during the last hour, for their trends and their rows.
type lastHour struct {
	timeline Timeline
	groups   map[string][]admin.Series
}

// updateLastHour asks the brokers. If that fails, the groups have no history and no trend.
func (s *Source) updateLastHour(ctx context.Context) {
	h, _ := s.recorded(ctx, history.Query{Kind: history.Group, Span: history.Hour}, "")
	last := &lastHour{timeline: timelineOf(h, history.Hour), groups: map[string][]admin.Series{}}
	for _, series := range h.Series {
		last.groups[series.Name] = append(last.groups[series.Name], series)
	}
	s.lastHour.Store(last)
}

// lastHourOf returns the lag of a group in the topics that the visitor may describe.
func (p *Pages) lastHourOf(group string) GroupHistory {
	last := p.lastHour.Load()
	if last == nil {
		last = new(lastHour)
	}
	h := p.groupHistory(recorded{admin.History{Series: last.groups[group]}}, history.Hour, group)
	h.Timeline = last.timeline
	return h
}

// lastHourOfPartitions returns lag_seconds of each partition that a group reads, in their order.
// They are empty if the brokers cannot tell.
func (s *Source) lastHourOfPartitions(ctx context.Context, g *admin.GroupDetail) []Curve {
	h, _ := s.recorded(ctx, history.Query{Kind: history.Partition, Span: history.Hour}, g.Name)
	bySubject := map[history.Subject][]admin.Series{}
	for i, series := range h.Series {
		bySubject[series.Subject] = h.Series[i : i+1]
	}
	curves := make([]Curve, len(g.Partitions))
	for i, p := range g.Partitions {
		curves[i] = combine(bySubject[history.Subject{Name: g.Name, Topic: p.Topic, Partition: p.Partition}], history.LagSeconds, highest)
	}
	return curves
}
