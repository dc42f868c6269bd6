package pages

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"ottla/internal/admin"
	"ottla/internal/auth"
	"ottla/internal/observe/history"
)

// largestCharts is how many topics, and how many groups, have a chart on the overview.
const largestCharts = 6

// A Timeline gives the times of the values of a history.
type Timeline struct {
	Start       time.Time `json:"start" doc:"of the first value"`
	StepSeconds int       `json:"step_seconds"`
	Missing     []int32   `json:"missing_brokers" doc:"brokers whose figures are not included: they do not respond, or record none"`
}

func timelineOf(h recorded, span history.Span) Timeline {
	return Timeline{Start: h.Start, StepSeconds: int(span.Step().Seconds()), Missing: append([]int32{}, h.Missing...)}
}

// A Curve has a value for each step, the oldest first, and -1 where that is unknown. A rate is the
// mean of its step, and any other figure the highest.
type Curve = []float32

// History has the charts of the cluster.
type History struct {
	Timeline
	Received        Curve          `json:"received" doc:"bytes a second that all brokers received, from clients and from each other; -1 where unknown"`
	Sent            Curve          `json:"sent" doc:"bytes a second that all brokers sent, to clients and to each other; -1 where unknown"`
	ProduceP99      Curve          `json:"produce_p99_ms" doc:"milliseconds that one Produce request in a hundred exceeded, on the slowest broker; -1 where unknown, or where there was none"`
	Offline         Curve          `json:"offline" doc:"partitions without a leader"`
	UnderReplicated Curve          `json:"under_replicated" doc:"partitions with a replica that is out of sync"`
	DiskUse         Curve          `json:"disk_use_percent" doc:"of the fullest disk"`
	Topics          []TopicHistory `json:"topics" doc:"those with the most traffic"`
	Groups          []GroupHistory `json:"groups" doc:"those with the highest lag"`
}

// A TopicHistory has the traffic of a topic. Its curves are empty if none was recorded.
type TopicHistory struct {
	Timeline
	Name    string `json:"name"`
	Written Curve  `json:"written" doc:"bytes a second"`
	Read    Curve  `json:"read" doc:"bytes a second, by consumers"`
}

// A GroupHistory has the lag of a group in the topics that the visitor may describe. Its curves are
// empty if none was recorded.
type GroupHistory struct {
	Timeline
	Name       string `json:"name"`
	LagSeconds Curve  `json:"lag_seconds"`
	Lag        Curve  `json:"lag" doc:"records"`
}

// DiskHistory has the use of each log directory's file system.
type DiskHistory struct {
	Timeline
	Disks []DiskCurve `json:"disks"`
}

// A DiskCurve is a disk of a [DiskHistory].
type DiskCurve struct {
	Broker int32  `json:"broker"`
	Path   string `json:"path"`
	Use    Curve  `json:"use_percent"`
}

// recorded is a history as it is remembered.
type recorded struct{ admin.History }

// freshAtLeast implements costly. Brokers take a sample every ten seconds.
func (recorded) freshAtLeast() time.Duration { return 10 * time.Second }

// recorded returns the series of a name, or of all if it is empty. Brokers that record nothing give
// empty charts, and no error.
func (s *Source) recorded(ctx context.Context, q history.Query, name string) (recorded, error) {
	return remember(ctx, &s.memory, fmt.Sprint("history ", q, " ", name), func(ctx context.Context) (recorded, error) {
		var names []string
		if name != "" {
			names = []string{name}
		}
		h, err := s.ask().History(ctx, q, names...)
		if errors.Is(err, admin.ErrNoHistory) {
			err = nil
		}
		return recorded{h}, err
	})
}

// History returns the charts of the cluster.
func (p *Pages) History(ctx context.Context, span history.Span) (History, error) {
	disks, err := p.DiskHistory(ctx, span) // it checks the permission
	if err != nil {
		return History{}, err
	}
	brokers, err := p.recorded(ctx, history.Query{Kind: history.Broker, Span: span}, "")
	if err != nil {
		return History{}, err
	}
	of := func(metric int) Curve { return combine(brokers.Series, metric, sum) }
	page := History{Timeline: timelineOf(brokers, span), DiskUse: Curve{},
		Received: merge(of(history.Written), of(history.Replicated), sum), Sent: merge(of(history.Read), of(history.Replicated), sum),
		ProduceP99: of(history.ProduceP99), Offline: of(history.Offline), UnderReplicated: of(history.UnderReplicated)}
	for _, d := range disks.Disks {
		page.DiskUse = merge(page.DiskUse, d.Use, highest)
	}
	if page.Topics, err = largest(ctx, p, history.Topic, span, p.seesTopic, topicHistory); err != nil {
		return page, err
	}
	page.Groups, err = largest(ctx, p, history.Group, span, p.seesGroup, p.groupHistory)
	return page, err
}

