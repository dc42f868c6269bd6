package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/audit/timeline"
	"ottla/internal/protocol"
)

// ErrNoEvents says that the cluster keeps no events.
var ErrNoEvents = errors.New("the cluster keeps no events: its brokers run Apache Kafka or an earlier release")

// EventsPageSize is the most events that one request should ask for.
const EventsPageSize = 2000

// Events returns the newest events that a filter selects and the client may see. The changes of the
// audit trail are among them. It returns limit of them, or all if that is 0, and any more that have
// the time of the last.
func (c *Cluster) Events(ctx context.Context, f timeline.Filter, limit int) (timeline.Page, error) {
	all, limit := timeline.Page{Events: []timeline.Event{}}, cmp.Or(limit, math.MaxInt)
	for {
		page, err := c.eventsPage(ctx, f, min(limit-len(all.Events), EventsPageSize))
		if err != nil {
			return timeline.Page{Events: []timeline.Event{}}, err
		}
		all.Events, all.More, all.Partial = append(all.Events, page.Events...), page.More && len(page.Events) > 0, all.Partial || page.Partial
		if !all.More || len(all.Events) >= limit {
			return all, nil
		}
		f.Until = page.Events[len(page.Events)-1].Time
	}
}

func (c *Cluster) eventsPage(ctx context.Context, f timeline.Filter, size int) (page timeline.Page, _ error) {
	const what = "read the events"
	filter, err := json.Marshal(f)
	if err != nil {
		return page, fmt.Errorf("%s: %w", what, err)
	}
	answer, err := c.askAnyWithAPI(ctx, &protocol.DescribeEventsRequest{Filter: filter, Limit: int32(size)})
	if err == nil {
		resp := answer.(*protocol.DescribeEventsResponse)
		if err = kerr.ErrorForCode(resp.ErrorCode); err == nil {
			page.More, page.Partial, err = resp.More, resp.Partial, json.Unmarshal(resp.Events, &page.Events)
		}
	}
	if errors.Is(err, kerr.UnsupportedVersion) {
		return page, ErrNoEvents
	}
	return page, Failed(what, err, "", "")
}
