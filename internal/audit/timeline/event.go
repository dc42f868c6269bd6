// Package timeline has the events of a cluster: what happened, when, to what, and why. It does no
// I/O. Package trail logs, stores and replicates the events.
//
// A part of a node that has something to tell gets a [Recorder] in its options, from Node.Events:
//
//	o.Events.Record(timeline.Event{
//		Kind: timeline.Rebalance, Group: id, Began: began, Member: member, Cause: "member_left",
//		Reason: clientsOwn, Summary: "Group orders rebalanced: a member left",
//	})
//
// The recorder sanitizes the event, logs one line, and limits the rate: events that repeat too
// often are merged into one that counts them. So a caller records each as it happens.
//
// Readers call Events of package admin with a [Filter], or get /api/v1/events from the console.
// Both return the changes of the audit trail too, as events of the kind [Change], and both apply
// the reader's permissions.
//
// Read [Event], then [Event.ShownTo], which says what each field may name.
package timeline

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/audit"
	"ottla/internal/base/humanize"
)

// A Recorder adds an event to the cluster's history. It waits for neither a disk nor the network,
// and cannot fail. It may write a line to the log, so the caller holds no mutex.
type Recorder func(Event)

// Record calls r, unless it is nil.
func (r Recorder) Record(e Event) {
	if r != nil {
		r(e)
	}
}

// An Event is something that happened. Its JSON is stored and sent between nodes, so the names of
// its fields never change.
type Event struct {
	// Time and RecordedBy together identify the event. The recorder sets Time if it is zero.
	Time       time.Time `json:"time" doc:"when it happened, or ended, by the clock of the node that has recorded it"`
	RecordedBy int32     `json:"recorded_by" doc:"the id of that node"`
	Kind       Kind      `json:"kind" doc:"such as node_fenced, rebalance or problem_began; change for an entry of the audit trail"`
	// Severity is Info if it is empty.
	Severity Severity `json:"severity" doc:"info; warning or critical for a failure"`
	// Summary names no topic, no transaction and no group but Group.
	Summary string `json:"summary" doc:"what happened and why, in a sentence"`
	Cause   string `json:"cause,omitempty" doc:"why, for programs, such as process_ended; the kind of a problem"`
	// Details may name anything. Few readers see them.
	Details string `json:"details,omitempty" doc:"what follows from it, and what to do"`

	// The recorder sets DurationMs from Began, if it is zero.
	Began      time.Time `json:"began,omitzero" doc:"the start of what the event ends or sums up"`
	DurationMs int64     `json:"duration_ms,omitempty" doc:"how long that took"`
	Further    int       `json:"further,omitempty" doc:"how many earlier events of the same kind and cause this one stands for"`

	Nodes []int32 `json:"nodes,omitempty" doc:"that it is about"`
	// The recorder sums up Partitions from Topics, and sets OmittedTopics.
	Topics        []Topic `json:"topics,omitempty" doc:"that it is about, and that you may describe"`
	Partitions    int     `json:"partitions,omitempty" doc:"how many it is about"`
	OmittedTopics int     `json:"omitted_topics,omitempty" doc:"how many further topics did not fit into the event"`

	Group  string `json:"group,omitempty" doc:"that it is about"`
	Member Member `json:"member,omitzero" doc:"that has caused a rebalance"`
	Reason string `json:"reason,omitempty" doc:"for a rebalance, in the words of that member's client"`

	Problem string       `json:"problem,omitempty" doc:"is the same in the events that begin and end a problem"`
	Change  *audit.Entry `json:"change,omitempty" doc:"the entry of the audit trail"`
}

// A Topic is one that an event is about.
type Topic struct {
	Name       string `json:"name"`
	Partitions int    `json:"partitions,omitempty" doc:"how many of its partitions"`
}

// A Member is one of a group.
type Member struct {
	ID       string `json:"id,omitempty"`
	ClientID string `json:"client_id,omitempty"`
	Host     string `json:"host,omitempty"`
}

// A Kind says what sort of thing happened. It never changes.
type Kind string

// The kinds of events.
const (
	ProblemBegan      Kind = "problem_began"
	ProblemEnded      Kind = "problem_ended"
	NodeStarted       Kind = "node_started"
	NodeStopped       Kind = "node_stopped"
	NodeFenced        Kind = "node_fenced"
	NodeUnfenced      Kind = "node_unfenced"
	NodeEvicted       Kind = "node_evicted"
	NodeDemoted       Kind = "node_demoted"
	ControllerChanged Kind = "controller_changed"
	LeadersChanged    Kind = "leaders_changed"
	ISRShrank         Kind = "isr_shrank"
	ISRGrew           Kind = "isr_grew"
	MoveEnded         Kind = "move_ended"
	UpgradeEnded      Kind = "upgrade_ended"
	Rebalance         Kind = "rebalance"
	Dropped           Kind = "events_dropped" // beyond the rate limit of all groups together
	Change            Kind = "change"         // stored in the audit trail
)

// Kinds are all kinds of events.
var Kinds = []Kind{ProblemBegan, ProblemEnded, NodeStarted, NodeStopped, NodeFenced, NodeUnfenced, NodeEvicted, NodeDemoted,
	ControllerChanged, LeadersChanged, ISRShrank, ISRGrew, MoveEnded, UpgradeEnded, Rebalance, Dropped, Change}

// A Severity says whether an event is one of a failure.
type Severity string

// The severities. Those of failures mean the same as in a problem of package health.
const (
	Info     Severity = "info"
	Warning  Severity = "warning"
	Critical Severity = "critical"
)