// largest returns the charts of the largest subjects of a kind, without those that are hidden.
func largest[T any](ctx context.Context, p *Pages, kind history.Kind, span history.Span, sees func(string) bool, chart func(recorded, history.Span, string) T) ([]T, error) {
	h, err := p.recorded(ctx, history.Query{Kind: kind, Span: span, Largest: largestCharts}, "")
	charts, done := []T{}, map[string]bool{}
	for _, s := range h.Series {
		if !done[s.Name] && sees(s.Name) {
			charts, done[s.Name] = append(charts, chart(h, span, s.Name)), true
		}
	}
	return charts, err
}

// DiskHistory returns the charts of the disks, ordered by broker and path.
func (p *Pages) DiskHistory(ctx context.Context, span history.Span) (DiskHistory, error) {
	if err := p.requireCluster(auth.Describe); err != nil {
		return DiskHistory{}, err
	}
	h, err := p.recorded(ctx, history.Query{Kind: history.Disk, Span: span}, "")
	page := DiskHistory{Timeline: timelineOf(h, span), Disks: []DiskCurve{}}
	for _, s := range h.Series {
		page.Disks = append(page.Disks, DiskCurve{s.Broker, s.Name, merge(s.Metrics[history.Used], s.Metrics[history.Size], func(used, size float32) float32 { return 100 * used / max(size, 1) })})
	}
	slices.SortFunc(page.Disks, func(a, b DiskCurve) int { return cmp.Or(cmp.Compare(a.Broker, b.Broker), cmp.Compare(a.Path, b.Path)) })
	return page, err
}

// TopicHistory returns the charts of a topic.
func (p *Pages) TopicHistory(ctx context.Context, span history.Span, name string) (TopicHistory, error) {
	if err := p.require(auth.Describe, auth.Topic, name); err != nil {
		return TopicHistory{}, err
	}
	h, err := p.recorded(ctx, history.Query{Kind: history.Topic, Span: span}, name)
	return topicHistory(h, span, name), err
}

func topicHistory(h recorded, span history.Span, name string) TopicHistory {
	series := only(h.Series, func(s admin.Series) bool { return s.Name == name })
	return TopicHistory{timelineOf(h, span), name, combine(series, history.Written, sum), combine(series, history.Read, sum)}
}

// GroupHistory returns the charts of a group.
func (p *Pages) GroupHistory(ctx context.Context, span history.Span, name string) (GroupHistory, error) {
	if err := p.require(auth.Describe, auth.Group, name); err != nil {
		return GroupHistory{}, err
	}
	h, err := p.recorded(ctx, history.Query{Kind: history.Group, Span: span}, name)
	return p.groupHistory(h, span, name), err
}

func (p *Pages) groupHistory(h recorded, span history.Span, name string) GroupHistory {
	series := only(h.Series, func(s admin.Series) bool { return s.Name == name && p.seesTopic(s.Topic) })
	return GroupHistory{timelineOf(h, span), name, combine(series, history.LagSeconds, highest), combine(series, history.LagRecords, sum)}
}

func sum(a, b float32) float32     { return a + b }
func highest(a, b float32) float32 { return max(a, b) }

// combine merges a metric of several series. The result is empty if there are none.
func combine(series []admin.Series, metric int, f func(a, b float32) float32) Curve {
	curve := Curve{}
	for _, s := range series {
		curve = merge(curve, s.Metrics[metric], f)
	}
	return curve
}

// merge returns a new curve with f of the values of a and b, or with the one that is known. a may
// be empty. It rounds to hundredths, which keeps the JSON short.
func merge(a, b Curve, f func(a, b float32) float32) Curve {
	out := make(Curve, len(b))
	for i, v := range b {
		switch {
		case len(a) == 0 || a[i] < 0:
		case v < 0:
			v = a[i]
		default:
			v = f(a[i], v)
		}
		out[i] = float32(math.Round(float64(v)*100) / 100)
	}
	return out
}
