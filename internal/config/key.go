package config

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The types of a key, with the numbers that DescribeConfigs uses.
const (
	Boolean  = kmsg.ConfigTypeBoolean
	String   = kmsg.ConfigTypeString
	Int      = kmsg.ConfigTypeInt
	Short    = kmsg.ConfigTypeShort
	Long     = kmsg.ConfigTypeLong
	Double   = kmsg.ConfigTypeDouble
	List     = kmsg.ConfigTypeList
	Class    = kmsg.ConfigTypeClass
	Password = kmsg.ConfigTypePassword
)

// Mode says whether a broker key can be changed while the broker runs.
type Mode int8

// The modes, by their names in Apache's documentation.
const (
	ReadOnly    Mode = iota // only in the file, the environment or by --set
	PerBroker               // for one broker only
	ClusterWide             // for one broker, or as the default of all
	DynamicOnly             // as ClusterWide, but never from the file; described only if set
)

func (m Mode) String() string {
	return [...]string{"read-only", "per-broker", "cluster-wide", "dynamic only"}[m]
}

// State says what ottla does with a key. Every key has one, so that none is silently ignored.
type State int8

// The states. All but Honoured have a reason in [Key.Why].
const (
	Honoured  State = iota
	Different       // has an effect, but not exactly that in Apache
	Ignored         // will never have an effect
	NotYet          // is accepted and checked, but has no effect yet
	// Refused keys prevent the start if they have another value than the default. They ask for
	// protection that is not built yet, such as authentication, a limit or a policy.
	//
	// Keys that only tune such a protection are NotYet, because they do nothing without the key
	// that asks for it. The time after which a token is renewed is an example.
	Refused
)

// Reasons for NotYet.
const (
	noPreallocation = "segment files are not preallocated yet"
)

// Reasons for Ignored.
const (
	evenMoves  = "copies between log directories are throttled to a steady rate, without sample windows"
	evenCopies = "copies to and from remote storage are throttled to a steady rate, without sample windows"
	fewPools   = "remote.log.manager.copier.thread.pool.size and remote.log.reader.threads set the concurrency"
	noPlugins  = "Java classes cannot run in ottla"
)

// Reasons for Refused. They say what would happen without the protection.
const ()

func (s State) String() string {
	return [...]string{"used", "used differently", "ignored", "not yet", "refused"}[s]
}

// A Key is one row of the table of configuration keys.
type Key struct {
	Name      string
	Type      kmsg.ConfigType
	Default   *string // in canonical form; nil for null
	Rule      Rule    // a further condition for values; nil for none
	Mode      Mode    // of broker keys; all others can be changed at any time
	Internal  bool    // DescribeConfigs lists it only if it is set
	Extension bool    // a topic or group key that Apache lacks; described only if it is set or named
	State     State
	Takes     string // the only value of a Refused key, beside the default, that is there; empty for none
	Why       string // the reason for State, a clause without full stop
	Doc       string
	// Synonyms are the broker keys that provide the default of a topic or group key. The first
	// that is set counts.
	Synonyms []Synonym
}

// A Synonym is a broker key that provides the default of a topic or group key.
type Synonym struct {
	Name   string
	Factor int64 // converts the broker key's unit, such as 3_600_000 from hours to milliseconds
}

// refuses reports whether a value asks for protection that is not built. name is the name that was
// set, perhaps for one listener.
func (k *Key) refuses(name, value string) bool {
	takes := value == k.Takes && (name == k.Name || perListener(k.Name))
	return k.State == Refused && value != "" && !takes && value != k.defaultValue().text
}

// Sensitive reports whether the value is secret.
func (k *Key) Sensitive() bool { return k.Type == Password }

// Unit returns the unit of a number, which the key's name tells: "ms", "s", "min", "h",
// "bytes", or "" for none.
func (k *Key) Unit() string {
	switch {
	case k.Type != Int && k.Type != Long && k.Type != Short && k.Type != Double:
		return ""
	case strings.HasSuffix(k.Name, ".ms"), strings.HasSuffix(k.Name, ".millis"):
		return "ms"
	case strings.HasSuffix(k.Name, ".seconds"), strings.HasSuffix(k.Name, ".secs"):
		return "s"
	case strings.HasSuffix(k.Name, ".minutes"):
		return "min"
	case strings.HasSuffix(k.Name, ".hours"):
		return "h"
	case strings.Contains(k.Name, "bytes"), strings.HasSuffix(k.Name, ".memory.limit"),
		strings.HasSuffix(k.Name, "buffer.size"):
		return "bytes"
	}
	return ""
}

