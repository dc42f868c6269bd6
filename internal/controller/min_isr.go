package controller

import (
	"maps"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

const minISRKey = config.MinISRKey

// A minISRRule gives a topic's min.insync.replicas for each replication factor. It is the value
// that is set, or 0 if that follows the factor.
type minISRRule int

func (r minISRRule) of(factor int) int {
	if r == 0 {
		return metadata.MinISROf(factor)
	}
	return int(r)
}

// minISR returns the rule of a topic.
func (t *turn) minISR(topic string) minISRRule {
	img := t.image()
	text, set := t.dynamicSetting(minISRKey, metadata.TopicResource(topic))
	if !set && !img.HasMinISRPlaceholder() {
		text, set = t.dynamicSetting(minISRKey, metadata.ClusterDefaults)
	}
	switch {
	case set:
		n, _ := strconv.Atoi(text) // it has passed validation
		return minISRRule(n)
	case t.config.IsSet(minISRKey) && !img.HasMinISRPlaceholder():
		return minISRRule(t.config.Int(minISRKey))
	case img.HasDefaultMinISR():
		return 0
	}
	return 1
}

// pinnedMinISR returns the records that make this node's min.insync.replicas the cluster's. The ELR
// depends on it, so it must be the same on all brokers.
func (t *turn) pinnedMinISR() []records.Message {
	value := t.config.String(minISRKey)
	pinned := []records.Message{clusterMinISRRecord(value)}
	if t.config.IsSet(minISRKey) && value == metadata.MinISRPlaceholder {
		pinned = append(pinned, metadata.MinISRChosenRecord(true))
	}
	return pinned
}

func clusterMinISRRecord(value string) *records.ConfigRecord {
	return &records.ConfigRecord{ResourceType: int8(metadata.BrokerConfig), Name: minISRKey, Value: &value}
}

// pinMinISR sets min.insync.replicas for the cluster, and removes it from single brokers.
func (t *turn) pinMinISR() {
	if _, ok := t.image().ConfigValue(minISRKey, metadata.ClusterDefaults); !ok {
		t.noteMinISRChosen(false)
		for _, r := range t.pinnedMinISR() {
			t.emit(r)
		}
	}
	for b := range t.image().Brokers() {
		if _, ok := t.image().ConfigValue(minISRKey, metadata.BrokerResource(b.ID)); ok {
			t.emit(&records.ConfigRecord{ResourceType: int8(metadata.BrokerConfig), ResourceName: metadata.BrokerResource(b.ID).Name, Name: minISRKey})
		}
	}
}

// adoptMinISR replaces the cluster's placeholder if a node's file sets min.insync.replicas, so that
// all nodes obey that file.
//
// Before the upgrade no value changes. If this controller's file has the key, then the stored value
// is that of the file, or an administrator has lowered it. Either way it is chosen.
func (t *turn) adoptMinISR() {
	if !t.image().HasMinISRPlaceholder() {
		return
	}
	n, set := t.fileSetting(minISRKey)
	switch value, upgraded := strconv.Itoa(n), t.image().HasDefaultMinISR(); {
	case !set:
	case value == metadata.MinISRPlaceholder, !upgraded && t.config.IsSet(minISRKey):
		t.noteMinISRChosen(true)
		t.minISRChanged(resourceKey{kind: kmsg.ConfigResourceTypeBroker})
	case upgraded:
		t.emit(clusterMinISRRecord(value))
	}
}

func (t *turn) noteMinISRChosen(chosen bool) {
	if chosen != t.image().MinISRChosen() {
		t.emit(metadata.MinISRChosenRecord(chosen))
	}
}

// chosenSettings returns the cluster's settings without a placeholder, whether or not that is in
// force.
func chosenSettings(img *metadata.Image) map[string]string {
	settings := maps.Clone(img.Config(metadata.ClusterDefaults))
	if img.HasMinISRPlaceholder() {
		delete(settings, minISRKey)
	}
	return settings
}

// storedSettings returns what to store for a resource that is to have the settings in next, and
// whether the cluster then has a min.insync.replicas of 1 by choice. named is as for setConfig.
//
// While there is an ELR, the key cannot be set on a single broker, and the cluster always stores a
// value (KIP-966).
func (t *turn) storedSettings(r metadata.Resource, next map[string]string, named map[string]bool) (stored map[string]string, chosen bool, err error) {
	img := t.image()
	value, has := next[minISRKey]
	_, had := img.Config(r)[minISRKey]
	switch {
	case r.Type == metadata.BrokerConfig && r != metadata.ClusterDefaults && has && t.elr():
		return nil, false, refuse(kerr.InvalidConfig, "Broker-level min.insync.replicas cannot be altered while ELR is enabled.")
	case r != metadata.ClusterDefaults:
		return next, img.MinISRChosen(), nil
	case has:
		inRequest := named == nil || named[minISRKey]
		return next, value == metadata.MinISRPlaceholder && (inRequest || img.MinISRChosen()), nil
	case !had || !t.elr():
		return next, false, nil
	case !img.CanUnsetMinISR():
		return nil, false, refuse(kerr.InvalidConfig, "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.")
	}
	stored = maps.Clone(next)
	stored[minISRKey] = metadata.MinISRPlaceholder
	return stored, false, nil
}

// minISRChanged removes the ELR of partitions whose ISR is large enough now.
func (t *turn) minISRChanged(key resourceKey) {
	if !t.elr() {
		return
	}
	var changes []*records.PartitionChangeRecord
	for topic := range t.image().Topics() {
		if key.kind == kmsg.ConfigResourceTypeTopic && topic.Name != key.name {
			continue
		}
		for id, p := range topic.Partitions() {
			if len(p.ELR) == 0 && len(p.LastKnownELR) == 0 {
				continue
			}
			if r := t.change(topic, id).record(); r != nil {
				changes = append(changes, r)
			}
		}
	}
	for _, r := range changes {
		t.emit(r)
	}
}
