// Package backup saves what tiered storage does not: a cluster's topics and settings, the offsets
// of its groups, its schemas, its quotas, its ACLs, and its users with their credentials. It holds
// no records of clients.
//
// [Reader.Take] reads a running cluster, and file.go has the format. Package restore applies a
// backup.
package backup

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
)

// A Backup is the state of a cluster. Its JSON is a file format: a field is never renamed, and a
// new one that a restore must not ignore needs a new [Version]. Its lists are sorted.
type Backup struct {
	ClusterID string    `json:"cluster_id"`
	Time      time.Time `json:"time"` // when the backup began
	Skipped   []Part    `json:"skipped,omitempty"`

	Settings []Settings   `json:"settings"`
	Topics   []Topic      `json:"topics"`
	Groups   []Group      `json:"groups"`
	Quotas   []Quota      `json:"quotas"`
	ACLs     []admin.ACL  `json:"acls"`
	Users    []Credential `json:"credentials"`
	Registry *Registry    `json:"schema_registry,omitempty"` // nil if the cluster runs none
	Mirrors  []Mirror     `json:"mirrors,omitempty"`
}

// A Mirror was copying topics when the backup was taken. It cannot be restored: no broker reveals
// its client properties. A restore only tells of it.
type Mirror struct {
	Name   string   `json:"name"`
	Source string   `json:"source"`
	Topics []string `json:"topics"`
}

// A Part is a kind of state that a backup or a restore can skip, except for [PartTopics].
type Part string

// The parts, in the order of a restore.
const (
	PartSettings Part = "settings"
	PartSchemas  Part = "schemas"
	PartTopics   Part = "topics"
	PartGroups   Part = "groups"
	PartQuotas   Part = "quotas"
	PartACLs     Part = "acls"
	PartUsers    Part = "users"
)

// Settings are the dynamic settings of a resource other than a topic.
type Settings struct {
	Type    int8              `json:"resource_type"` // Kafka's number: see kmsg.ConfigResourceType
	Name    string            `json:"resource"`      // empty for the defaults of all brokers
	Values  map[string]string `json:"values"`
	Secrets []string          `json:"secrets,omitempty"` // keys whose values no broker reveals
}

// Resource returns what the settings belong to.
func (s Settings) Resource() admin.Resource {
	return admin.Resource{Kind: kmsg.ConfigResourceType(s.Type), Name: s.Name}
}

// A Topic is a topic without its records.
type Topic struct {
	Name     string            `json:"name"`
	ID       string            `json:"id"`
	Replicas int               `json:"replicas"`
	Configs  map[string]string `json:"configs"` // its overrides
	// LeaderEpochs has the leader epoch of each partition. No saved offset lies beyond the end of
	// that epoch.
	LeaderEpochs []int32 `json:"leader_epochs"`
}

// Tiered reports whether the topic's records are copied to an object store.
func (t Topic) Tiered() bool {
	return strings.EqualFold(strings.TrimSpace(t.Configs["remote.storage.enable"]), "true")
}

// A Group has the committed offsets of a group, or the start offsets of a share group.
type Group struct {
	Name    string   `json:"name"`
	Share   bool     `json:"share,omitempty"`
	Offsets []Offset `json:"offsets"`
}

// An Offset is the next record that a group reads in a partition. It names no record if a client
// has committed a negative one.
type Offset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Metadata  []byte `json:"metadata,omitempty"` // some clients commit binary data
}

// A Quota is one limit of one entity.
type Quota struct {
	// Entity has names by Kafka's types of entities, such as user. nil is the default entity, which
	// differs from one that is named "*".
	Entity map[string]*string `json:"entity"`
	Key    string             `json:"key"`
	Value  float64            `json:"value"`
}

// ID returns a text that is the same for the same key of the same entity.
func (q Quota) ID() string {
	var id strings.Builder
	for _, kind := range slices.Sorted(maps.Keys(q.Entity)) {
		name := "default"
		if q.Entity[kind] != nil {
			name = strconv.Quote(*q.Entity[kind])
		}
		id.WriteString(kind + "=" + name + " ")
	}
	return id.String() + q.Key
}

// A Credential verifies a user's password for one SCRAM mechanism (RFC 5802). It is a secret.
type Credential struct {
	User       string `json:"user"`
	Mechanism  int8   `json:"mechanism"` // Kafka's number: 1 is SCRAM-SHA-256, 2 is SCRAM-SHA-512
	Iterations int    `json:"iterations"`
	Salt       []byte `json:"salt"`
	StoredKey  []byte `json:"stored_key"`
	ServerKey  []byte `json:"server_key"`
}

// A Summary counts the contents of a backup.
type Summary struct {
	File         string    `json:"file"`
	ClusterID    string    `json:"cluster_id"`
	Time         time.Time `json:"time"`
	Settings     int       `json:"settings" doc:"dynamic settings of the cluster, brokers, groups and client metrics"`
	Topics       int       `json:"topics"`
	TieredTopics int       `json:"tiered_topics" doc:"the records of the other topics cannot be restored"`
	Groups       int       `json:"groups"`
	Quotas       int       `json:"quotas"`
	ACLs         int       `json:"acls"`
	Users        int       `json:"users"`
	Schemas      int       `json:"schemas,omitempty" doc:"versions in the schema registry"`
}

// Summary counts the contents of b. It leaves File empty.
func (b *Backup) Summary() Summary {
	s := Summary{ClusterID: b.ClusterID, Time: b.Time, Topics: len(b.Topics), Groups: len(b.Groups), Quotas: len(b.Quotas), ACLs: len(b.ACLs)}
	for _, settings := range b.Settings {
		s.Settings += len(settings.Values)
	}
	for _, t := range b.Topics {
		if t.Tiered() {
			s.TieredTopics++
		}
	}
	s.Users, s.Schemas = len(ByUser(b.Users)), b.Registry.Versions()
	return s
}

// ByUser groups credentials by their users.
func ByUser(credentials []Credential) map[string][]Credential {
	users := map[string][]Credential{}
	for _, c := range credentials {
		users[c.User] = append(users[c.User], c)
	}
	return users
}
