package controller

import (
	"time"

	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// A controller cannot know how many brokers will join a cluster, and so it waits for none. A topic
// with the default replication factor gets the replicas that there are brokers for, and the others
// when their brokers arrive.

// growthPeriod is how long a new topic gets more replicas by itself. A broker that comes later
// expands the cluster, and an administrator decides when, and how fast, old topics are copied.
const growthPeriod = 24 * time.Hour

// fileSetting returns the value of one of [config.ReplicationKeys] in this node's file, or else the
// highest one in the files of the brokers. set is false if none has the key.
func (t *turn) fileSetting(key string) (value int, set bool) {
	if t.config.IsSet(key) {
		return t.config.Int(key), true
	}
	for _, s := range t.sessions.of {
		for _, f := range s.fileSettings.Values {
			if f.Key == key && f.Value > 0 {
				value, set = max(value, int(f.Value)), true
			}
		}
	}
	return value, set
}

// defaultFactor returns the replication factor of a topic that is created without one, and whether
// an administrator has chosen it.
func (t *turn) defaultFactor() (factor int, chosen bool) {
	if factor, chosen = t.fileSetting(config.DefaultFactorKey); chosen {
		return factor, true
	}
	return t.image().DefaultReplicas(), false
}

// awaitsBrokers reports whether a topic that gets the default replication factor now should have
// more replicas. A lone node expects no others.
func (t *turn) awaitsBrokers() bool {
	factor, chosen := t.defaultFactor()
	isAlone := t.config.LoneNode() && factor == 1
	return !chosen && factor < metadata.SafeReplicas && !isAlone && t.image().HasDefaultReplicas()
}

// growTopics adds the replicas that topics lack because there were too few brokers.
func (t *turn) growTopics() {
	t.growInternalTopics()
	for topic, until := range t.image().GrowingTopics() {
		t.growNewTopic(topic, until)
	}
}

// growAfterReassignment continues a topic's growth, which has waited for a partition's
// reassignment. A new topic waits for those of all its partitions, so that it is planned once.
func (t *turn) growAfterReassignment(topic *metadata.Topic) {
	until, isGrowing := t.image().GrowsUntil(topic.ID)
	if records.IsClusterTopic(topic.Name) {
		t.growInternalTopics()
	} else if isGrowing && !isReassigning(topic) {
		t.growNewTopic(topic, until)
	}
}

func isReassigning(topic *metadata.Topic) bool {
	for _, p := range topic.Partitions() {
		if p.Reassigning() {
			return true
		}
	}
	return false
}

func (t *turn) growNewTopic(topic *metadata.Topic, until time.Time) {
	if t.now.After(until) || t.grow(topic, metadata.SafeReplicas) {
		t.endGrowth(topic)
	}
}

// endGrowth leaves the replication factor of a topic to the administrator.
func (t *turn) endGrowth(topic *metadata.Topic) {
	if _, isGrowing := t.image().GrowsUntil(topic.ID); isGrowing {
		t.emit(metadata.GrowingRecord(topic.ID, time.Time{}))
	}
}

// grow begins to give each partition factor replicas, or as many as there are active brokers. It
// reports whether all had that many already. A partition that is being reassigned has to wait, and
// so has one whose new replicas would be refused to an administrator.
func (t *turn) grow(topic *metadata.Topic, factor int) (complete bool) {
	if topic.Factor() >= factor {
		return true
	}
	brokers := t.placer()
	for id, p := range topic.Partitions() {
		replicas := brokers.extend(p.Replicas, factor, int(id))
		if !p.Reassigning() && len(replicas) > len(p.Replicas) {
			_ = t.reassign(topic.Name, id, replicas, true) // health names a topic that stays as it is
		}
	}
	return false
}
