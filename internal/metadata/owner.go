package metadata

import (
	"cmp"
	"math"
	"net/url"
	"strconv"
	"strings"
	"unique"

	"ottla/internal/base/uuid"
	"ottla/internal/capacity"
	"ottla/internal/protocol/records"
)

// An Object is a piece of metadata that a client can create. Its memory is charged to its owner,
// the principal that created it. Ownership grants no permission.
type Object struct {
	class objectClass
	name  string
}

type objectClass int8

const (
	unaccounted objectClass = iota // the settings of brokers, by which the limits are raised
	topicClass                     // with its partitions and settings
	groupConfigClass
	clientMetricsClass
	aclClass
	credentialClass
	quotaClass
	tokenClass
	tableClass
)

// classNames are part of the metadata log's format. A token needs none: it names its requester.
var classNames = map[objectClass]string{
	topicClass: "topic", groupConfigClass: "group", clientMetricsClass: "client-metrics", aclClass: "acl", credentialClass: "scram", quotaClass: "quota",
	tableClass: "table",
}

// Object returns the object that a resource's settings belong to.
func (r Resource) Object() Object {
	switch r.Type {
	case TopicConfig:
		return Object{topicClass, r.Name}
	case GroupConfig:
		return Object{groupConfigClass, r.Name}
	case ClientMetricsConfig:
		return Object{clientMetricsClass, r.Name}
	}
	return Object{}
}

// Object returns the object of a user's credential.
func (u ScramUser) Object() Object {
	return Object{credentialClass, strconv.Itoa(int(u.Mechanism)) + ":" + u.Name}
}

// Object returns the object of an entity's quotas.
func (e QuotaEntity) Object() Object { return Object{quotaClass, e.key()} }

// ACLObject returns the object of the ACL with an id.
func ACLObject(id uuid.UUID) Object { return Object{aclClass, id.String()} }

// TableObject returns the object of the table with a name.
func TableObject(name string) Object { return Object{tableClass, name} }

func compareObjects(a, b Object) int {
	return cmp.Or(cmp.Compare(a.class, b.class), strings.Compare(a.name, b.name))
}

// Owner returns the principal that has created an object, or [capacity.Unowned].
func (img *Image) Owner(o Object) string {
	if owner, ok := img.owners.Get(o); ok {
		return owner.Value()
	}
	if o.class == tokenClass && img.DelegationToken(o.name) != nil {
		return img.DelegationToken(o.name).Requester
	}
	return capacity.Unowned
}

// ownerPrefix begins the keys of levelResource that hold owners. Class and name follow.
const ownerPrefix = "ottla.owner/"

// OwnerRecord returns the record that gives an existing object its owner, until the object is
// deleted. It is nil if a name is longer than the strings that Apache Kafka reads.
func OwnerRecord(o Object, principal string) *records.ConfigRecord {
	key := ownerPrefix + classNames[o.class] + "/" + url.PathEscape(o.name)
	if max(len(key), len(principal)) > math.MaxInt16 {
		return nil
	}
	return &records.ConfigRecord{ResourceType: int8(levelResource.Type), ResourceName: levelResource.Name, Name: key, Value: &principal}
}

// replayOwner applies an OwnerRecord. key is without ownerPrefix. One that names no object is
// ignored: accounting is no reason to stop a node.
func (d *Delta) replayOwner(key string, principal *string) {
	className, escaped, _ := strings.Cut(key, "/")
	name, err := url.PathUnescape(escaped)
	if err != nil || principal == nil {
		return
	}
	for class := range classNames {
		if classNames[class] == className {
			o := Object{class, strings.Clone(name)}
			d.next.owners = d.next.owners.Set(o, unique.Make(*principal))
			mark(&d.objects, o)
		}
	}
}

// disown notes that an object is deleted. One of the same name may have another owner.
func (d *Delta) disown(o Object) {
	d.next.owners = d.next.owners.Delete(o)
	mark(&d.objects, o)
}
