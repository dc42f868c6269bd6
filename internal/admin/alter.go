package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
)

// A Change is one setting that was, or with DryRun would be, changed.
type Change struct {
	Resource string  `json:"resource" doc:"topic hello, broker 1, cluster, group g or client-metrics m"`
	Key      string  `json:"key"`
	Old      *string `json:"old" doc:"the previous value; null if there was none, or it is a secret"`
	New      *string `json:"new" doc:"null if the setting is removed and the default applies; **** for a secret"`
	DryRun   bool    `json:"dry_run,omitempty"`
}

// FromHuman returns the value that a broker takes for a setting. Times and sizes may have units. A
// key that is not in our table stays as it is, because the broker may be newer.
func FromHuman(kind kmsg.ConfigResourceType, key, text string) (string, error) {
	if k := config.Find(kind, key); k != nil && k.Name == key {
		return k.FromHuman(text)
	}
	return text, nil
}

// ForPeople returns a time or a size with a unit, if [FromHuman] reads that back.
func ForPeople(kind kmsg.ConfigResourceType, key, text string) string {
	if k := config.Find(kind, key); k != nil && k.Name == key {
		return k.ForPeople(text)
	}
	return text
}

// Alter sets values and drops keys of a resource, all or none. With dryRun the broker only checks
// them. The notes, each a sentence without a full stop, name settings that have no effect.
func (c *Cluster) Alter(ctx context.Context, r Resource, values map[string]string, drop []string, dryRun bool) (changes []Change, notes []string, err error) {
	before := map[string]*string{}
	if settings, err := c.Settings(ctx, r, nil); err == nil { // without it, the old values are not shown
		for _, s := range settings {
			before[s.Key] = s.Value
		}
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.ValidateOnly = dryRun
	rr := kmsg.NewIncrementalAlterConfigsRequestResource()
	rr.ResourceType, rr.ResourceName = r.Kind, r.Name
	add := func(key string, value *string, op kmsg.IncrementalAlterConfigOp) {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Value, c.Op = key, value, op
		rr.Configs = append(rr.Configs, c)
		if value != nil && r.Kind == kmsg.ConfigResourceTypeBroker { // the output may end in a log
			value = new(config.Shown(key, *value))
		}
		changes = append(changes, Change{r.String(), key, before[key], value, dryRun})
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		add(key, kmsg.StringPtr(values[key]), kmsg.IncrementalAlterConfigOpSet)
	}
	for _, key := range drop {
		add(key, nil, kmsg.IncrementalAlterConfigOpDelete)
	}
	req.Resources = append(req.Resources, rr)
	to, err := c.requestorFor(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, nil, Failed("change "+r.String(), err, "", "")
	}
	for _, answer := range resp.Resources {
		if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
			message := deref(answer.ErrorMessage)
			return nil, nil, Failed("change "+r.String(), err, message, cmp.Or(nearTopicKey(message), r.hint(err)))
		}
	}
	return changes, r.withoutEffect(values), nil
}

// withoutEffect says of which settings the broker takes note, and does nothing else.
func (r Resource) withoutEffect(values map[string]string) (notes []string) {
	for _, k := range config.Keys(r.Kind) {
		if _, set := values[k.Name]; set && (k.State == config.Ignored || k.State == config.NotYet) {
			notes = append(notes, fmt.Sprintf("the setting %s has no effect in ottla: %s", k.Name, k.Why))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if _, known := config.Lookup(name); !known && r.Kind == kmsg.ConfigResourceTypeBroker { // which takes any, as Kafka's does
			near := NearKey(r.Kind, name)
			if near != "" {
				near = "; " + near
			}
			notes = append(notes, fmt.Sprintf("the setting %s has no effect: it is not a broker configuration key%s", name, near))
		}
	}
	return notes
}

// NearKey asks for the key of which name is probably a typing error. It is empty if none is
// similar.
func NearKey(kind kmsg.ConfigResourceType, name string) string {
	var names []string
	for _, k := range config.Keys(kind) {
		names = append(names, k.Name)
	}
	if near := config.Suggest(name, names); near != "" {
		return "did you mean " + near + "?"
	}
	return ""
}

// nearTopicKey suggests a key if the message of a broker complains about an unknown one, else "".
func nearTopicKey(message string) string {
	_, name, ok := strings.Cut(message, "Unknown topic config name: ")
	if !ok {
		return ""
	}
	return NearKey(kmsg.ConfigResourceTypeTopic, name)
}
