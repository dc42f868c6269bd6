package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/observe/history"
	"ottla/internal/protocol"
)

// A History has what all brokers have recorded of one kind of subject.
type History struct {
	Start  time.Time // of the first step
	Series []Series  // the largest first
	// Recorded is the time from the first step that any broker has recorded until now.
	Recorded time.Duration
	Missing  []int32 // brokers that do not respond, or record nothing
	OnlyUser string  // as in a [Usage]
}

// A Series has the figures of a subject, merged over the brokers.
type Series struct {
	history.Subject
	Broker int32 // of a disk
	// Metrics has the values of each metric, the oldest first. Amounts are per second, except in
	// totals.
	Metrics [][]float32
}

// History asks all brokers for the series of some names, or of all. It sets the query's End. It
// fails if no broker reports.
func (c *Cluster) History(ctx context.Context, q history.Query, names ...string) (History, error) {
	if q.End = time.Now(); !q.Totals {
		q.End = q.End.Add(-5 * time.Second) // a step that has just begun has no meaningful rate
	}
	if q.Largest > 0 {
		// Each broker has its own largest. Their sums also need the parts that the others have.
		totals := q
		totals.Totals = true
		h, err := c.history(ctx, totals, names)
		names = nil
		for _, s := range h.Series {
			if len(names) < q.Largest && !slices.Contains(names, s.Name) {
				names = append(names, s.Name)
			}
		}
		if q.Largest = 0; len(names) == 0 {
			return h, err
		}
	}
	return c.history(ctx, q, names)
}

func (c *Cluster) history(ctx context.Context, q history.Query, names []string) (History, error) {
	replies, err := askBrokersFor(ctx, c, c.wait, func() *protocol.DescribeHistoryRequest {
		return &protocol.DescribeHistoryRequest{Kind: int16(q.Kind), Span: int16(q.Span), EndMs: q.End.UnixMilli(), Names: names, Largest: int32(q.Largest), Totals: q.Totals}
	}, func(r *protocol.DescribeHistoryResponse) int16 { return r.ErrorCode })
	if err != nil {
		return History{}, Failed("read the history", err, "", "")
	}
	h := mergeHistory(q, replies)
	if len(replies) > 0 && len(h.Missing) == len(replies) {
		if err = replies[0].err; errors.Is(err, errLacksAPI) {
			err = ErrNoHistory
		}
		return h, Failed(fmt.Sprintf("read the history of broker %d", replies[0].NodeID), err, "", "")
	}
	return h, nil
}

// ErrNoHistory says that the brokers record no history.
var ErrNoHistory = errors.New("it runs Apache Kafka or an earlier release, and records none")

func mergeHistory(q history.Query, replies []reply[*protocol.DescribeHistoryResponse]) History {
	h, points := History{Start: q.Span.Start(q.End), Missing: []int32{}}, q.Span.Points()
	if q.Totals {
		points = 1
	}
	type key struct {
		history.Subject
		broker int32
	}
	at, sizes := map[key]int{}, map[key]float32{} // at has indexes in h.Series
	for _, r := range replies {
		if r.err != nil {
			h.Missing = append(h.Missing, r.NodeID)
			continue
		}
		h.OnlyUser, h.Recorded = cmp.Or(h.OnlyUser, r.resp.OnlyUser), max(h.Recorded, time.Duration(r.resp.NowMs-r.resp.FirstMs)*time.Millisecond)
		for _, s := range r.resp.Series {
			k, values := key{Subject: history.Subject{Name: s.Name, Topic: s.Topic, Partition: s.Partition}}, history.Decode(s.Values)
			if len(values) < q.Kind.Metrics()*points { // a later release may have more metrics
				continue
			}
			if q.Kind == history.Disk {
				k.broker = r.NodeID
			}
			metrics := slices.Collect(slices.Chunk(values, points))[:q.Kind.Metrics()]
			if !q.Totals {
				toRates(q, metrics, time.UnixMilli(r.resp.NowMs))
			}
			for _, values := range metrics[:min(2, len(metrics))] {
				sizes[k] += max(slices.Max(values), 0)
			}
			if i, seen := at[k]; seen {
				mergeMetrics(q.Kind, h.Series[i].Metrics, metrics)
			} else {
				at[k], h.Series = len(h.Series), append(h.Series, Series{k.Subject, k.broker, metrics})
			}
		}
	}
	slices.SortStableFunc(h.Series, func(a, b Series) int {
		return cmp.Compare(sizes[key{b.Subject, b.Broker}], sizes[key{a.Subject, a.Broker}])
	})
	return h
}

// toRates divides amounts by the seconds of their steps. The last one has lasted until now.
func toRates(q history.Query, metrics [][]float32, now time.Time) {
	start, step := q.Span.Start(q.End), q.Span.Step()
	for metric, values := range metrics {
		for i, v := range values {
			if v > 0 && q.Kind.IsAmount(metric) {
				lasted := now.Sub(start.Add(time.Duration(i) * step))
				values[i] = v / float32(min(max(lasted, time.Second), step).Seconds())
			}
		}
	}
}

func mergeMetrics(k history.Kind, into, from [][]float32) {
	for metric, values := range from {
		for i, v := range values {
			into[metric][i] = k.Merge(metric, into[metric][i], v)
		}
	}
}
