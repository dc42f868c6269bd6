//go:build slow

package system

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
)

// topicDefaults are the settings that steps change, with the values that nodeSettings give them.
var topicDefaults = map[string]string{
	"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1", "local.retention.ms": "-2", "local.retention.bytes": "-2",
	"remote.storage.enable": "false", "remote.log.copy.disable": "false", "remote.log.delete.on.disable": "false",
}

// A topic is a name in a plan. It outlives the deletion and re-creation of the Kafka topic.
type topic struct {
	name     string
	spec     args
	history  *history
	settings map[string]*register
	// turn holds a token while a step changes the topic's settings, partitions or identity.
	turn chan struct{}

	// Guarded by history.mu.
	partitions []*partition
	borrowed   []int64 // see producer.borrowID
	inDoubt    bool    // a request that names the topic got no response, and may still take effect
}

// newTopic creates the topic that a line of the plan describes:
//
//	replicas     the brokers of partition 0; those of later partitions are rotated
//	partitions   how many, if more than one
//	keys         how many different ones producers use, if not ever new ones
//	segment      its size in bytes, if not segmentBytes
//	padded       its settings have white space around them, and include min.insync.replicas
//	shrinks      a step leaves it fewer than three replicas, see needsOwnMinISR
//	epoch        its first leader epoch, as for a topic that is restored
func newTopic(r *run, spec args) *topic {
	t := declareTopic(r, spec)
	c := r.newClient()
	defer c.close()
	c.create(t, spec.settings())
	for key, setting := range t.settings {
		setting.saved, setting.created = savedSetting(t, key), time.Now()
	}
	return t
}

// declareTopic adds a topic that has no partitions yet to the history.
func declareTopic(r *run, spec args) *topic {
	t := &topic{name: spec.text("name"), spec: spec, history: r.history, settings: map[string]*register{}, turn: make(chan struct{}, 1)}
	initial := maps.Clone(topicDefaults)
	maps.Copy(initial, spec.settings())
	for key, value := range initial {
		t.settings[key] = r.history.newRegister(key+" of topic "+t.name, value, func(c *client) (string, error) {
			if len(t.allPartitions()) == 0 {
				return "", errTopicDeleted
			}
			return c.describeConfig(t.name, key)
		})
	}
	return t
}

// newAbsentTopic returns a topic of the plan in a further cluster, where only a mirror creates it.
func newAbsentTopic(r *run, spec args) *topic {
	return declareTopic(r, args{"name=" + spec.text("name"), "replicas=" + r.allBrokers(),
		fmt.Sprint("delete.retention.ms=", cmp.Or(spec.int("delete.retention.ms"), int(tombstonesStay.Milliseconds())))})
}

// awaitTopics waits for a mirror to create the topics that a step names, and reports success.
func (r *run) awaitTopics(s step) bool {
	end := time.Now().Add(10 * time.Second)
	for _, t := range r.topics {
		for s.names(t.name) && len(t.allPartitions()) == 0 {
			if time.Now().After(end) || !r.sleep(100*time.Millisecond) {
				r.logf("skipped, as no mirror has created topic %s: %v", t.name, s)
				return false
			}
		}
	}
	return true
}

func (t *topic) partition(index int) *partition {
	return get(t.history, func() *partition { return t.partitions[index] })
}

func (t *topic) allPartitions() []*partition {
	return get(t.history, func() []*partition { return slices.Clone(t.partitions) })
}

func (t *topic) segmentBytes() int64 { return int64(cmp.Or(t.spec.int("segment"), segmentBytes)) }

func (t *topic) anyPartition(rng *rand.Rand) *partition { return pick(rng, t.allPartitions()...) }

// addPartitionLocked adds a partition to the history.
func (t *topic) addPartitionLocked(topicID [16]byte) {
	p := &partition{partitionID: partitionID{t.name, topicID, int32(len(t.partitions))}, topic: t}
	t.partitions, t.history.partitions = append(t.partitions, p), append(t.history.partitions, p)
}

// withTopic calls do with the step's topic and a client, once it is the step's turn.
func withTopic(r *run, s step, do func(*client, *topic)) {
	c, t := r.newClient(), r.topic(s.text("topic"))
	defer c.close()
	t.turn <- struct{}{}
	defer func() { <-t.turn }()
	do(c, t)
	r.history.update(func() { t.inDoubt = t.inDoubt || c.timeouts > 0 })
}

// keepIdentity rules out that a topic is deleted and created again from now on.
func (t *topic) keepIdentity() {
	t.turn <- struct{}{}
	defer func() { <-t.turn }()
	t.history.update(func() { t.inDoubt = true })
}

