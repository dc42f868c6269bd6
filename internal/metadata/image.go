// Package metadata holds the cluster's metadata as the metadata log defines it: features, brokers,
// topics and partitions, configurations, producer ids, quotas, ACLs, credentials, mirrors and
// tables.
//
// An [Image] is immutable. It shares memory with the image before it, so a new one costs only what
// changed. A [Delta] applies records to an image and says what they changed. A [Loader] makes
// deltas from the batches and snapshots of the metadata log; every broker and every controller has
// one. The package does not know who writes the log or where it is stored.
//
// Callers must not change anything that they get from an Image, slices and maps included.
package metadata

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"unique"

	"ottla/internal/auth/acl"
	"ottla/internal/base/persistent"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// An Image is the whole metadata at one offset of the metadata log. Many goroutines may use it.
// Source: Kafka's MetadataImage.
type Image struct {
	Offset    int64 // of the last record in it; -1 if there is none
	Epoch     int32 // leader epoch of that record; -1 if there is none
	Timestamp int64 // ms since 1970, of that record's batch

	// NextProducerID is the first producer id that no broker has been given; -1 before the first.
	NextProducerID int64
	// KRaftVersion is the finalized level of kraft.version. Control records carry it,
	// not metadata records.
	KRaftVersion int16

	ottlaVersion  protocol.OttlaVersion // finalized
	allOttla      bool                  // see classifyNodes
	apacheBrokers []int32               // likewise
	minISRChosen  bool                  // see MinISRChosenRecord

	features    persistent.SortedMap[string, int16]
	brokers     persistent.SortedMap[int32, *Broker]
	controllers persistent.SortedMap[int32, *Controller]
	topics      persistent.Map[uuid.UUID, *Topic]
	names       persistent.SortedMap[string, *Topic]   // the same topics
	partitions  int                                    // of all topics
	growing     persistent.SortedMap[uuid.UUID, int64] // see GrowingRecord; only of topics that exist
	configs     persistent.SortedMap[Resource, map[string]string]
	quotas      persistent.SortedMap[string, *ClientQuota] // by QuotaEntity.key
	acls        persistent.Map[uuid.UUID, *records.AccessControlEntryRecord]
	permissions *acl.Set // the same ACLs
	scram       persistent.SortedMap[ScramUser, *records.UserScramCredentialRecord]
	tokens      persistent.SortedMap[string, *records.DelegationTokenRecord] // by token id
	mirrors     persistent.SortedMap[string, *Mirror]
	tables      persistent.SortedMap[string, *protocol.Table]
	owners      persistent.SortedMap[Object, unique.Handle[string]] // only of objects that exist
	usage       persistent.SortedMap[account, int64]                // bytes; none is 0

	tokenGroups   persistent.SortedMap[string, []string] // by token id; only of tokens that exist
	endedSessions persistent.SortedMap[string, int64]    // when each began, by its id
	firstIDs      persistent.SortedMap[int64, int64]     // see first_producer_ids.go; it always has allTopics

	holds     persistent.SortedMap[protocol.HoldKey, protocol.Hold]
	holdBytes int64 // see HoldBytes

	foreignRecords bool // see foreign_records.go
}

// Empty is the image of an empty log.
var Empty = &Image{
	Offset:         -1,
	Epoch:          -1,
	NextProducerID: -1,
	features:       persistent.NewSortedMap[string, int16](nil),
	brokers:        persistent.NewSortedMap[int32, *Broker](nil),
	controllers:    persistent.NewSortedMap[int32, *Controller](nil),
	topics:         persistent.NewMap[uuid.UUID, *Topic](hashID, nil),
	names:          persistent.NewSortedMap[string, *Topic](nil),
	growing:        persistent.NewSortedMapFunc[uuid.UUID, int64](compareIDs, nil),
	configs:        persistent.NewSortedMapFunc[Resource, map[string]string](compareResources, nil),
	quotas:         persistent.NewSortedMap[string, *ClientQuota](nil),
	acls:           persistent.NewMap[uuid.UUID, *records.AccessControlEntryRecord](hashID, nil),
	permissions:    acl.Empty,
	scram:          persistent.NewSortedMapFunc[ScramUser, *records.UserScramCredentialRecord](compareScramUsers, nil),
	tokens:         persistent.NewSortedMap[string, *records.DelegationTokenRecord](nil),
	mirrors:        persistent.NewSortedMap[string, *Mirror](nil),
	tables:         persistent.NewSortedMap[string, *protocol.Table](nil),
	owners:         persistent.NewSortedMapFunc[Object, unique.Handle[string]](compareObjects, nil),
	usage:          persistent.NewSortedMapFunc[account, int64](compareAccounts, nil),
	tokenGroups:    persistent.NewSortedMap[string, []string](nil),
	endedSessions:  persistent.NewSortedMap[string, int64](nil),
	firstIDs:       persistent.NewSortedMap(map[int64]int64{allTopics: 0}),
	holds:          persistent.NewSortedMapFunc[protocol.HoldKey, protocol.Hold](compareHoldKeys, nil),
}

