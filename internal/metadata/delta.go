package metadata

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// A Delta is a set of changes to an image. Create it with the image before, call Replay with the
// records in order, then Apply. After that it says which brokers, topics and configurations
// changed. Its cost depends on the changes and not on the size of the image.
//
// One goroutine at a time may use a Delta until it is applied. Afterwards it is immutable.
type Delta struct {
	prev, next *Image // next is incomplete until Apply
	applied    bool

	topics  map[uuid.UUID]*topicDelta
	brokers map[int32]struct{}
	configs map[Resource]struct{}
	objects map[Object]struct{} // whose size or owner may have changed
	others  bool                // a feature, a controller, a quota, an ACL, a credential, a mirror or a table changed
}

// NewDelta returns an empty delta to the image prev.
func NewDelta(prev *Image) *Delta {
	next := *prev
	return &Delta{prev: prev, next: &next}
}

// Image returns the image that Apply made, or nil before Apply.
func (d *Delta) Image() *Image {
	if !d.applied {
		return nil
	}
	return d.next
}

// Prev returns the image that the delta changes.
func (d *Delta) Prev() *Image { return d.prev }

// QuotasChanged reports whether the delta changes a client quota.
func (d *Delta) QuotasChanged() bool { return d.prev.quotas != d.next.quotas }

// Apply ends the delta and returns the new image. The image holds all records up to offset. epoch
// is the leader epoch of the last one.
func (d *Delta) Apply(offset int64, epoch int32) *Image {
	if d.applied {
		panic("metadata: a delta was applied twice")
	}
	d.applied = true
	d.next.Offset, d.next.Epoch = offset, epoch
	d.applyTopics()
	d.applyUsage()
	if d.others || len(d.brokers) > 0 {
		d.next.classifyNodes()
	}
	return d.next
}

// Replay applies a record. It returns an error if the record does not fit the image. Then no
// correct controller can have written the log, and the delta must not be applied. The image keeps
// the record's slices, so the caller must not change them.
//
// Begin-, End- and AbortTransactionRecord change nothing here: [Loader] handles them.
func (d *Delta) Replay(m records.Message) error {
	if err := d.replay(m); err != nil {
		if r, ok := m.(*records.ConfigRecord); ok && HasMirrorSecrets(r) {
			return fmt.Errorf("replay %s: %w", r.Name, err)
		}
		return fmt.Errorf("replay %T%+v: %w", m, m, err)
	}
	return nil
}

func (d *Delta) replay(m records.Message) error {
	switch r := m.(type) {
	case *records.RegisterBrokerRecord:
		d.setBroker(newBroker(r))
	case *records.UnregisterBrokerRecord:
		d.next.brokers = d.next.brokers.Delete(r.BrokerID)
		mark(&d.brokers, r.BrokerID)
	case *records.BrokerRegistrationChangeRecord:
		return d.changeBroker(r)
	case *records.FenceBrokerRecord:
		return d.fenceBroker(r.ID, r.Epoch, true)
	case *records.UnfenceBrokerRecord:
		return d.fenceBroker(r.ID, r.Epoch, false)
	case *records.RegisterControllerRecord:
		d.next.controllers = d.next.controllers.Set(r.ControllerID, newController(r))
		d.others = true
	case *records.UnregisterControllerRecord:
		d.next.controllers = d.next.controllers.Delete(r.ControllerID)
		d.others = true
	case *records.TopicRecord:
		return d.createTopic(r)
	case *records.PartitionRecord:
		return d.setPartition(r)
	case *records.PartitionChangeRecord:
		return d.changePartition(r)
	case *records.RemoveTopicRecord:
		return d.deleteTopic(r.TopicID)
	case *records.ClearElrRecord:
		return d.clearELR(r.TopicName)
	case *records.ConfigRecord:
		return d.replayConfig(r)
	case *records.FeatureLevelRecord:
		d.setFeature(r.Name, r.FeatureLevel)
	case *records.ProducerIdsRecord:
		d.setProducerIDs(r)
	default:
		return d.replaySecurity(m)
	}
	return nil
}

// replaySecurity applies records about quotas, ACLs and credentials.
func (d *Delta) replaySecurity(m records.Message) error {
	switch r := m.(type) {
	case *records.ClientQuotaRecord:
		d.setQuota(r)
	case *records.AccessControlEntryRecord:
		d.setACL(r)
	case *records.RemoveAccessControlEntryRecord:
		d.deleteACL(r.ID)
	case *records.UserScramCredentialRecord:
		user := ScramUser{r.Name, r.Mechanism}
		d.next.scram = d.next.scram.Set(user, r)
		mark(&d.objects, user.Object())
		d.others = true
	case *records.RemoveUserScramCredentialRecord:
		user := ScramUser{r.Name, r.Mechanism}
		d.next.scram = d.next.scram.Delete(user)
		d.disown(user.Object())
		d.others = true
	case *records.DelegationTokenRecord:
		d.next.tokens = d.next.tokens.Set(r.TokenID, r)
		mark(&d.objects, Object{tokenClass, r.TokenID})
		d.others = true
	case *records.RemoveDelegationTokenRecord:
		d.next.tokens, d.next.tokenGroups = d.next.tokens.Delete(r.TokenID), d.next.tokenGroups.Delete(r.TokenID)
		d.disown(Object{tokenClass, r.TokenID})
		d.others = true
	case *records.NoOpRecord, *records.ZkMigrationStateRecord,
		*records.BeginTransactionRecord, *records.EndTransactionRecord, *records.AbortTransactionRecord:
		// Since Kafka 4.0 the state of a migration from ZooKeeper has no meaning.
	default:
		return errors.New("it is not a metadata record")
	}
	return nil
}

