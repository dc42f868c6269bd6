package audit

import (
	"strings"
	"time"

	"ottla/internal/auth"
)

// A Filter selects entries. An empty field selects all. Its JSON is sent to controllers.
type Filter struct {
	// User, Resource and Topic are names, or prefixes that end with an asterisk. A user's type may
	// be left out.
	User     string `json:"user,omitempty"`
	Resource string `json:"resource,omitempty"`
	Topic    string `json:"topic,omitempty"`
	Type     Type   `json:"resource_type,omitempty"`
	// Action is that of the entries, and Search a part of their resource's name, in either case. A
	// controller may not know these two, so its client checks them again.
	Action string `json:"action,omitempty"`
	Search string `json:"search,omitempty"`
	// The entries are from Since on, and before Until.
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
	// SignIns selects sign-ins, their refusals and sign-outs instead of changes.
	SignIns bool `json:"sign_ins,omitempty"`
}

// Sanitized returns the filter with its names as [Entry.Sanitized] writes them.
func (f Filter) Sanitized() Filter {
	f.User, f.Resource, f.Topic = Sanitize(f.User), Sanitize(f.Resource), Sanitize(f.Topic)
	f.Action, f.Search = Sanitize(f.Action), Sanitize(f.Search)
	return f
}

// Matches reports whether the filter selects an entry.
func (f *Filter) Matches(e *Entry) bool {
	return e.IsChange() != f.SignIns && (f.Type == "" || f.Type == e.Type) &&
		!e.Time.Before(f.Since) && (f.Until.IsZero() || e.Time.Before(f.Until)) &&
		(f.Action == "" || strings.EqualFold(f.Action, e.Action)) &&
		(f.Search == "" || strings.Contains(strings.ToLower(e.Resource), strings.ToLower(f.Search))) &&
		MatchesName(f.Resource, e.Resource) && MatchesName(f.Topic, e.Topic) &&
		(MatchesName(f.User, e.Principal) || MatchesName(f.User, strings.TrimPrefix(e.Principal, auth.UserType+":")))
}

// MatchesName reports whether a pattern is empty, the name, or a prefix of it and an asterisk.
func MatchesName(pattern, name string) bool {
	if prefix, ok := strings.CutSuffix(pattern, "*"); ok {
		return strings.HasPrefix(name, prefix)
	}
	return pattern == "" || pattern == name
}

// May reports whether a reader may do an operation to a resource.
type May func(op auth.Operation, resource auth.ResourceType, name string) bool

// ShownTo returns what a reader may see of the entry, or false if that is nothing. Each part needs
// the permission that shows its present value.
func (e Entry) ShownTo(may May) (Entry, bool) {
	if e.Topic != "" && !may(auth.Describe, auth.Topic, e.Topic) {
		return Entry{}, false
	}
	switch e.Type {
	case Topic:
		if (e.Action == Create || e.Action == Alter || e.Action == Delete) && !may(auth.DescribeConfigs, auth.Topic, e.Topic) {
			e.Changes, e.Omitted = nil, 0
		}
		return e, true
	case Group:
		return e.groupShownTo(may)
	case Subject, Table:
		if e.Topic != "" {
			return e, true
		}
	case Transaction:
		return e, may(auth.Describe, auth.TransactionalID, e.Resource)
	case Broker, ClientMetrics, Policy, Quota:
		return e, may(auth.DescribeConfigs, auth.Cluster, auth.ClusterName)
	}
	return e, may(auth.Describe, auth.Cluster, auth.ClusterName)
}

// groupShownTo leaves out the settings, and the offsets in topics, that the reader may not see.
func (e Entry) groupShownTo(may May) (Entry, bool) {
	if !may(auth.Describe, auth.Group, e.Resource) {
		return Entry{}, false
	}
	all := e.Changes
	e.Changes = nil
	for _, c := range all {
		topic, _, _ := strings.Cut(c.Name, ":")
		if e.Action == Alter && may(auth.DescribeConfigs, auth.Group, e.Resource) || e.Action != Alter && may(auth.Describe, auth.Topic, topic) {
			e.Changes = append(e.Changes, c)
		}
	}
	return e, true
}
