package timeline

import (
	"fmt"
	"slices"
	"time"

	"ottla/internal/audit"
	"ottla/internal/auth"
)

// A Filter selects events. An empty field selects all. Its JSON is sent to controllers.
type Filter struct {
	// Node is the id of one that the events are about, or AnyNode.
	Node *int32 `json:"node,omitempty"`
	// Topic and Group are names, or prefixes that end with an asterisk.
	Topic string `json:"topic,omitempty"`
	Group string `json:"group,omitempty"`
	Kinds []Kind `json:"kinds,omitempty"`
	// The events are from Since on, and before Until.
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
}

// AnyNode selects the events that are about a node.
const AnyNode int32 = -1

// Check returns an error if the filter has a kind that does not exist, or an empty span of time.
func (f *Filter) Check() error {
	for _, kind := range f.Kinds {
		if !slices.Contains(Kinds, kind) {
			return fmt.Errorf("there is no kind %q; the kinds are %v", kind, Kinds)
		}
	}
	if !f.Until.IsZero() && f.Until.Before(f.Since) {
		return fmt.Errorf("the end %s is before the start %s", f.Until.Format(time.RFC3339), f.Since.Format(time.RFC3339))
	}
	return nil
}

// Sanitized returns the filter with its names as [Event.Sanitized] writes them.
func (f Filter) Sanitized() Filter {
	f.Topic, f.Group = audit.Sanitize(f.Topic), audit.Sanitize(f.Group)
	return f
}

// Covers reports whether the filter selects a time.
func (f *Filter) Covers(t time.Time) bool {
	return !t.Before(f.Since) && (f.Until.IsZero() || t.Before(f.Until))
}

// Wants reports whether the filter selects a kind.
func (f *Filter) Wants(kind Kind) bool { return len(f.Kinds) == 0 || slices.Contains(f.Kinds, kind) }

// Matches reports whether the filter selects an event. It must be called with what the reader may
// see of the event, or it would tell which other topics that is about.
func (f *Filter) Matches(e *Event) bool {
	return f.Covers(e.Time) && f.Wants(e.Kind) &&
		(f.Node == nil || slices.Contains(e.Nodes, *f.Node) || *f.Node == AnyNode && len(e.Nodes) > 0) &&
		(f.Group == "" || e.Group != "" && audit.MatchesName(f.Group, e.Group)) &&
		(f.Topic == "" || slices.ContainsFunc(e.Topics, func(t Topic) bool { return audit.MatchesName(f.Topic, t.Name) }))
}

// A Reader has permissions.
type Reader struct {
	May audit.May
	// SeesAll says that it may describe all topics and groups, existing or not.
	SeesAll bool
}

// Unrestricted is a reader with all permissions.
var Unrestricted = Reader{May: func(auth.Operation, auth.ResourceType, string) bool { return true }, SeesAll: true}

// ShownTo returns what a reader may see of the event, or false if that is nothing.
//
// An event about a group needs Describe on the group. Any other needs Describe on the cluster, or
// on one of its topics. The topics that the reader may not describe are left out, also from the
// count of partitions. Details are free text, so they need all topics that the event names, and
// all that there are if it names none. So do those of a group's problem, which may name another
// team's transaction. Those of a rebalance are only about its group.
func (e Event) ShownTo(r Reader) (Event, bool) {
	if e.Change != nil {
		entry, ok := e.Change.ShownTo(r.May)
		return OfChange(entry), ok
	}
	seesOwn := r.SeesAll && len(e.Topics) > 0
	if !r.SeesAll {
		all, omitted := e.Topics, e.OmittedTopics
		e.Topics, e.Partitions, e.OmittedTopics = nil, 0, 0
		for _, t := range all {
			if r.May(auth.Describe, auth.Topic, t.Name) {
				e.Topics, e.Partitions = append(e.Topics, t), e.Partitions+t.Partitions
			}
		}
		isWhole := len(all) > 0 && len(e.Topics) == len(all)+omitted
		if (!isWhole || e.Group != "") && e.Kind != Rebalance {
			e.Details = ""
		}
		// The summary of a problem counts the partitions of all its topics.
		seesOwn = isWhole || len(e.Topics) > 0 && e.Problem == ""
	}
	if e.Group != "" {
		return e, r.May(auth.Describe, auth.Group, e.Group)
	}
	return e, seesOwn || r.May(auth.Describe, auth.Cluster, auth.ClusterName)
}

// A Page has events.
type Page struct {
	Events []Event `json:"events" doc:"the newest first"`
	// More says that a filter with the last event's time as Until selects further ones.
	More    bool `json:"more" doc:"there are older ones"`
	Partial bool `json:"partial,omitempty" doc:"no active controller has responded; these are the events that one node knows"`
}

// Add appends an event that is not newer than the last, and reports whether it did. It refuses one
// beyond limit, but never separates two of the same time: the next page begins at a time.
func (p *Page) Add(e Event, limit int) bool {
	if n := len(p.Events); n > 0 && n >= limit && !e.Time.Equal(p.Events[n-1].Time) {
		p.More = true
		return false
	}
	p.Events = append(p.Events, e)
	return true
}
