package controller

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/lists"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// uncleanKey is a setting that changes partitions at once, as minISRKey does.
const uncleanKey = "unclean.leader.election.enable"

// maxConfigValue is how long a value may be, in bytes. Apache's nodes and clients read no longer
// strings. Those of a request are never longer, but a list to which requests append may become so.
const maxConfigValue = math.MaxInt16

// A resourceKey names a resource of a request about configurations.
type resourceKey struct {
	kind kmsg.ConfigResourceType
	name string
}

// alterConfigs replaces all settings of each resource. Source:
// ConfigurationControlManager.legacyAlterConfigs.
func (t *turn) alterConfigs(req *kmsg.AlterConfigsRequest) answer {
	resp, dry := req.ResponseKind().(*kmsg.AlterConfigsResponse), t.dryIf(req.ValidateOnly)
	resp.Resources = alterEach[kmsg.AlterConfigsResponseResource](len(req.Resources),
		func(i int) resourceKey {
			return resourceKey{req.Resources[i].ResourceType, req.Resources[i].ResourceName}
		},
		func(i int, key resourceKey) error { return dry.replaceConfig(key, req.Resources[i].Configs) })
	return reply(resp)
}

// incrementalAlterConfigs changes single keys of each resource.
// Source: ConfigurationControlManager.incrementalAlterConfigs.
func (t *turn) incrementalAlterConfigs(req *kmsg.IncrementalAlterConfigsRequest) answer {
	resp, dry := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse), t.dryIf(req.ValidateOnly)
	resp.Resources = alterEach[kmsg.IncrementalAlterConfigsResponseResource](len(req.Resources),
		func(i int) resourceKey {
			return resourceKey{req.Resources[i].ResourceType, req.Resources[i].ResourceName}
		},
		func(i int, key resourceKey) error { return dry.changeConfig(key, req.Resources[i].Configs) })
	return reply(resp)
}

// An alterResult is the result for one resource. It has the same fields in both APIs.
type alterResult interface {
	kmsg.AlterConfigsResponseResource | kmsg.IncrementalAlterConfigsResponseResource
}

// alterEach calls alter for each of a request's n resources, in order, and returns the results. It
// refuses a resource that the request names more than once.
func alterEach[R alterResult](n int, keyOf func(i int) resourceKey, alter func(i int, key resourceKey) error) []R {
	times := map[resourceKey]int{}
	for i := range n {
		times[keyOf(i)]++
	}
	results := make([]R, n)
	for i := range n {
		key := keyOf(i)
		err := onlyOnce(times[key])
		if err == nil {
			err = alter(i, key)
		}
		r := kmsg.NewAlterConfigsResponseResource()
		r.ResourceType, r.ResourceName = key.kind, key.name
		r.ErrorCode, r.ErrorMessage = codeOf(err)
		results[i] = R(r)
	}
	return results
}

func onlyOnce(times int) error {
	if times > 1 {
		return refuse(kerr.InvalidRequest, "Each resource must appear at most once.")
	}
	return nil
}

// dryIf returns a turn whose records are dropped if only is true, and else t.
func (t *turn) dryIf(only bool) *turn {
	if only {
		dry := newTurn(t.world, t.image(), t.now)
		dry.asker = t.asker
		return dry
	}
	return t
}

func (t *turn) replaceConfig(key resourceKey, configs []kmsg.AlterConfigsRequestResourceConfig) error {
	next := map[string]string{}
	for _, c := range configs {
		if c.Value == nil {
			return refuse(kerr.InvalidConfig, "Null value not supported for %s", c.Name)
		}
		if _, twice := next[c.Name]; twice {
			return refuse(kerr.InvalidRequest, "Error due to duplicate config keys")
		}
		next[c.Name] = *c.Value
	}
	return t.setConfig(key, next, nil)
}

func (t *turn) changeConfig(key resourceKey, configs []kmsg.IncrementalAlterConfigsRequestResourceConfig) error {
	next := maps.Clone(t.settingsOf(resource(key)))
	if next == nil {
		next = map[string]string{}
	}
	named := make(map[string]bool, len(configs))
	for _, c := range configs {
		if named[c.Name] {
			return refuse(kerr.InvalidRequest, "Error due to duplicate config keys")
		}
		named[c.Name] = true
		if err := t.applyOp(key, next, &c); err != nil {
			return err
		}
		if len(next[c.Name]) > maxConfigValue {
			return refuse(kerr.InvalidConfig, "The configuration value cannot be added because it exceeds the maximum value size of %d bytes.", maxConfigValue)
		}
	}
	return t.setConfig(key, next, named)
}

// applyOp applies one operation to the settings of a resource.
func (t *turn) applyOp(key resourceKey, next map[string]string, c *kmsg.IncrementalAlterConfigsRequestResourceConfig) error {
	if c.Op == kmsg.IncrementalAlterConfigOpDelete {
		delete(next, c.Name)
		return nil
	}
	if c.Value == nil {
		return refuse(kerr.InvalidRequest, "Null value not supported for %s", c.Name)
	}
	if c.Op == kmsg.IncrementalAlterConfigOpSet {
		next[c.Name] = *c.Value
		return nil
	}
	adds := c.Op == kmsg.IncrementalAlterConfigOpAppend
	if !adds && c.Op != kmsg.IncrementalAlterConfigOpSubtract {
		return refuse(kerr.InvalidRequest, "Unknown operation %d on %s", c.Op, c.Name)
	}
	if k := config.Find(key.kind, c.Name); k == nil || k.Type != config.List {
		word := map[bool]string{true: "APPEND", false: "SUBTRACT"}[adds]
		return refuse(kerr.InvalidConfig, "Can't %s to key %s because its type is not LIST.", word, c.Name)
	}
	list, items := lists.Split(t.listValue(key, next, c.Name)), lists.Split(*c.Value)
	named := make(map[string]bool, len(items)) // either list may be long
	for _, item := range items {
		named[item] = true
	}
	if adds {
		for _, item := range list {
			delete(named, item) // it is there already
		}
		for _, item := range items {
			if named[item] {
				list = append(list, item)
				delete(named, item)
			}
		}
	} else {
		list = slices.DeleteFunc(list, func(item string) bool { return named[item] })
	}
	next[c.Name] = strings.Join(list, ",")
	return nil
}