// SetKRaftVersion sets the level of kraft.version. Control records carry it, not metadata records.
func (d *Delta) SetKRaftVersion(level int16) { d.setFeature(protocol.FeatureKRaftVersion, level) }

func (d *Delta) setFeature(name string, level int16) {
	d.others = true
	switch {
	case name == protocol.FeatureKRaftVersion:
		d.next.KRaftVersion = level
	case level == 0:
		d.next.features = d.next.features.Delete(name)
	default:
		d.next.features = d.next.features.Set(name, level)
	}
}

func (d *Delta) setBroker(b *Broker) {
	d.next.brokers = d.next.brokers.Set(b.ID, b)
	mark(&d.brokers, b.ID)
}

// brokerToChange returns a copy of a registered broker. epoch must be its epoch.
func (d *Delta) brokerToChange(id int32, epoch int64) (*Broker, error) {
	b := d.next.Broker(id)
	if b == nil {
		return nil, fmt.Errorf("broker %d is not registered", id)
	}
	if b.Epoch != epoch {
		return nil, fmt.Errorf("broker %d has epoch %d", id, b.Epoch)
	}
	next := *b
	return &next, nil
}

func (d *Delta) fenceBroker(id int32, epoch int64, fenced bool) error {
	b, err := d.brokerToChange(id, epoch)
	if err != nil {
		return err
	}
	b.Fenced = fenced
	d.setBroker(b)
	return nil
}

// Values of the fields of a BrokerRegistrationChangeRecord. 0 means no change. Source: Kafka's
// BrokerRegistrationFencingChange and BrokerRegistrationInControlledShutdownChange.
const (
	// Fence and Unfence are the values of Fenced.
	Fence   int8 = 1
	Unfence int8 = -1
	// EnterControlledShutdown is the value of InControlledShutdown. Only a new
	// registration ends a shutdown.
	EnterControlledShutdown int8 = 1
)

func (d *Delta) changeBroker(r *records.BrokerRegistrationChangeRecord) error {
	b, err := d.brokerToChange(r.BrokerID, r.BrokerEpoch)
	if err != nil {
		return err
	}
	switch r.Fenced {
	case Fence, Unfence:
		b.Fenced = r.Fenced == Fence
	case 0:
	default:
		return fmt.Errorf("fenced is %d, which is unknown", r.Fenced)
	}
	switch r.InControlledShutdown {
	case EnterControlledShutdown:
		b.InControlledShutdown = true
	case 0:
	default:
		return fmt.Errorf("inControlledShutdown is %d, which is unknown", r.InControlledShutdown)
	}
	if len(r.LogDirs) > 0 {
		b.LogDirs = r.LogDirs
	}
	if r.CordonedLogDirs != nil {
		b.CordonedLogDirs = r.CordonedLogDirs
	}
	d.setBroker(b)
	return nil
}

func (d *Delta) setConfig(r Resource, key string, value *string) {
	config := d.next.Config(r)
	if _, own := d.configs[r]; !own { // once: a resource may have very many settings
		config = maps.Clone(config)
	}
	mark(&d.configs, r)
	mark(&d.objects, r.Object())
	if value == nil {
		delete(config, key)
	} else {
		if config == nil {
			config = map[string]string{}
		}
		config[key] = *value
	}
	if len(config) == 0 {
		d.next.configs = d.next.configs.Delete(r)
		if r.Type != TopicConfig {
			d.disown(r.Object())
		}
		return
	}
	d.next.configs = d.next.configs.Set(r, config)
}

func (d *Delta) deleteConfig(r Resource) {
	if d.next.Config(r) == nil {
		return
	}
	mark(&d.configs, r)
	d.next.configs = d.next.configs.Delete(r)
}

func (d *Delta) setQuota(r *records.ClientQuotaRecord) {
	entity := quotaEntity(r)
	key := entity.key()
	d.others = true
	if q := d.next.ClientQuota(entity).with(entity, r); q != nil {
		d.next.quotas = d.next.quotas.Set(key, q)
		mark(&d.objects, Object{quotaClass, key})
		return
	}
	d.next.quotas = d.next.quotas.Delete(key)
	d.disown(Object{quotaClass, key})
}

func mark[K comparable](set *map[K]struct{}, k K) {
	if *set == nil {
		*set = map[K]struct{}{}
	}
	(*set)[k] = struct{}{}
}

func sorted[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

// Empty reports whether only the offset changed. It may be false if changes cancelled each other.
func (d *Delta) Empty() bool {
	return len(d.topics) == 0 && len(d.brokers) == 0 && len(d.configs) == 0 && !d.others && d.prev.NextProducerID == d.next.NextProducerID
}

// A Change has the value of a key before and after. The zero value of V means that there was none.
type Change[K, V any] struct {
	Key      K
	Old, New V
}

// changes yields the keys in order, each with its value before and after.
func changes[K comparable, V any](keys map[K]struct{}, compare func(a, b K) int, before, after func(K) V) iter.Seq[Change[K, V]] {
	order := slices.SortedFunc(maps.Keys(keys), compare)
	return func(yield func(Change[K, V]) bool) {
		for _, k := range order {
			if !yield(Change[K, V]{k, before(k), after(k)}) {
				return
			}
		}
	}
}

// Brokers yields the brokers that were registered, changed or unregistered, ordered by id.
func (d *Delta) Brokers() iter.Seq[Change[int32, *Broker]] {
	return changes(d.brokers, cmp.Compare, d.prev.Broker, d.next.Broker)
}

// Configs yields the resources whose configuration changed, with the whole configuration,
// ordered by type and name.
func (d *Delta) Configs() iter.Seq[Change[Resource, map[string]string]] {
	return changes(d.configs, compareResources, d.prev.Config, d.next.Config)
}
