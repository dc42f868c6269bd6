package backup

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/config/foreign"
)

// A backup is restored into ottla, so that of another broker has translated settings.

// partAPIs has the API without which a part cannot be read.
var partAPIs = map[Part]kmsg.Key{PartUsers: kmsg.DescribeUserSCRAMCredentials, PartACLs: kmsg.DescribeACLs, PartQuotas: kmsg.DescribeClientQuotas}

// Notes returns what [Reader.Take] has translated or left out, each a sentence without a full stop.
func (r *Reader) Notes() []string { return append(r.topicNotes.Lines(), r.notes...) }

func (r *Reader) notef(format string, args ...any) {
	r.notes = append(r.notes, fmt.Sprintf(format, args...))
}

// topicConfigs returns the overrides to save. Those of another broker's topic include the inherited
// values that decide which records it keeps, where ottla's defaults differ.
func (r *Reader) topicConfigs(described kadm.ResourceConfig) map[string]string {
	source := foreign.Settings{}
	for _, c := range described.Configs {
		if c.Value != nil && !admin.NamesReplicas(c.Key) {
			source[c.Key] = foreign.Setting{Value: *c.Value, Own: c.Source == kmsg.ConfigSourceDynamicTopicConfig}
		}
	}
	if r.apis.IsOttla() {
		return ownValues(source)
	}
	translated, notes := foreign.Translate(kmsg.ConfigResourceTypeTopic, source)
	for _, n := range notes {
		r.topicNotes.Add(described.Name, n.Text)
	}
	configs := ownValues(translated)
	for _, key := range translated.InheritedDifferences() {
		configs[key] = translated[key].Value
	}
	return configs
}

// translate returns the values to save of a resource other than a topic.
func (r *Reader) translate(s Settings) map[string]string {
	source := foreign.Settings{}
	for key, value := range s.Values {
		source[key] = foreign.Setting{Value: value, Own: true}
	}
	translated, notes := foreign.Translate(s.Resource().Kind, source)
	for _, n := range notes {
		r.notef("%s: %s", s.Resource(), n.Text)
	}
	return ownValues(translated)
}

func ownValues(settings foreign.Settings) map[string]string {
	values := map[string]string{}
	for key, s := range settings {
		if s.Own {
			values[key] = s.Value
		}
	}
	return values
}

// settingsResources lists the groups and client metrics subscriptions, as far as the cluster can.
func (r *Reader) settingsResources(ctx context.Context) ([]admin.Resource, error) {
	switch {
	case r.apis.Lists(kmsg.ConfigResourceTypeGroupConfig):
		return r.resources(ctx, kmsg.ConfigResourceTypeGroupConfig, kmsg.ConfigResourceTypeClientMetrics)
	case r.apis.Lists(kmsg.ConfigResourceTypeClientMetrics):
		r.notef("the settings of groups are left out: the cluster has no API that lists them")
		return r.resources(ctx, kmsg.ConfigResourceTypeClientMetrics)
	}
	r.notef("the settings of groups and client metrics are left out: the cluster has no API that lists them")
	return nil, nil
}

// topicResources lists all topics, or the visible ones of a cluster before Kafka 4.1.
func (r *Reader) topicResources(ctx context.Context) (resources []admin.Resource, err error) {
	if r.apis.Lists(kmsg.ConfigResourceTypeTopic) {
		return r.resources(ctx, kmsg.ConfigResourceTypeTopic)
	}
	r.notef("topics that ACLs hide from this user, if any, are left out: the cluster has no API that lists them")
	topics, err := r.admin.ListTopics(ctx)
	for _, name := range topics.Names() {
		resources = append(resources, admin.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: name})
	}
	return resources, admin.Failed("list topics", err, "", "")
}
