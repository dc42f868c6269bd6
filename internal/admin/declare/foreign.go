package declare

import (
	"cmp"
	"context"
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"ottla/internal/admin"
	"ottla/internal/config/foreign"
)

// An export has the settings as its cluster names them, so that it can be applied there again.
// Settings are translated when they are applied to ottla, regardless of the file's origin.

// begin prepares an export or a plan: it asks which APIs the cluster serves.
func (c *Cluster) begin(ctx context.Context) (err error) {
	c.topicNotes = foreign.Report{}
	c.apis, err = c.admin.APIs(ctx)
	return err
}

// canList reports whether the cluster has the API that lists a kind of resource.
func (c *Cluster) canList(key string) bool {
	switch key {
	case "groups":
		return c.apis.Lists(kmsg.ConfigResourceTypeGroupConfig)
	case "clientMetrics":
		return c.apis.Lists(kmsg.ConfigResourceTypeClientMetrics)
	case quotasKey:
		return c.apis.Has(kmsg.DescribeClientQuotas)
	case aclsKey:
		return c.apis.Has(kmsg.DescribeACLs)
	case usersKey:
		return c.apis.Has(kmsg.DescribeUserSCRAMCredentials)
	}
	return true
}

const inheritedKey = "inheritedConfig"

// exportInherited returns the inherited values that decide which records a topic of another broker
// keeps, where ottla's defaults differ. It notes how the topic would differ in ottla otherwise.
func (c *Cluster) exportInherited(d described) *yaml.Node {
	node := newMapping()
	if c.apis.IsOttla() {
		return node
	}
	source := foreign.Settings{}
	for key := range d.entries {
		if text, own := d.own(key); text != nil {
			source[key] = foreign.Setting{Value: *text, Own: own}
		}
	}
	translated, notes := foreign.Translate(d.Kind, source)
	for _, n := range notes {
		if _, kept := translated[n.Key]; source[n.Key].Own || !kept {
			c.topicNotes.Add(d.Name, "in ottla, "+n.Text)
		}
	}
	for _, key := range translated.InheritedDifferences() {
		put(node, key, plainNode(admin.ForPeople(d.Kind, key, translated[key].Value)))
	}
	return node
}

// settingsOf returns the settings that a topic is to have. Only ottla needs the inherited ones.
func (p *planner) settingsOf(t topic) settings {
	all := settings{}
	if p.apis.IsOttla() {
		maps.Copy(all, t.inherited)
	}
	maps.Copy(all, t.settings)
	return all
}

// translate returns the declared settings of a resource in the cluster's terms, and notes how they
// differ.
func (p *planner) translate(r admin.Resource, declared settings) settings {
	if !p.apis.IsOttla() {
		return declared
	}
	source := foreign.Settings{}
	var anywhere value // stands for the place of a renamed key
	for key, s := range declared {
		if source[key] = (foreign.Setting{Value: s.text, Own: true}); s.at.isSet() {
			anywhere = s.at
		}
	}
	translated, notes := foreign.Translate(r.Kind, source)
	for _, n := range notes {
		if r.Kind == kmsg.ConfigResourceTypeTopic {
			p.topicNotes.Add(r.Name, n.Text)
		} else {
			p.notef("%s: %s", r, n.Text)
		}
	}
	all := settings{}
	for key, s := range translated {
		if s.Own {
			all[key] = setting{cmp.Or(declared[key].at, anywhere), s.Value}
		}
	}
	return all
}

// translateFor is [planner.translate] for a resource that exists. Brokers store any key, so one may
// have a foreign key already. That stays as it is declared.
func (p *planner) translateFor(actual described, declared settings) settings {
	stored, others := settings{}, settings{}
	for key, s := range declared {
		if _, set := actual.own(key); set && isUnknownBrokerKey(actual.Kind, key) {
			stored[key] = s
		} else {
			others[key] = s
		}
	}
	maps.Copy(stored, p.translate(actual.Resource, others))
	return stored
}
