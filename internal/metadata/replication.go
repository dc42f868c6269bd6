package metadata

import (
	"iter"
	"maps"
	"strconv"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// This file has the defaults of default.replication.factor and min.insync.replicas. They are
// functions of the metadata, so a controller and a leader that have applied the same records agree.

// What the fault model needs, and what topics get by default.
const (
	SafeReplicas = 3
	SafeMinISR   = 2
)

const (
	minISRKey = "min.insync.replicas"
	// MinISRPlaceholder is Kafka's default, see [Image.HasMinISRPlaceholder].
	MinISRPlaceholder = "1"

	// Names of settings of levelResource. A topic id follows the prefix.
	minISRChosenKey = "ottla.min.insync.replicas.chosen"
	growingPrefix   = "ottla.growing/"
)

// UsableBrokers returns how many registered brokers take new replicas. Fenced ones do.
func (img *Image) UsableBrokers() (n int) {
	for b := range img.Brokers() {
		if !b.Cordoned() {
			n++
		}
	}
	return n
}

// HasDefaultReplicas reports whether the replication factors that are not set follow the number of
// brokers. The level need not be in force, since Apache Kafka's nodes serve any factor.
func (img *Image) HasDefaultReplicas() bool { return img.ottlaVersion >= protocol.OttlaVersion4 }

// DefaultReplicas returns the replication factor of a new topic, if no setting has one.
func (img *Image) DefaultReplicas() int {
	if !img.HasDefaultReplicas() {
		return 1
	}
	return max(1, min(img.UsableBrokers(), SafeReplicas))
}

// HasDefaultMinISR reports whether a min.insync.replicas that is not set follows the replication
// factor, see [MinISROf]. It does not while a node of Apache Kafka is registered. Such a leader
// would commit alone, while the controller keeps the other replicas eligible (KIP-966).
func (img *Image) HasDefaultMinISR() bool { return img.AtLatestLevel() }

// DefaultMinISR returns min.insync.replicas for a replication factor, if no setting has one.
func (img *Image) DefaultMinISR(factor int) int {
	if !img.HasDefaultMinISR() {
		return 1
	}
	return MinISROf(factor)
}

// MinISROf returns the min.insync.replicas that suits a replication factor: two disks for each
// record, if one replica can then still be away.
func MinISROf(factor int) int {
	if factor >= SafeReplicas {
		return SafeMinISR
	}
	return 1
}

// Factor returns the replication factor of a partition. Replicas that a reassignment adds count
// when it has ended, so writes never wait for their copy.
func (p *Partition) Factor() int { return len(p.Replicas) - len(p.Adding) }

// Factor returns the lowest replication factor of a topic's partitions.
func (t *Topic) Factor() (n int) {
	for _, p := range t.Partitions() {
		if n == 0 || p.Factor() < n {
			n = p.Factor()
		}
	}
	return n
}

// HasMinISRPlaceholder reports whether the cluster's min.insync.replicas is stored only because the
// ELR needs one value on all nodes (KIP-966). An administrator has chosen any other value than
// Kafka's default, and that one if [MinISRChosenRecord] says so.
func (img *Image) HasMinISRPlaceholder() bool {
	return img.Config(ClusterDefaults)[minISRKey] == MinISRPlaceholder && !img.minISRChosen
}

// MinISRChosen reports what the last [MinISRChosenRecord] has said.
func (img *Image) MinISRChosen() bool { return img.minISRChosen }

// MinISRChosenRecord returns the record that says whether an administrator has chosen 1 as the
// cluster's min.insync.replicas.
func MinISRChosenRecord(chosen bool) *records.ConfigRecord {
	if !chosen {
		return jsonRecord[bool](minISRChosenKey, nil)
	}
	return jsonRecord(minISRChosenKey, &chosen)
}

// ClusterSettings returns the dynamic settings of all brokers that are in force: those of
// [ClusterDefaults], less a placeholder whose place the default has taken. The caller must not
// change the map.
func (img *Image) ClusterSettings() map[string]string {
	settings := img.Config(ClusterDefaults)
	if img.HasDefaultMinISR() && img.HasMinISRPlaceholder() {
		settings = maps.Clone(settings)
		delete(settings, minISRKey)
	}
	return settings
}

// CanUnsetMinISR reports whether clients see a placeholder as a key that is not set. That needs
// every controller to note it when a client sets the same value.
func (img *Image) CanUnsetMinISR() bool { return len(img.NodesWithout(protocol.OttlaVersion4)) == 0 }

// ChangesMinISR reports whether the delta may change min.insync.replicas without changing a
// setting.
func (d *Delta) ChangesMinISR() bool {
	return d.prev.HasDefaultMinISR() != d.next.HasDefaultMinISR() || d.prev.minISRChosen != d.next.minISRChosen
}

// GrowingRecord returns the record that lets a topic get more replicas until a time, as brokers
// join. The zero time ends that.
func GrowingRecord(topicID uuid.UUID, until time.Time) *records.ConfigRecord {
	if until.IsZero() {
		return jsonRecord[int64](growingPrefix+topicID.String(), nil)
	}
	return jsonRecord(growingPrefix+topicID.String(), new(until.UnixMilli()))
}

// GrowingTopics yields the topics that have a [GrowingRecord], each with its time.
func (img *Image) GrowingTopics() iter.Seq2[*Topic, time.Time] {
	return func(yield func(*Topic, time.Time) bool) {
		for id, untilMs := range img.growing.All {
			if !yield(img.Topic(id), time.UnixMilli(untilMs)) {
				return
			}
		}
	}
}

// GrowsUntil returns the time of a topic's [GrowingRecord]. ok is false if it has none.
func (img *Image) GrowsUntil(topicID uuid.UUID) (until time.Time, ok bool) {
	untilMs, ok := img.growing.Get(topicID)
	return time.UnixMilli(untilMs), ok
}

// setGrowing applies a [GrowingRecord]. Apache Kafka keeps that of a deleted topic, which is
// dropped here.
func (d *Delta) setGrowing(key string, value *string) error {
	id, err := uuid.Parse(key)
	if err != nil {
		return err
	}
	if d.others = true; value == nil || d.topic(id) == nil {
		d.next.growing = d.next.growing.Delete(id)
		return nil
	}
	untilMs, err := strconv.ParseInt(*value, 10, 64)
	d.next.growing = d.next.growing.Set(id, untilMs)
	return err
}

func (img *Image) snapshotReplication(emit func(records.Message)) {
	if img.minISRChosen {
		emit(MinISRChosenRecord(true))
	}
	for topic, until := range img.GrowingTopics() {
		emit(GrowingRecord(topic.ID, until))
	}
}
