package admin

import (
	"context"
	"slices"
	"time"

	"ottla/internal/observe/history"
	"ottla/internal/observe/usage"
	"ottla/internal/protocol"
)

// UsageOver is [Cluster.Usage] with the mean rates of a span, or of its part that the brokers have
// recorded. It has no clients.
func (c *Cluster) UsageOver(ctx context.Context, span history.Span) (Usage, error) {
	var totals [4]History
	// Each sum is read before its parts, so that load in between does not count as (other).
	for i, kind := range []history.Kind{history.Readers, history.User, history.Broker, history.Topic} {
		var err error
		if totals[i], err = c.History(ctx, history.Query{Kind: kind, Span: span, Totals: true}); err != nil {
			return Usage{}, err
		}
	}
	readers, users, brokers, topics := totals[0], totals[1], totals[2], totals[3]
	period := max(users.Recorded, time.Second)
	all := &protocol.DescribeUsageResponse{WindowMs: period.Milliseconds(), OnlyUser: users.OnlyUser}
	for _, s := range users.Series {
		all.Users = append(all.Users, usageEntry(s))
	}
	for _, s := range readers.Series {
		if s.Name == history.AllClients {
			all.All = usageEntry(s)
		} else {
			all.Followers = usageEntry(s)
		}
	}
	u := sumUsage([]reply[*protocol.DescribeUsageResponse]{{resp: all}})
	u.Clients, u.Seconds = []ClientRates{}, period.Seconds()
	u.Missing = filled(slices.Compact(slices.Sorted(slices.Values(slices.Concat(users.Missing, readers.Missing, topics.Missing, brokers.Missing)))))
	u.Traffic = topicRates(topics, brokers, u.Seconds)
	return u, nil
}

func usageEntry(s Series) protocol.UsageEntry {
	return protocol.UsageEntry{User: s.Name, Requests: s.total(history.Requests), Produced: s.total(history.Produced), Fetched: s.total(history.Fetched),
		SameRack: s.total(history.SameRack), OtherRack: s.total(history.OtherRack), ThrottledMs: s.total(history.Throttled)}
}

// total returns a metric of a series of totals.
func (s Series) total(metric int) int64 { return int64(max(s.Metrics[metric][0], 0)) }

// topicRates returns topics with only their mean rates. What the brokers have served beyond those
// of the recorded topics is under the name [usage.Other].
func topicRates(topics, brokers History, seconds float64) (rates []Topic) {
	rate := func(s Series) Topic {
		return Topic{Name: s.Name, In: float64(s.total(history.Written)) / seconds, Out: float64(s.total(history.Read)) / seconds}
	}
	var in, out float64
	for _, s := range topics.Series {
		t := rate(s)
		rates, in, out = append(rates, t), in+t.In, out+t.Out
	}
	for _, s := range brokers.Series { // one, unless the user may not describe the cluster
		const rounding = 1.001 // the sums have 24 bits
		if all := rate(s); all.In+all.Out > (in+out)*rounding {
			rates = append(rates, Topic{Name: usage.Other, In: max(all.In-in, 0), Out: max(all.Out-out, 0)})
		}
	}
	return rates
}
