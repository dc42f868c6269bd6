package rebalance

import (
	"fmt"
	"strings"

	"ottla/internal/audit/timeline"
	"ottla/internal/base/humanize"
)

// Event returns the rebalance as an event. Its member is that of the main cause: the first failure,
// or else the first cause. Its details have the other causes.
func (r *Rebalance) Event() timeline.Event {
	main, causes := r.Causes[0], make([]string, len(r.Causes))
	for i, c := range r.Causes {
		if causes[i] = c.String(); c.IsFailure() && !main.IsFailure() {
			main = c
		}
	}
	why := main.clause("a member")
	if others := len(r.Causes) - 1 + r.MoreCauses; others > 0 {
		why += fmt.Sprintf(" (and %s)", humanize.Plural(others, "other cause"))
	}
	if r.Unfinished {
		why += "; it is not over"
	}
	e := timeline.Event{
		Kind: timeline.Rebalance, Severity: timeline.Info, Group: r.Group, Began: r.Began, Time: r.Ended, Cause: string(main.Kind),
		Summary: "Group " + clip(r.Group) + beforeWhy + why,
		Details: fmt.Sprintf("The %s group has %s in epoch %d.", r.Type, humanize.Plural(r.Members, "member"), r.Epoch),
	}
	if main.Member.ID != "" {
		e.Member, e.Reason = timeline.Member{ID: main.Member.ID, ClientID: main.Member.ClientID, Host: main.Member.Host}, main.Reason
	}
	if main.IsFailure() {
		e.Severity, e.Details = timeline.Warning, e.Details+" "+main.Remedy(r.Type)
	}
	if len(causes) > 1 {
		e.Details += " The causes: " + strings.Join(causes, "; ") + "."
	}
	return e
}

const beforeWhy = " rebalanced: "

// Why returns the cause of a rebalance's event in words, without the name of the group.
func Why(e *timeline.Event) string {
	if i := strings.LastIndex(e.Summary, beforeWhy); i >= 0 {
		return e.Summary[i+len(beforeWhy):]
	}
	return e.Summary
}