// MetadataVersion returns the finalized level of metadata.version, or 0.
func (img *Image) MetadataVersion() protocol.MetadataVersion {
	return protocol.MetadataVersion(img.FeatureLevel(protocol.FeatureMetadataVersion))
}

// FeatureLevel returns the finalized level of a feature, 0 if it has none.
func (img *Image) FeatureLevel(name string) int16 {
	if name == protocol.FeatureKRaftVersion {
		return img.KRaftVersion
	}
	if name == protocol.FeatureOttla {
		return int16(img.ottlaVersion)
	}
	level, _ := img.features.Get(name)
	return level
}

// Features yields the finalized features with a level above 0, ordered by name.
// kraft.version is one of them; ottla.version, which Apache Kafka does not know, is not.
func (img *Image) Features() iter.Seq2[string, int16] {
	return func(yield func(string, int16) bool) {
		kraft := img.KRaftVersion > 0
		for name, level := range img.features.All {
			if kraft && name > protocol.FeatureKRaftVersion {
				kraft = false
				if !yield(protocol.FeatureKRaftVersion, img.KRaftVersion) {
					return
				}
			}
			if !yield(name, level) {
				return
			}
		}
		if kraft {
			yield(protocol.FeatureKRaftVersion, img.KRaftVersion)
		}
	}
}

// Broker returns a registered broker, which may be fenced, or nil.
func (img *Image) Broker(id int32) *Broker {
	b, _ := img.brokers.Get(id)
	return b
}

// Brokers yields all registered brokers, ordered by id.
func (img *Image) Brokers() iter.Seq[*Broker] { return persistent.Values(img.brokers.All) }

// UnfencedBrokers yields the brokers that clients see and that get new replicas, ordered by id.
func (img *Image) UnfencedBrokers() iter.Seq[*Broker] {
	return func(yield func(*Broker) bool) {
		for _, b := range img.brokers.All {
			if !b.Fenced && !yield(b) {
				return
			}
		}
	}
}

// Controller returns a registered controller, or nil.
func (img *Image) Controller(id int32) *Controller {
	c, _ := img.controllers.Get(id)
	return c
}

// Controllers yields all registered controllers, ordered by id.
func (img *Image) Controllers() iter.Seq[*Controller] {
	return persistent.Values(img.controllers.All)
}

// Topic returns the topic with that id, or nil.
func (img *Image) Topic(id uuid.UUID) *Topic {
	t, _ := img.topics.Get(id)
	return t
}

// TopicByName returns the topic of that name, or nil.
func (img *Image) TopicByName(name string) *Topic {
	t, _ := img.names.Get(name)
	return t
}

// Partition returns a partition by its topic's id, or nil.
func (img *Image) Partition(topicID uuid.UUID, partition int32) *Partition {
	if t := img.Topic(topicID); t != nil {
		return t.Partition(partition)
	}
	return nil
}

// PartitionByName returns a partition by its topic's name, or nil.
func (img *Image) PartitionByName(topic string, partition int32) *Partition {
	if t := img.TopicByName(topic); t != nil {
		return t.Partition(partition)
	}
	return nil
}

// Topics yields all topics, ordered by name.
func (img *Image) Topics() iter.Seq[*Topic] { return persistent.Values(img.names.All) }

// TopicsFrom yields the topics whose name is not before name, ordered by name.
// DescribeTopicPartitions continues a listing with it.
func (img *Image) TopicsFrom(name string) iter.Seq[*Topic] {
	return persistent.Values(func(yield func(string, *Topic) bool) { img.names.From(name, yield) })
}

// TopicCount returns the number of topics.
func (img *Image) TopicCount() int { return img.topics.Len() }

// PartitionCount returns the number of partitions in all topics.
func (img *Image) PartitionCount() int { return img.partitions }

// A ResourceType is a kind of resource that has a configuration. The codes are Kafka's
// (ConfigResource.Type).
type ResourceType int8

// The resource types of configurations.
const (
	TopicConfig         ResourceType = 2
	BrokerConfig        ResourceType = 4
	ClientMetricsConfig ResourceType = 16
	GroupConfig         ResourceType = 32
)

// A Resource is something that has a configuration.
type Resource struct {
	Type ResourceType
	Name string // of a broker: its id, or empty for the defaults of all brokers
}

// TopicResource returns the resource with a topic's configuration.
func TopicResource(topic string) Resource { return Resource{TopicConfig, topic} }