// Keys returns the keys that a kind of resource has, ordered by name. Those of brokers are also the
// keys of server.properties. The caller must not change them.
func Keys(resource kmsg.ConfigResourceType) []Key {
	if t := tables[resource]; t != nil {
		return t.keys
	}
	return nil
}

// Find returns the row of a resource's key, or nil.
func Find(resource kmsg.ConfigResourceType, name string) *Key {
	if resource == kmsg.ConfigResourceTypeBroker {
		k, _ := Lookup(name)
		return k
	}
	if t := tables[resource]; t != nil {
		return t.find(name)
	}
	return nil
}

// Lookup returns the row of a broker key. For listener.name.NAME.KEY it returns the row of KEY.
func Lookup(name string) (*Key, bool) {
	if k := brokerTable.find(name); k != nil {
		return k, true
	}
	if k := brokerTable.find(withoutListener(name)); k != nil {
		return k, true
	}
	if IsPolicyKey(name) {
		return policyRow(name), true
	}
	return nil, false
}

// withoutListener removes the prefix listener.name.NAME from a key. It also removes the SASL
// mechanism that may follow, if the rest is one of mechanismKeys. It returns other names unchanged.
// Source: DynamicBrokerConfig.
func withoutListener(name string) string {
	rest, ok := strings.CutPrefix(name, "listener.name.")
	if !ok {
		return name
	}
	_, key, ok := strings.Cut(rest, ".")
	if !ok {
		return name
	}
	for _, own := range mechanismKeys {
		if strings.HasSuffix(key, "."+own) {
			return own
		}
	}
	return strings.TrimPrefix(key, "oauthbearer.")
}

// mechanismKeys can be set for one SASL mechanism of a listener.
var mechanismKeys = []string{
	"connections.max.reauth.ms", "sasl.jaas.config", "sasl.login.callback.handler.class",
	"sasl.login.class", "sasl.server.callback.handler.class",
}

// perListener reports whether ottla supports a key for single listeners. Kafka has more: those of
// Java's threads and classes.
func perListener(key string) bool {
	return key == "max.connections" || key == "max.connection.creation.rate" || key == "connections.max.reauth.ms" || strings.HasPrefix(key, "sasl.") ||
		strings.HasPrefix(key, "ssl.") || key == "ottla.oauthbearer.groups.claim"
}

// stateOf returns the state of a key under the name that was set, and the reason. A key
// without effect for a single listener is Ignored there. So is a listener's name in capitals,
// which nothing looks up.
func (k *Key) stateOf(name string) (State, string) {
	switch {
	case name == k.Name, k.State != Honoured && k.State != Different:
	case !perListener(k.Name):
		return Ignored, "it cannot be set per listener; set " + k.Name
	case name != strings.ToLower(name):
		return Ignored, "a listener prefix must be in lower case; set " + strings.ToLower(name)
	}
	return k.State, k.Why
}

// A table is a list of keys, ordered by name.
type table struct {
	keys  []Key
	index map[string]int // by name, into keys
}

func newTable(lists ...[]Key) *table {
	t := &table{keys: slices.Concat(lists...)}
	slices.SortFunc(t.keys, func(a, b Key) int { return strings.Compare(a.Name, b.Name) })
	t.index = make(map[string]int, len(t.keys))
	for i := range t.keys {
		t.index[t.keys[i].Name] = i
	}
	return t
}

// find returns the row of name, or nil.
func (t *table) find(name string) *Key {
	if i, ok := t.index[name]; ok {
		return &t.keys[i]
	}
	return nil
}

var (
	brokerTable        = newTable(brokerKeys, coordinatorKeys, securityKeys, authorizerKeys, remoteMetadataKeys, ottlaKeys, icebergKeys, holdBrokerKeys)
	topicTable         = newTable(topicKeys, validationKeys, holdTopicKeys)
	groupTable         = newTable(groupKeys)
	clientMetricsTable = newTable(clientMetricsKeys)
)

var tables = map[kmsg.ConfigResourceType]*table{
	kmsg.ConfigResourceTypeBroker: brokerTable, kmsg.ConfigResourceTypeTopic: topicTable,
	kmsg.ConfigResourceTypeGroupConfig: groupTable, kmsg.ConfigResourceTypeClientMetrics: clientMetricsTable,
}

// to returns a pointer, for Key.Default.
func to(s string) *string { return &s }
