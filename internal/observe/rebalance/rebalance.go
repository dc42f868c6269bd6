// Package rebalance describes the rebalances of groups of all types, and finds the groups that keep
// rebalancing. The group coordinator reports each [Rebalance], and a [Watch] remembers enough of
// them to tell one troubled consumer from a rolling restart. It reads no clock and does no I/O.
package rebalance

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
)

// A Rebalance lasts from its first cause until each member has its new assignment.
type Rebalance struct {
	Group        string
	Type         string // classic, consumer, share or streams
	Began, Ended time.Time
	// Unfinished says that it goes on after Ended. A later report has the further causes.
	Unfinished bool
	Epoch      int32 // the generation of a classic group
	Members    int   // at the end
	// Causes begin with the one that started it. They are at most MaxCauses, and MoreCauses counts
	// the others.
	Causes     []Cause
	MoreCauses int
}

// MaxCauses is how many causes a rebalance names.
const MaxCauses = 8

// A Kind is what has caused a rebalance. Events have its name, so that never changes.
type Kind string

// The kinds of causes.
const (
	Joined Kind = "joined"
	Left   Kind = "left"
	// PollTimeout: the member has not polled within max.poll.interval.ms. Either it has said so, or
	// it has let that time pass while the group was waiting for it.
	PollTimeout Kind = "poll_timeout"
	// Returned is a PollTimeout that [Watch.Note] has inferred when the member joined again.
	Returned       Kind = "returned"
	SessionTimeout Kind = "session_timeout"
	Subscription   Kind = "subscription_changed"
	Requested      Kind = "requested" // a member has asked for it, with the same subscription
	TopicsChanged  Kind = "topics_changed"
	// Coordinator: the group's own rules call for it. The reason says which.
	Coordinator Kind = "coordinator"
)

// A Cause has started a rebalance, or has happened during it.
type Cause struct {
	Kind   Kind
	Member Member // zero for TopicsChanged and Coordinator
	// Reason is in the client's own words if there is a member. Only the classic protocol has them.
	Reason string
}

// A Member is a member of a group.
type Member struct {
	ID, InstanceID, ClientID, Host string
	PollInterval, SessionTimeout   time.Duration // 0 if unknown
	// Connection is comparable, and identifies the connection of the member's request. It is nil if
	// no request of the member was the cause.
	Connection any
}

// maxText is how many bytes are kept of each text that a client chooses.
const maxText = 200

func clip(text string) string {
	return strings.Clone(humanize.Truncate(quote.Text(humanize.Truncate(text, maxText)), maxText))
}

// NewCause returns a cause that keeps none of the memory of its arguments, and whose texts are
// short and safe to print.
func NewCause(kind Kind, m Member, reason string) Cause {
	if kind == Left && strings.Contains(reason, "poll timeout") { // Java's "consumer poll timeout has expired."
		kind = PollTimeout
	}
	m.Host = strings.TrimPrefix(m.Host, "/") // as Java prints an address
	for _, text := range []*string{&m.ID, &m.InstanceID, &m.ClientID, &m.Host, &reason} {
		*text = clip(*text)
	}
	return Cause{kind, m, reason}
}

// IsFailure reports whether a member has failed, rather than done what members do.
func (c Cause) IsFailure() bool {
	return c.Kind == PollTimeout || c.Kind == Returned || c.Kind == SessionTimeout
}

// Add adds a cause. Where there are too many, a failure displaces the latest cause that is none.
func (r *Rebalance) Add(c Cause) {
	if len(r.Causes) < MaxCauses {
		r.Causes = append(r.Causes, c)
		return
	}
	r.MoreCauses++
	for i := MaxCauses - 1; i > 0 && c.IsFailure(); i-- {
		if !r.Causes[i].IsFailure() {
			r.Causes = append(append(r.Causes[:i], r.Causes[i+1:]...), c)
			return
		}
	}
}

// String returns the cause as a clause, with the member and its reason.
func (c Cause) String() string {
	m := c.Member
	text := c.clause(fmt.Sprintf("member %s on %s", cmp.Or(m.InstanceID, m.ClientID, m.ID), m.Host))
	if m.ID != "" && c.Reason != "" {
		text += ", saying “" + c.Reason + "”"
	}
	return text
}

// clause returns the cause in words, with this subject for the member.
func (c Cause) clause(member string) string {
	m := c.Member
	var did string
	switch c.Kind {
	case TopicsChanged:
		return "its topics have new partitions, or a topic was created or deleted"
	case Coordinator:
		return c.Reason
	case Joined, Left:
		did = string(c.Kind)
	case PollTimeout:
		did = "exceeded max.poll.interval.ms" + inBrackets(m.PollInterval)
	case Returned:
		did = "left and came back without a restart, so it probably exceeded max.poll.interval.ms" + inBrackets(m.PollInterval)
	case SessionTimeout:
		did = "sent no heartbeat within its session timeout" + inBrackets(m.SessionTimeout)
	case Subscription:
		did = "changed its subscription"
	case Requested:
		did = "asked for a rebalance"
	}
	return member + " " + did
}

func inBrackets(d time.Duration) string {
	if d <= 0 {
		return ""
	}
	return " (" + humanize.ExactMillis(d.Milliseconds()) + ")"
}

// Remedy returns in sentences what to look at if the cause recurs in a group of this type.
func (c Cause) Remedy(groupType string) string {
	switch c.Kind {
	case PollTimeout, Returned:
		return "Raise max.poll.interval.ms in the application, or lower max.poll.records."
	case SessionTimeout:
		setting := "session.timeout.ms in the application"
		if groupType != "classic" {
			setting = "the group's " + groupType + ".session.timeout.ms"
		}
		return "Look for crashes, long pauses and network failures there, or raise " + setting + "."
	case Left:
		if groupType == "share" {
			return "Look why it restarts."
		}
		return "Look why it restarts, and whether it exceeds max.poll.interval.ms. With group.instance.id, a restart causes no rebalance."
	}
	return "Look where the application subscribes or enforces a rebalance, and at the topics that its pattern matches."
}
