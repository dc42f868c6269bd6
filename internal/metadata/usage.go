package metadata

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/uuid"
	"ottla/internal/capacity"
)

// Estimates of the live heap of one image, in bytes, without the lengths of names and values. Each
// includes the entry of the owner. TestEstimatesMatchHeap compares them with the heap.
const (
	topicBytes      = 400
	partitionBytes  = 304 // with three replicas
	settingsBytes   = 448 // of a resource that has any
	settingBytes    = 48
	aclBytes        = 512
	credentialBytes = 320
	quotaBytes      = 560
	tokenBytes      = 224
	renewerBytes    = 24
	tableBytes      = 1024 // with its names and locations, whose lengths change with each commit
)

// ReplicaBytes estimates the memory of a replica and its log on a broker, in bytes.
const ReplicaBytes = 6 << 10

// A Pool is memory with a limit of its own.
type Pool struct {
	Kind   capacity.Kind
	Broker int32 // that has the replicas, if Kind is capacity.Partitions; else 0
}

// SharedPools returns the pools that are the same on every node.
func SharedPools() []Pool {
	return []Pool{{Kind: capacity.Topics}, {Kind: capacity.ACLs}, {Kind: capacity.Users}}
}

// ReplicaPool returns the pool of a broker's replicas.
func ReplicaPool(broker int32) Pool { return Pool{capacity.Partitions, broker} }

// An account is a principal's part of a pool.
type account struct {
	Pool
	principal string
}

func compareAccounts(a, b account) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Broker, b.Broker), strings.Compare(a.principal, b.principal))
}

// Usage yields the principals that hold some of a pool, each with its bytes.
func (img *Image) Usage(p Pool) iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		img.usage.From(account{Pool: p}, func(a account, bytes int64) bool { return a.Pool == p && yield(a.principal, bytes) })
	}
}

// Held returns the bytes that a principal holds of a pool.
func (img *Image) Held(p Pool, principal string) int64 {
	bytes, _ := img.usage.Get(account{p, principal})
	return bytes
}

// Used returns the bytes that all principals hold of a pool.
func (img *Image) Used(p Pool) (used int64) {
	for _, bytes := range img.Usage(p) {
		used += bytes
	}
	return used
}

// UsageChanged reports whether the delta changes what [Image.Usage] yields.
func (d *Delta) UsageChanged() bool { return d.prev.usage != d.next.usage }

// Has reports whether an object exists.
func (img *Image) Has(o Object) bool {
	_, bytes := img.footprint(o)
	return bytes > 0
}

// SettingsBytes estimates the memory of a resource's settings, in bytes.
func SettingsBytes(settings map[string]string) int {
	if len(settings) == 0 {
		return 0
	}
	bytes := settingsBytes
	for key, value := range settings {
		bytes += settingBytes + len(key) + len(value)
	}
	return bytes
}

// footprint returns the bytes of an object in a shared pool; 0 if it does not exist. A name counts
// once for each index that has a copy.
func (img *Image) footprint(o Object) (capacity.Kind, int) {
	switch o.class {
	case topicClass:
		if t := img.TopicByName(o.name); t != nil {
			return capacity.Topics, topicBytes + 2*len(o.name) + partitionBytes*t.PartitionCount() + SettingsBytes(img.Config(TopicResource(o.name)))
		}
	case groupConfigClass:
		return capacity.Topics, img.resourceBytes(Resource{GroupConfig, o.name})
	case clientMetricsClass:
		return capacity.Topics, img.resourceBytes(Resource{ClientMetricsConfig, o.name})
	case tableClass:
		if img.Table(o.name) != nil {
			return capacity.Topics, tableBytes
		}
	case aclClass:
		id, err := uuid.Parse(o.name)
		if a, ok := img.acls.Get(id); ok && err == nil {
			return capacity.ACLs, aclBytes + len(a.ResourceName) + len(a.Principal) + len(a.Host)
		}
	case credentialClass:
		number, name, _ := strings.Cut(o.name, ":")
		mechanism, err := strconv.ParseInt(number, 10, 8)
		if c := img.ScramCredential(ScramUser{name, int8(mechanism)}); c != nil && err == nil {
			return capacity.Users, credentialBytes + 2*len(name) + len(c.Salt) + len(c.StoredKey) + len(c.ServerKey)
		}
	case quotaClass:
		if _, ok := img.quotas.Get(o.name); ok {
			return capacity.Users, quotaBytes + 3*len(o.name)
		}
	case tokenClass:
		if t := img.DelegationToken(o.name); t != nil {
			return capacity.Users, tokenBytes + len(t.Owner) + len(t.Requester) + renewerBytes*len(t.Renewers) + len(strings.Join(t.Renewers, "")) + img.tokenGroupsBytes(o.name)
		}
	}
	return capacity.Topics, 0
}

func (img *Image) resourceBytes(r Resource) int {
	if settings := img.Config(r); settings != nil {
		return 2*len(r.Name) + SettingsBytes(settings)
	}
	return 0
}

// charges are changes to accounts, in bytes.
type charges map[account]int64

// applyUsage releases what the changed objects held before, and charges what they hold now. So the
// usage depends only on the image, and not on the order of its records.
func (d *Delta) applyUsage() {
	for _, c := range d.topics {
		mark(&d.objects, Object{topicClass, c.name()})
	}
	sums := charges{}
	for o := range d.objects {
		if !d.next.Has(o) { // Apache Kafka's controllers keep the owner of what they delete
			d.next.owners = d.next.owners.Delete(o)
		}
		sums.addObject(d.prev, o, -1)
		sums.addObject(d.next, o, +1)
		if o.class == topicClass {
			d.chargeReplicas(sums, o)
		}
	}
	for a, change := range sums {
		switch held := d.next.Held(a.Pool, a.principal) + change; {
		case change == 0:
		case held == 0:
			d.next.usage = d.next.usage.Delete(a)
		default:
			d.next.usage = d.next.usage.Set(a, held)
		}
	}
}

// chargeReplicas adds the changes to a topic's replicas. Unless the topic or its owner is another
// one, it looks only at the changed partitions.
func (d *Delta) chargeReplicas(sums charges, o Object) {
	old, next, owner := d.prev.TopicByName(o.name), d.next.TopicByName(o.name), d.next.Owner(o)
	if old == nil || next == nil || old.ID != next.ID || d.prev.Owner(o) != owner {
		sums.addTopic(old, d.prev.Owner(o), -1)
		sums.addTopic(next, owner, +1)
		return
	}
	changed := d.topics[next.ID]
	if changed == nil {
		return
	}
	for id, p := range changed.partitions {
		if was := old.Partition(id); was == nil || !slices.Equal(was.Replicas, p.Replicas) {
			sums.addPartition(was, owner, -1)
			sums.addPartition(p, owner, +1)
		}
	}
}

func (c charges) addObject(img *Image, o Object, sign int64) {
	kind, bytes := img.footprint(o)
	c[account{Pool{Kind: kind}, img.Owner(o)}] += sign * int64(bytes)
}

func (c charges) addTopic(t *Topic, owner string, sign int64) {
	if t == nil {
		return
	}
	for _, p := range t.Partitions() {
		c.addPartition(p, owner, sign)
	}
}

func (c charges) addPartition(p *Partition, owner string, sign int64) {
	if p == nil {
		return
	}
	for _, broker := range p.Replicas {
		c[account{ReplicaPool(broker), owner}] += sign * ReplicaBytes
	}
}