// OfChange returns the event that shows an entry of the audit trail.
func OfChange(entry audit.Entry) Event {
	what := strings.TrimSpace(fmt.Sprintf("%s %s %s", entry.Action, entry.Type, entry.Resource))
	e := Event{Time: entry.Time, RecordedBy: entry.Node, Kind: Change, Severity: Info, Cause: entry.Action, Change: &entry,
		Summary: strings.TrimPrefix(entry.Principal, "User:") + ": " + what}
	if entry.Unconfirmed {
		e.Summary += " (unconfirmed)"
	}
	if entry.Topic != "" {
		e.Topics = []Topic{{Name: entry.Topic}}
	}
	switch entry.Type {
	case audit.Group:
		e.Group = entry.Resource
	case audit.Broker, audit.Controller:
		if id, err := strconv.ParseInt(entry.Resource, 10, 32); err == nil {
			e.Nodes = []int32{int32(id)}
		}
	}
	return e
}

// Limits of an event.
const (
	maxTopicsBytes = 16 << 10
	topicOverhead  = 28 // bytes of the JSON around a topic's name
	maxNodes       = 100
)

// Sanitized returns the event with bounded size, and with escapes in place of control characters.
// Each topic is named once, those of users first.
func (e Event) Sanitized() Event {
	for _, text := range []*string{&e.Summary, &e.Cause, &e.Details, &e.Group, &e.Member.ID, &e.Member.ClientID, &e.Member.Host, &e.Reason, &e.Problem} {
		*text = audit.Sanitize(*text)
	}
	e.Severity, e.Change = cmp.Or(e.Severity, Info), nil
	e.Nodes = slices.Compact(slices.Sorted(slices.Values(e.Nodes)))
	e.Nodes = slices.Clone(e.Nodes[:min(len(e.Nodes), maxNodes)])

	all, bytes := sumByName(e.Topics), 0
	e.Topics, e.Partitions = nil, 0
	for _, t := range all {
		t.Name = audit.Sanitize(t.Name)
		e.Partitions += t.Partitions
		if bytes += topicOverhead + len(t.Name); bytes > maxTopicsBytes {
			e.OmittedTopics++
		} else {
			e.Topics = append(e.Topics, t)
		}
	}
	return e
}

// Count adds one partition of a topic, and the nodes that its change is about.
func (e *Event) Count(topic string, nodes []int32) {
	if last := len(e.Topics) - 1; last >= 0 && e.Topics[last].Name == topic {
		e.Topics[last].Partitions++
	} else {
		e.Topics = append(e.Topics, Topic{topic, 1})
	}
	for _, id := range nodes {
		if !slices.Contains(e.Nodes, id) {
			e.Nodes = append(e.Nodes, id)
		}
	}
}

// Merged returns one event for e and a later one of the same kind, cause and subject. It has the
// words of the later one, and the nodes and topics of both. It is not sanitized.
func (e Event) Merged(later Event) Event {
	later.Began = cmp.Or(e.Began, e.Time)
	if len(later.Topics) == 0 || later.Group != "" { // else the partitions are counted
		later.Further += e.Further + 1
	}
	later.Nodes = slices.Compact(slices.Sorted(slices.Values(slices.Concat(e.Nodes, later.Nodes))))
	later.Topics = sumByName(slices.Concat(e.Topics, later.Topics))
	return later
}

func sumByName(topics []Topic) (sums []Topic) {
	rank := func(t Topic) int {
		if strings.HasPrefix(t.Name, "_") {
			return 1
		}
		return 0
	}
	for _, t := range slices.SortedFunc(slices.Values(topics), func(a, b Topic) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Name, b.Name)) }) {
		if last := len(sums) - 1; last >= 0 && sums[last].Name == t.Name {
			sums[last].Partitions += t.Partitions
		} else {
			sums = append(sums, t)
		}
	}
	return sums
}

// namedTopics is how many topics [Event.Facts] names.
const namedTopics = 3

// Facts returns what a reader needs beside the summary, in a line; it may be empty.
func (e *Event) Facts() string {
	var facts []string
	add := func(when bool, format string, args ...any) {
		if when {
			facts = append(facts, fmt.Sprintf(format, args...))
		}
	}
	if e.Change != nil {
		return e.Change.ChangesText(audit.BriefChanges)
	}
	var names []string
	for _, t := range e.Topics[:min(len(e.Topics), namedTopics)] {
		names = append(names, t.Name)
	}
	topics := strings.Join(names, ", ")
	if rest := len(e.Topics) - len(names) + e.OmittedTopics; rest > 0 {
		topics += " and " + humanize.Plural(rest, "other topic")
	}
	add(e.Partitions > 0, "%s of %s", humanize.Plural(e.Partitions, "partition"), topics)
	add(e.Partitions == 0 && topics != "", "%s", topics)
	add(e.Member.ClientID != "", "client %s", e.Member.ClientID)
	add(e.Member.Host != "", "host %s", e.Member.Host)
	add(e.Reason != "", "“%s”", e.Reason)
	if d := time.Duration(e.DurationMs) * time.Millisecond; d >= time.Second {
		add(e.Kind == Rebalance, "took %s", humanize.Duration(d))
		add(e.Kind != Rebalance, "began %s earlier", humanize.Duration(d))
	}
	add(e.Further > 0, "%d more since %s", e.Further, e.Began.Local().Format(time.TimeOnly))
	return strings.Join(facts, "; ")
}
