package admin

import (
	"context"
	"errors"
	"time"

	"ottla/internal/audit"
	"ottla/internal/audit/timeline"
	"ottla/internal/observe/rebalance"
)

// A Rebalance is one of a group's latest rebalances.
type Rebalance struct {
	Ended      time.Time `json:"ended"`
	DurationMs int64     `json:"duration_ms"`
	Cause      string    `json:"cause" doc:"joined, left, poll_timeout, returned (a poll timeout that is inferred), session_timeout, subscription_changed, requested, topics_changed or coordinator"`
	Why        string    `json:"why" doc:"the cause in words"`
	Failure    bool      `json:"failure" doc:"the cause is a timeout"`
	MemberID   string    `json:"member_id,omitempty" doc:"of the member that has caused it"`
	ClientID   string    `json:"client_id,omitempty"`
	Host       string    `json:"host,omitempty"`
	Reason     string    `json:"reason,omitempty" doc:"in the words of that member's client"`
	Further    int       `json:"further,omitempty" doc:"how many earlier rebalances with the same cause this one stands for"`
}

const (
	// latestRebalances is how many rebalances of a group are shown.
	latestRebalances = 5
	// fewGroups is for how many groups each gets a request. More share the latest events of all.
	fewGroups = 10
)

// AddRebalances fills in the latest rebalances of groups. They stay nil after an error, and if the
// cluster keeps no events.
func (c *Cluster) AddRebalances(ctx context.Context, groups []GroupDetail) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	var page timeline.Page
	for i := range groups {
		g, f := &groups[i], timeline.Filter{Kinds: []timeline.Kind{timeline.Rebalance}}
		var err error
		if len(groups) <= fewGroups {
			f.Group = g.Name
			page, err = c.Events(ctx, f, latestRebalances)
		} else if i == 0 {
			page, err = c.Events(ctx, f, EventsPageSize)
		}
		if errors.Is(err, ErrNoEvents) {
			return nil
		} else if err != nil {
			return err
		}
		g.Rebalances = rebalancesOf(audit.Sanitize(g.Name), page.Events)
	}
	return nil
}

func rebalancesOf(group string, events []timeline.Event) []Rebalance {
	latest := []Rebalance{}
	for i := 0; i < len(events) && len(latest) < latestRebalances; i++ {
		if e := &events[i]; e.Group == group {
			latest = append(latest, Rebalance{Ended: e.Time, DurationMs: e.DurationMs, Cause: e.Cause, Why: rebalance.Why(e), Failure: e.Severity != timeline.Info,
				MemberID: e.Member.ID, ClientID: e.Member.ClientID, Host: e.Member.Host, Reason: e.Reason, Further: e.Further})
		}
	}
	return latest
}