// listValue returns the list that an operation changes: what is set on the resource, or else the
// default.
func (t *turn) listValue(key resourceKey, next map[string]string, name string) string {
	if v, ok := next[name]; ok {
		return v
	}
	switch key.kind {
	case kmsg.ConfigResourceTypeTopic:
		return t.config.WithDynamic(nil, t.image().Config(metadata.ClusterDefaults)).Topic(nil).String(name)
	case kmsg.ConfigResourceTypeBroker:
		if k, ok := config.Lookup(name); ok && k.Name == name {
			return t.config.String(name)
		}
	}
	return ""
}

func resource(key resourceKey) metadata.Resource {
	return metadata.Resource{Type: metadata.ResourceType(key.kind), Name: key.name}
}

// settingsOf returns the settings of a resource that are in force.
func (t *turn) settingsOf(r metadata.Resource) map[string]string {
	if r == metadata.ClusterDefaults {
		return t.image().ClusterSettings()
	}
	return t.image().Config(r)
}

// setConfig emits what gives a resource the settings in next. Keys in named were in the request. On
// brokers they are written even without a change: then a broker reads again what they point to
// (KAFKA-14136).
func (t *turn) setConfig(key resourceKey, next map[string]string, named map[string]bool) error {
	r := resource(key)
	if err := t.checkResource(key); err != nil {
		return err
	}
	if r.Type == metadata.GroupConfig {
		t.copyWholeJobs(r.Name, next, named)
	}
	if err := t.validateConfig(key, next); err != nil {
		return err
	}
	old, wasChosen := t.image().Config(r), t.image().MinISRChosen()
	stored, chosen, err := t.storedSettings(r, next, named)
	if err != nil {
		return err
	}
	if err := t.policies().checkConfig(r, next); err != nil {
		return err
	}
	if r.Type == metadata.BrokerConfig {
		t.policyCheck = nil
	}
	if named == nil && chosen != wasChosen { // the audit trail goes by the records of settings
		named = map[string]bool{minISRKey: true}
	}
	minor := metadata.SettingsBytes(next) <= minorSettingsBytes
	if err := t.admit(r.Object(), minor, func() { t.emitConfig(r, old, stored, named) }); err != nil {
		return err
	}
	t.noteMinISRChosen(chosen)
	if old[minISRKey] != stored[minISRKey] || chosen != wasChosen {
		t.minISRChanged(key)
	}
	if old[uncleanKey] != next[uncleanKey] {
		t.elections(departure{remove: nobody, unclean: nobody}, leaderless)
	}
	return nil
}

// emitConfig emits the records of setConfig.
func (t *turn) emitConfig(r metadata.Resource, old, next map[string]string, named map[string]bool) {
	for _, name := range slices.Sorted(maps.Keys(next)) {
		again := r.Type == metadata.BrokerConfig && named[name]
		if was, ok := old[name]; !ok || was != next[name] || again {
			value := next[name]
			t.emit(&records.ConfigRecord{ResourceType: int8(r.Type), ResourceName: r.Name, Name: name, Value: &value})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(old)) {
		if _, kept := next[name]; !kept {
			t.emit(&records.ConfigRecord{ResourceType: int8(r.Type), ResourceName: r.Name, Name: name})
		}
	}
}

// checkResource returns an error unless the resource exists.
func (t *turn) checkResource(key resourceKey) error {
	switch key.kind {
	case kmsg.ConfigResourceTypeTopic:
		if err := checkTopicName(key.name); err != nil {
			return err
		}
		_, err := t.topicFor(key.name)
		return err
	case kmsg.ConfigResourceTypeBroker:
		id, all, err := config.ParseBrokerResource(key.name)
		if err != nil || all {
			return err
		}
		if t.image().Broker(id) == nil {
			return refuse(kerr.BrokerIDNotRegistered, "No broker with id %d found.", id)
		}
		return nil
	case kmsg.ConfigResourceTypeGroupConfig, kmsg.ConfigResourceTypeClientMetrics:
		if key.name == "" {
			return refuse(kerr.InvalidRequest, "Default resources of this type are not allowed.")
		}
		return nil
	}
	return refuse(kerr.InvalidRequest, "Configurations of resource type %d are not kept by the controller.", key.kind)
}

func (t *turn) validateConfig(key resourceKey, next map[string]string) error {
	c := t.config.WithDynamic(t.image().Config(metadata.BrokerResource(t.nodeID)), t.image().Config(metadata.ClusterDefaults))
	switch key.kind {
	case kmsg.ConfigResourceTypeTopic:
		if err := c.ValidateRemoteEnd(t.image().Config(metadata.TopicResource(key.name)), next); err != nil {
			return err
		}
		return t.checkTopicConfig(c, next)
	case kmsg.ConfigResourceTypeBroker:
		return c.ValidateBroker(next, key.name != "")
	case kmsg.ConfigResourceTypeGroupConfig:
		return t.checkGroupConfig(c, key.name, next)
	}
	_, err := config.ParseClientMetrics(next)
	return err
}