// create creates a topic, and waits until a broker knows its id.
func (c *client) create(t *topic, settings map[string]string) {
	spec, count := kmsg.CreateTopicsRequestTopic{Topic: t.name, NumPartitions: -1, ReplicationFactor: -1}, max(t.spec.int("partitions"), 1)
	for i := range count {
		spec.ReplicaAssignment = append(spec.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: rotated(t.spec.ids("replicas"), i)})
	}
	settings["internal.segment.bytes"] = cmp.Or(settings["internal.segment.bytes"], fmt.Sprint(t.segmentBytes()))
	if t.spec.bool("padded") || settings["min.insync.replicas"] == "" && c.needsOwnMinISR(t.spec) {
		settings["min.insync.replicas"] = fmt.Sprint(c.minISR)
	}
	for key, value := range settings {
		if t.spec.bool("padded") {
			value = " " + value + " "
		}
		spec.Configs = append(spec.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	if epoch := t.spec.int("epoch"); epoch > 0 {
		protocol.SetRestored(&spec, uuid.Random(), int32(epoch))
	}
	var topicID [16]byte
	_ = c.retry("create topic "+t.name, func() error {
		_, err := callAny[kmsg.Response](c, &kmsg.CreateTopicsRequest{TimeoutMillis: timeoutMillis, Topics: []kmsg.CreateTopicsRequestTopic{spec}})
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
		states, err := c.metadata(c.bootstrap)
		for id := range states {
			if id.topicName == t.name && !c.history.knowsTopic(id.topicID) {
				topicID = id.topicID
				return nil
			}
		}
		return errors.Join(err, errors.New("the broker does not know the topic"))
	})
	c.history.update(func() {
		t.partitions = nil
		for range count {
			t.addPartitionLocked(topicID)
		}
	})
}

func (h *history) knowsTopic(id [16]byte) bool {
	return get(h, func() bool {
		return slices.ContainsFunc(h.partitions, func(p *partition) bool { return p.topicID == id })
	})
}

func rotated(ids []int32, by int) []int32 { return slices.Concat(ids[by%len(ids):], ids[:by%len(ids)]) }

func drawTopic(d *draw) string { return "topic=" + d.topicName() }

// recreate deletes a topic and creates it again with its current settings. It does nothing if an
// earlier request may still arrive, which would change the new topic.
func recreate(r *run, s step) {
	withTopic(r, s, func(c *client, t *topic) {
		if get(r.history, func() bool { return t.inDoubt }) {
			return
		}
		settings := map[string]string{}
		r.history.update(func() {
			for key, setting := range t.settings {
				settings[key] = setting.possible()[0]
			}
			for _, p := range t.partitions {
				p.deleted = true
			}
		})
		req := &kmsg.DeleteTopicsRequest{TimeoutMillis: timeoutMillis, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: t.partition(0).topicID}}}
		c.admin(req, kerr.UnknownTopicID)
		c.create(t, settings)
	})
}

// addPartition adds a partition to a topic, on brokers that the controller chooses.
func addPartition(r *run, s step) {
	withTopic(r, s, func(c *client, t *topic) {
		partitions := t.allPartitions()
		res := c.admin(&kmsg.CreatePartitionsRequest{TimeoutMillis: timeoutMillis,
			Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: t.name, Count: int32(len(partitions) + 1)}}})
		if res.err == nil {
			r.history.update(func() { t.addPartitionLocked(partitions[0].topicID) })
		}
	})
}

func drawConfigure(d *draw) string {
	const keepAll = "retention.ms=-1 retention.bytes=-1"
	choices := []string{keepAll, "retention.ms=6000", "retention.bytes=12000", "cleanup.policy=" + pick(d, "delete", "compact", "compact,delete")}
	if d.topic.text("retention.ms")+d.topic.text("retention.bytes") != "" {
		choices = append(choices, keepAll, keepAll, keepAll, keepAll)
	}
	if d.tiered {
		choices = append(choices, "remote.storage.enable=true local.retention.ms=1000", "remote.storage.enable=false remote.log.delete.on.disable=true",
			pick(d, "local.retention.ms=1000", "local.retention.ms=-2 local.retention.bytes=-2", "local.retention.bytes=4000"),
			pick(d, "remote.log.copy.disable=false", "remote.log.copy.disable=true local.retention.ms=-2 local.retention.bytes=-2"))
	}
	return drawTopic(d) + " " + pick(d, choices...)
}

// configure changes settings of a topic. The cluster may refuse a combination.
func configure(r *run, s step) {
	withTopic(r, s, func(c *client, t *topic) { c.configure(t, s.settings()) })
}

func (c *client) configure(t *topic, settings map[string]string) {
	var settlers []func(result)
	for key, value := range settings {
		if t.settings[key] != nil {
			settlers = append(settlers, c.history.assign(t.settings[key], value))
		}
	}
	res := c.admin(alterConfigs(kmsg.ConfigResourceTypeTopic, t.name, settings))
	for _, settle := range settlers {
		settle(res)
	}
}

func alterConfigs(kind kmsg.ConfigResourceType, name string, settings map[string]string) kmsg.Request {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
	for key, value := range settings {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value})
	}
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
}

