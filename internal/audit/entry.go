// Package audit has the entries of the audit trail: who has changed what, and who has signed in. It
// does no I/O. Package trail logs, stores and replicates the entries.
//
// Each change is recorded once, where its request is dispatched:
//
//   - controller/audit.go derives entries from the metadata records that a request causes.
//   - broker/audit.go has the APIs that change a partition, a group or a table.
//   - schema/registry/rest/audit.go has the commands of the schema registry.
//
// Read [Entry], then [Entry.ShownTo].
package audit

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"ottla/internal/base/quote"
)

// A Recorder adds entries to the audit trail. It sets their time and node, and makes the session in
// ctx the actor of changes. It waits for neither a disk nor the network, and cannot fail.
type Recorder func(ctx context.Context, entries ...Entry)

// Record calls r, unless it is nil.
func (r Recorder) Record(ctx context.Context, entries ...Entry) {
	if r != nil && len(entries) > 0 {
		r(ctx, entries...)
	}
}

// An Entry is one change of one resource, or one sign-in. Its JSON is stored and sent between
// nodes, so the names of its fields never change.
type Entry struct {
	// Time and Node together identify the entry.
	Time time.Time `json:"time" doc:"by the clock of the node"`
	Node int32     `json:"node" doc:"that has recorded the entry"`
	Actor
	Action   string   `json:"action" doc:"such as create, alter or delete"`
	Type     Type     `json:"resource_type" doc:"such as topic, group or acl"`
	Resource string   `json:"resource" doc:"its name; empty for the whole cluster"`
	Topic    string   `json:"topic,omitempty" doc:"that the resource is, or belongs to"`
	Changes  []Change `json:"changes,omitempty"`
	Omitted  int      `json:"omitted_changes,omitempty" doc:"how many further changes did not fit into the entry"`
	// Unconfirmed marks a change that was begun, and that a new leader may have completed or not.
	Unconfirmed bool `json:"unconfirmed,omitempty" doc:"the request has failed, but may have taken effect"`
}

// A Change is one value of a resource, before and after.
type Change struct {
	Name string  `json:"name" doc:"such as a setting's key, or TOPIC:PARTITION for an offset"`
	Old  *string `json:"old" doc:"null if there was none; [hidden] for a secret"`
	New  *string `json:"new" doc:"null if there is none; [hidden] for a secret"`
}

// A Type is a kind of resource.
type Type string

// The types of resources.
const (
	ACL           Type = "acl"   // named after the resource that it covers
	Bench         Type = "bench" // only in stored entries
	Broker        Type = "broker"
	ClientMetrics Type = "client-metrics"
	Console       Type = "console" // only for sign-ins
	Controller    Type = "controller"
	Feature       Type = "feature"
	Group         Type = "group"
	Mirror        Type = "mirror"
	Policy        Type = "policy"
	Quota         Type = "quota"
	Registry      Type = "registry"
	HTTPProduce   Type = "http-produce"
	Subject       Type = "subject"
	Table         Type = "table"
	Token         Type = "token"
	Topic         Type = "topic"
	Transaction   Type = "transaction"
	User          Type = "user"
)

// Types are all types of resources.
var Types = []Type{ACL, Bench, Broker, ClientMetrics, Console, Controller, Feature, Group, HTTPProduce, Mirror, Policy, Quota, Registry, Subject, Table, Token, Topic, Transaction, User}

// The actions that most types have. Others are named after their command, such as "trim".
const (
	Create = "create"
	Alter  = "alter"
	Delete = "delete"
)

// Hidden stands for the value of a secret.
const Hidden = "[hidden]"

// New returns an entry without changes.
func New(action string, t Type, resource string) Entry {
	e := Entry{Action: action, Type: t, Resource: resource}
	if t == Topic {
		e.Topic = resource
	}
	return e
}

// Value returns v as the value of a [Change].
func Value(v any) *string { return new(fmt.Sprint(v)) }

