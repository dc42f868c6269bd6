package pages

import (
	"slices"
	"time"

	"ottla/internal/admin"
)

// A Trend says how a group's lag develops. It is empty while that is unknown.
type Trend string

// The trends of a group's lag.
const (
	Growing   Trend = "growing"
	Steady    Trend = "steady"
	Shrinking Trend = "shrinking"
)

const (
	// currentWithin is the age of unread records up to which a group keeps up, whatever its lag in
	// records does. It is three times the default of auto.commit.interval.ms.
	currentWithin = 15 * time.Second
	// trendPoints is how many looks a trend goes by: ten minutes.
	trendPoints = 20
)

func isCurrent(age *float64) bool { return age != nil && *age <= currentWithin.Seconds() }

// trendOf judges a history of lag in records, the oldest value first, with -1 where it is unknown.
// The age of the oldest record would not do: it drops when a slow group turns to another partition.
//
// The lag of a group that commits rarely, as Flink does, is a sawtooth. So a rise counts only if it
// is more than twice the largest fall.
func trendOf(history []float32) Trend {
	lags := only(history[max(len(history)-trendPoints, 0):], func(lag float32) bool { return lag >= 0 })
	n := len(lags)
	if n < 3 {
		return ""
	}
	var peak, fall float32
	for _, lag := range lags {
		peak = max(peak, lag)
		fall = max(fall, peak-lag)
	}
	// The last two looks can be a moment apart, so they are not compared.
	switch now, before := lags[n-1], lags[n-3]; {
	case now == before && now == lags[n-2]: // the group may not read at all
		return ""
	case now > before && now-slices.Min(lags) > 2*fall:
		return Growing
	case now < before && lags[n-2] < before && (n == 3 || before < lags[n-4]):
		return Shrinking
	}
	return Steady
}

// trend returns the trend of a whole group. It is unknown to a visitor who may not describe all its
// topics.
func (p *Pages) trend(whole *admin.GroupDetail) Trend {
	switch {
	case whole.LagSeconds == nil || slices.ContainsFunc(topicsOf(whole), func(topic string) bool { return !p.seesTopic(topic) }):
		return ""
	case isCurrent(whole.LagSeconds):
		return Steady
	}
	return trendOf(p.lastHourOf(whole.Name).Lag)
}