func (c *client) describeConfig(topic, key string) (string, error) {
	resp, err := callAny[*kmsg.DescribeConfigsResponse](c, &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{key}}}})
	if err != nil {
		return "", err
	}
	return strings.ReplaceAll(*resp.Resources[0].Configs[0].Value, " ", ""), nil
}

func drawDeleteRecords(d *draw) string {
	return fmt.Sprint(drawTopic(d), " keep=", pick(d, 0, d.IntN(10), d.IntN(10), d.IntN(100)))
}

// deleteRecords deletes all but the last "keep" offsets of partition 0 of a topic.
func deleteRecords(r *run, s step) {
	withTopic(r, s, func(c *client, t *topic) { c.deleteAllBut(t.partition(0), int64(s.int("keep"))) })
}

func (c *client) deleteAllBut(p *partition, keep int64) {
	c.insist("delete records", func() error {
		end, err := c.listOffset(p, latestOffset)
		if err != nil {
			return err
		}
		return finalIfRefused(c.deleteBefore(p, max(0, end-keep)))
	})
}

// deleteBefore sends DeleteRecords once.
func (c *client) deleteBefore(p *partition, offset int64) error {
	request := &trimRequest{offset, time.Now()}
	c.history.update(func() { p.trims = append(p.trims, request) })
	_, err := callLeader[kmsg.Response](c, p, &kmsg.DeleteRecordsRequest{TimeoutMillis: timeoutMillis, Topics: []kmsg.DeleteRecordsRequestTopic{{
		Topic: p.topicName, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}}}}})
	c.logf("delete the records of %v before offset %d: error %v", p, offset, err)
	if errors.Is(err, kerr.PolicyViolation) { // the topic is only compacted
		c.history.update(func() { request.offset = 0 })
	}
	return err
}

func drawTrim(d *draw) string {
	return when(d.topic.text("cleanup.policy") != "compact", fmt.Sprint(drawConsume(d), " keep=", pick(d, 3, 15, 50)))
}

// trim deletes records every second, as Kafka Streams does in its repartition topics.
func trim(r *run, s step) {
	r.during(s, time.Second, func() bool {
		deleteRecords(r, s)
		return true
	})
}

// awaitCleanup checks, once the cluster is at rest, that the faults have stopped neither local
// retention nor compaction of partition 0 of a topic. The oracle alone would be content with a
// cluster that never deletes anything.
func awaitCleanup(r *run, s step) {
	t := r.topic(s.text("topic"))
	is := func(key, value string) bool { return slices.Equal(t.settings[key].possible(), []string{value}) }
	r.leaveForRest(func() {
		c, p := r.newClient(), t.partition(0)
		defer c.close()
		tiered := is("remote.storage.enable", "true") && is("remote.log.copy.disable", "false") && is("local.retention.ms", "1000")
		compacted := is("cleanup.policy", "compact") && (tiered || is("remote.storage.enable", "false"))
		if r.history.isLossy(p) || slices.ContainsFunc(p.entries, func(e *entry) bool { return e.timestamp.After(time.Now()) }) {
			return
		}
		// At a long round trip each segment takes a second, so the time counts from the last
		// progress.
		least := int64(math.MaxInt64)
		for progressed := true; progressed; {
			progressed = false
			_ = r.retry(fmt.Sprint("clean up ", p), func() error {
				whole, err := c.readWhole(p)
				local, localErr := c.listOffset(p, earliestLocalOffset)
				if err != nil || localErr != nil {
					return errors.Join(err, localErr)
				}
				err = t.checkCleanedUp(whole, local, r.heldFrom(p), tiered, compacted)
				if left := int64(len(whole.sightings)) - local; err != nil && left < least {
					least, progressed = left, true
					return nil
				}
				return err
			})
		}
	})
}

// checkCleanedUp returns an error if a partition, whose disk begins at offset local, has records
// that local retention or compaction should have removed. A reader needs those from held on.
func (t *topic) checkCleanedUp(whole reading, local, held int64, tiered, compacted bool) error {
	recent := min(whole.to, held) - 2*t.segmentBytes()/smallestRecord // the last segments may stay as they are
	if tiered && local < recent && slices.ContainsFunc(whole.sightings, func(s sighting) bool { return local <= s.at && s.at < recent }) {
		return fmt.Errorf("node %d keeps offsets %d to %d on its disk", whole.leader, local, whole.to)
	}
	seen := map[string]bool{}
	for _, s := range whole.sightings {
		if !tiered && s.at < local { // what the store keeps after tiered storage was disabled is read-only
			continue
		}
		if compacted && s.at < recent && !s.hidden && seen[s.key] {
			return fmt.Errorf("node %d still has a record that %v has replaced", whole.leader, s.entry)
		}
		seen[s.key] = seen[s.key] || !s.hidden
	}
	return nil
}
