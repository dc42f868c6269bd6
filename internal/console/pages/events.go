package pages

import (
	"context"
	"errors"

	"ottla/internal/admin"
	"ottla/internal/audit/timeline"
	"ottla/internal/observe/health"
)

// Events is the timeline: events, and the changes of the audit trail.
type Events struct {
	Answer Answer  `json:"answer"`
	Events []Event `json:"events"` // the newest first
	More   bool    `json:"more"`   // there are older ones
}

// An Event is one with the words that follow its summary.
type Event struct {
	timeline.Event
	Facts string `json:"facts,omitempty"`
}

// Events lists the newest events that a filter selects and the visitor may see, about limit of
// them.
func (p *Pages) Events(ctx context.Context, f timeline.Filter, limit int) (Events, error) {
	page, err := p.visibleEvents(ctx, f, limit)
	out := Events{Events: []Event{}, More: page.More}
	for _, e := range page.Events {
		out.Events = append(out.Events, Event{e, e.Facts()})
	}
	switch {
	case errors.Is(err, admin.ErrNoEvents):
		out.Answer, err = Answer{health.Warning, "There are no events: the brokers run Apache Kafka or an earlier release."}, nil
	case page.Partial:
		out.Answer = Answer{health.Warning, "No active controller has responded with events. These are the ones that one node knows."}
	case len(page.Events) == 0:
		out.Answer.Text = "No event that you may see matches."
	default:
		out.Answer.Text = "The newest event is “" + page.Events[0].Summary + "”."
	}
	return out, err
}

// visibleEvents reads events as the node, until it has limit that the visitor may see. Mostly the
// first, small request is enough.
func (p *Pages) visibleEvents(ctx context.Context, f timeline.Filter, limit int) (visible timeline.Page, _ error) {
	reader, sanitized := timeline.Reader{May: p.rights.May, SeesAll: SeesAll(p.rights)}, f.Sanitized()
	for size := limit + 1; ; size = admin.EventsPageSize {
		page, err := p.ask().Events(ctx, f, size)
		if err != nil {
			return visible, err
		}
		visible.Partial = visible.Partial || page.Partial
		for _, e := range page.Events {
			if e, ok := e.ShownTo(reader); ok && sanitized.Matches(&e) && !visible.Add(e, limit) {
				return visible, nil
			}
		}
		if !page.More {
			return visible, nil
		}
		f.Until = page.Events[len(page.Events)-1].Time
	}
}
