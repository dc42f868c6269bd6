package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"ottla/internal/audit/timeline"
	"ottla/internal/console/pages"
)

// The number of events in a response, unless the request has a limit; and the highest limit.
const defaultEvents, maxEvents = 200, 2000

// eventsPage responds with the newest events that the parameters select: node, topic, group, kind
// (several, with commas between them), since, until and limit.
func eventsPage(a *asked) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f, limit, err := parseEventsQuery(r.URL.Query())
		if err != nil {
			refuse(w, http.StatusBadRequest, err)
			return
		}
		answer(a, func(p *pages.Pages, ctx context.Context) (pages.Events, error) { return p.Events(ctx, f, limit) }).ServeHTTP(w, r)
	})
}

func parseEventsQuery(q url.Values) (f timeline.Filter, limit int, err error) {
	f, limit = timeline.Filter{Topic: q.Get("topic"), Group: q.Get("group")}, defaultEvents
	if text := q.Get("node"); text == "*" {
		f.Node = new(timeline.AnyNode)
	} else if text != "" {
		id, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return f, 0, errors.New("node must be the id of a node, or *")
		}
		f.Node = new(int32(id))
	}
	if text := q.Get("limit"); text != "" {
		if limit, err = strconv.Atoi(text); err != nil || limit < 1 || limit > maxEvents {
			return f, 0, fmt.Errorf("limit must be a number from 1 to %d", maxEvents)
		}
	}
	for kind := range strings.FieldsFuncSeq(q.Get("kind"), func(r rune) bool { return r == ',' }) {
		f.Kinds = append(f.Kinds, timeline.Kind(kind))
	}
	if f.Since, f.Until, err = parseSpan(q); err != nil {
		return f, 0, err
	}
	return f, limit, f.Check()
}