// BrokerResource returns the resource with one broker's dynamic configuration.
func BrokerResource(id int32) Resource { return Resource{BrokerConfig, strconv.Itoa(int(id))} }

// ClusterDefaults is the resource with the dynamic configuration of all brokers.
var ClusterDefaults = Resource{Type: BrokerConfig}

// Config returns the configuration that was set for a resource; nil if there is none.
func (img *Image) Config(r Resource) map[string]string {
	c, _ := img.configs.Get(r)
	return c
}

// ConfigValue returns the value of a key from the first resource that has it, for example
// ConfigValue("log.retention.ms", BrokerResource(id), ClusterDefaults).
func (img *Image) ConfigValue(key string, from ...Resource) (value string, ok bool) {
	for _, r := range from {
		if value, ok = img.Config(r)[key]; ok {
			return value, true
		}
	}
	return "", false
}

// EmptyKey is set on a broker that is being emptied, so that the next active controller goes on.
const EmptyKey = "ottla.balance.empty"

// BeingEmptied reports whether the balancer empties a broker, or has emptied it.
func (img *Image) BeingEmptied(broker int32) bool {
	text := img.Config(BrokerResource(broker))[EmptyKey] // as it was written
	return strings.EqualFold(strings.TrimSpace(text), "true")
}

// Configs yields the resources that have a configuration, ordered by type and name.
func (img *Image) Configs() iter.Seq2[Resource, map[string]string] { return img.configs.All }

// ClientQuotas yields all quotas.
func (img *Image) ClientQuotas() iter.Seq[*ClientQuota] { return persistent.Values(img.quotas.All) }

// ClientQuota returns the limits of exactly this entity, or nil.
func (img *Image) ClientQuota(entity QuotaEntity) *ClientQuota {
	q, _ := img.quotas.Get(entity.key())
	return q
}

// ACLCount returns the number of access control entries.
func (img *Image) ACLCount() int { return img.acls.Len() }

// ACLs yields all access control entries, in no order.
func (img *Image) ACLs() iter.Seq[*records.AccessControlEntryRecord] {
	return persistent.Values(img.acls.All)
}

// A ScramUser identifies a SCRAM credential.
type ScramUser struct {
	Name      string
	Mechanism int8 // see ScramMechanisms
}

// ScramMechanisms are the mechanisms by Kafka's numbers for them.
var ScramMechanisms = map[int8]string{1: "SCRAM-SHA-256", 2: "SCRAM-SHA-512"}

// ScramCredential returns the credential of a user, or nil.
func (img *Image) ScramCredential(user ScramUser) *records.UserScramCredentialRecord {
	c, _ := img.scram.Get(user)
	return c
}

// ScramCredentials yields all credentials, ordered by user and mechanism.
func (img *Image) ScramCredentials() iter.Seq[*records.UserScramCredentialRecord] {
	return persistent.Values(img.scram.All)
}

// SameCredentials reports whether no SCRAM credential and no delegation token was written between
// two images. It takes constant time.
func (img *Image) SameCredentials(other *Image) bool {
	return img.scram == other.scram && img.tokens == other.tokens
}

// DelegationToken returns the token with an id, or nil.
func (img *Image) DelegationToken(id string) *records.DelegationTokenRecord {
	t, _ := img.tokens.Get(id)
	return t
}

// DelegationTokenCount returns how many tokens there are.
func (img *Image) DelegationTokenCount() int { return img.tokens.Len() }

// DelegationTokens yields all tokens, ordered by id.
func (img *Image) DelegationTokens() iter.Seq[*records.DelegationTokenRecord] {
	return persistent.Values(img.tokens.All)
}

func compareResources(a, b Resource) int {
	return cmp.Or(cmp.Compare(a.Type, b.Type), strings.Compare(a.Name, b.Name))
}

func compareScramUsers(a, b ScramUser) int {
	return cmp.Or(strings.Compare(a.Name, b.Name), cmp.Compare(a.Mechanism, b.Mechanism))
}

// hashID hashes an id by its own bits, because the controller makes ids at random.
func compareIDs(a, b uuid.UUID) int { return bytes.Compare(a[:], b[:]) }

func hashID(u uuid.UUID) uint32 { return binary.BigEndian.Uint32(u[12:]) }

// AsDelta returns the delta that leads from [Empty] to img.
func (img *Image) AsDelta() *Delta {
	d := NewDelta(Empty)
	img.Snapshot(func(m records.Message) {
		if err := d.Replay(m); err != nil {
			panic(fmt.Sprintf("metadata: an image's own records do not make an image: %v", err))
		}
	})
	d.Apply(img.Offset, img.Epoch)
	return d
}