// Add adds a change, unless the values are equal. Either may be nil.
func (e *Entry) Add(name string, before, after *string) {
	if !isEqual(before, after) {
		e.Changes = append(e.Changes, Change{name, before, after})
	}
}

func isEqual(a, b *string) bool { return a == b || a != nil && b != nil && *a == *b }

// Compare adds a change for each key in which two sets of values differ. It hides the values of the
// keys for which isSecret reports true. isSecret may be nil.
func (e *Entry) Compare(before, after map[string]string, isSecret func(key string) bool) {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		c := Change{key, valueIn(before, key), valueIn(after, key)}
		if isEqual(c.Old, c.New) {
			continue
		}
		if isSecret != nil && isSecret(key) {
			c.Old, c.New = hide(c.Old), hide(c.New)
		}
		e.Changes = append(e.Changes, c)
	}
}

func valueIn(values map[string]string, key string) *string {
	if v, ok := values[key]; ok {
		return &v
	}
	return nil
}

func hide(value *string) *string {
	if value == nil {
		return nil
	}
	return new(Hidden)
}

// Fields returns the fields of a struct for [Entry.Compare], by their JSON names. Values other than
// strings are JSON. It panics if v is not encoded as an object or null.
func Fields(v any) map[string]string {
	var raw map[string]json.RawMessage
	b, err := json.Marshal(v)
	if err == nil {
		err = json.Unmarshal(b, &raw)
	}
	if err != nil {
		panic(fmt.Sprintf("audit: the fields of a %T: %v", v, err))
	}
	fields := make(map[string]string, len(raw))
	for name, value := range raw {
		var text string
		if json.Unmarshal(value, &text) != nil {
			text = string(value)
		}
		fields[name] = text
	}
	return fields
}

// BriefChanges is how many changes of an entry a table shows, unless it is wide.
const BriefChanges = 3

// ChangesText says key=value for a value that is new, and key: old → new for any other. It counts
// the changes beyond limit.
func (e *Entry) ChangesText(limit int) string {
	changes := e.Changes[:min(len(e.Changes), limit)]
	var parts []string
	for _, c := range changes {
		if c.Old == nil && c.New != nil {
			parts = append(parts, c.Name+"="+*c.New)
		} else {
			parts = append(parts, fmt.Sprintf("%s: %s → %s", c.Name, *cmp.Or(c.Old, new("none")), *cmp.Or(c.New, new("none"))))
		}
	}
	if rest := len(e.Changes) - len(changes) + e.Omitted; rest > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", rest))
	}
	return strings.Join(parts, ", ")
}

// Limits of an entry, in bytes.
const (
	maxTextBytes    = 1024
	maxChangesBytes = 16 << 10
	changeOverhead  = 32 // of the JSON around a change's texts
)

// Sanitized returns the entry with bounded size, and with escapes in place of control characters.
// So no text of a user can begin a line in a log or a terminal.
func (e Entry) Sanitized() Entry {
	for _, text := range []*string{&e.Principal, &e.Address, &e.ClientID, &e.Via, &e.Action, &e.Resource, &e.Topic} {
		*text = Sanitize(*text)
	}
	all, bytes := e.Changes, 0
	e.Changes = nil
	for i, c := range all {
		c.Name = Sanitize(c.Name)
		bytes += changeOverhead + len(c.Name)
		for _, value := range []**string{&c.Old, &c.New} {
			if *value != nil {
				*value = new(Sanitize(**value))
				bytes += len(**value)
			}
		}
		if bytes > maxChangesBytes {
			e.Omitted += len(all) - i
			break
		}
		e.Changes = append(e.Changes, c)
	}
	return e
}

// Sanitize returns a text of bounded size without control characters. It truncates twice, since
// escapes make a text longer.
func Sanitize(text string) string {
	return truncate(quote.Text(truncate(text, maxTextBytes)), maxTextBytes)
}

func truncate(text string, maxBytes int) string {
	const ellipsis = "…"
	if len(text) <= maxBytes {
		return text
	}
	end := maxBytes - len(ellipsis)
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + ellipsis
}
