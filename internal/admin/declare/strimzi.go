package declare

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/base/quote"
	"ottla/internal/protocol/records"
)

// strimzi is what Kubernetes resources say besides topics, users, ACLs and quotas.
type strimzi struct {
	cluster value // the label strimzi.io/cluster; not set if no resource has it
	secrets kubernetesSecrets
	paused  []string // the users whose credentials, ACLs and quotas are never pruned
}

// The annotations by which Strimzi's operators leave a resource alone.
const pauseAnnotation, managedAnnotation = "strimzi.io/pause-reconciliation", "strimzi.io/managed"

func annotation(metadata mapping, key string) string {
	return metadata.get("annotations").mapping().get(key).text()
}

// skipPaused reports whether a resource is paused, and notes that. Its section then counts as
// declared, so that files with nothing else are no error.
func (f *Files) skipPaused(metadata mapping, sectionKey, resource string) bool {
	if !strings.EqualFold(annotation(metadata, pauseAnnotation), "true") {
		return false
	}
	f.section(sectionKey)
	f.notef("%s: %s is skipped, because it has the annotation %s", metadata.place(), resource, pauseAnnotation)
	return true
}

func (s strimzi) isPaused(user string) bool { return slices.Contains(s.paused, user) }

// otherStrimziKinds declare nothing that is in a cluster's metadata. A kind that is neither here
// nor read may be a misspelt KafkaTopic, and skipping that would have its topic pruned.
var otherStrimziKinds = []string{
	"Kafka", "KafkaNodePool", "KafkaConnect", "KafkaConnector", "KafkaMirrorMaker", "KafkaMirrorMaker2", "KafkaBridge", "KafkaRebalance",
}

// readKubernetes reads a Kubernetes resource, or the list of them that `kubectl get -o yaml`
// prints.
func (f *Files) readKubernetes(m mapping) {
	if !strings.HasSuffix(m.get("kind").text(), "List") {
		f.readResource(m)
		return
	}
	for _, item := range m.get("items").list() {
		f.readResource(item.mapping())
	}
}

func (f *Files) readResource(m mapping) {
	switch kind := m.get("kind").required(); {
	case kind == "":
	case kind == "KafkaTopic":
		f.readKafkaTopic(f.strimziResource(m))
	case kind == "KafkaUser":
		f.readKafkaUser(f.strimziResource(m))
	case kind == "Secret":
		f.strimzi.secrets = append(f.strimzi.secrets, readSecret(m))
	case strings.HasPrefix(m.get("apiVersion").text(), "kafka.strimzi.io/") && !slices.Contains(otherStrimziKinds, kind):
		m.get("kind").fail("Strimzi has no kind %q; %s", kind, choose(kind, []string{"KafkaTopic", "KafkaUser"}))
	default:
		f.notef("%s: a %s is skipped", m.place(), kind)
	}
}

// strimziResource checks what KafkaTopic and KafkaUser have in common, and returns their parts.
func (f *Files) strimziResource(m mapping) (metadata mapping, spec value) {
	m.value.name = m.get("kind").text()
	m.fields("apiVersion", "kind", "metadata", "spec", "status")
	metadata = m.get("metadata").mapping()
	if label, first := metadata.get("labels").mapping().get("strimzi.io/cluster"), f.strimzi.cluster; !first.isSet() {
		f.strimzi.cluster = label
	} else if label.isSet() && label.text() != first.text() {
		label.fail("this resource is for the cluster %s, but that at %s is for %s; apply the files of one cluster", label.text(), first.place(), first.text())
	}
	return metadata, m.get("spec")
}

// readKafkaTopic follows Strimzi's KafkaTopicSpec.
func (f *Files) readKafkaTopic(metadata mapping, v value) {
	spec := v.fields("topicName", "partitions", "replicas", "config")
	name := spec.get("topicName").textOr(metadata.get("name").required())
	switch {
	case records.HasReservedName(name): // older topic operators made a resource of each topic
		f.notef("%s: the internal topic %s is skipped", metadata.place(), name)
	case annotation(metadata, managedAnnotation) == "false", f.skipPaused(metadata, topicsKey, "topic "+name):
		f.unmanaged = append(f.unmanaged, quote.Glob(name))
	default:
		f.section(topicsKey).(topics).add(name, topic{
			metadata.value, spec.get("partitions").asKubernetes().count(32), spec.get("replicas").asKubernetes().count(16),
			readSettings(kmsg.ConfigResourceTypeTopic, spec.get("config").entriesAsKubernetes()), nil,
		})
	}
}

// readKafkaUser follows Strimzi's KafkaUserSpec. Its template only shapes a Secret.
func (f *Files) readKafkaUser(metadata mapping, v value) {
	spec := v.fields("authentication", "authorization", "quotas", "template")
	name := metadata.get("name").required()
	if f.skipPaused(metadata, usersKey, "user "+name) {
		// The cluster may have the user with another authentication than the paused spec.
		f.strimzi.paused = append(f.strimzi.paused, name, "CN="+name)
		return
	}
	if authentication := spec.get("authentication").mapping(); authentication.isSet() {
		switch authentication.get("type").oneOf("", "scram-sha-512", "tls", "tls-external") {
		case "scram-sha-512":
			f.section(usersKey).(users).add(name, scramUser(metadata, authentication.value))
		case "tls":
			f.notef("%s: ottla issues no certificates; user %s needs one with the subject CN=%[2]s", metadata.place(), name)
			fallthrough
		default:
			name = "CN=" + name
		}
	}
	if authorization := spec.get("authorization").fields("type", "acls"); authorization.isSet() {
		authorization.get("type").oneOf("", "simple")
		for _, rule := range authorization.get("acls").list() {
			f.readACLRule(auth.UserType+":"+name, rule)
		}
	}
	if q := spec.get("quotas").entriesAsKubernetes().fields("producerByteRate", "consumerByteRate", "requestPercentage", "controllerMutationRate"); len(q.entries) > 0 {
		f.section(quotasKey).(quotas).add(q.value, entity{user: name}, map[string]value{
			"producer_byte_rate": q.get("producerByteRate"), "consumer_byte_rate": q.get("consumerByteRate"),
			"request_percentage": q.get("requestPercentage"), "controller_mutation_rate": q.get("controllerMutationRate"),
		})
	}
}

func scramUser(metadata mapping, authentication value) user {
	u := user{at: metadata.value, namespace: metadata.get("namespace").text()}
	if password := authentication.fields("type", "password").get("password"); password.isSet() {
		ref := password.fields("valueFrom").get("valueFrom").fields("secretKeyRef").get("secretKeyRef").fields("name", "key", "optional")
		u.secret, u.key = ref.get("name").required(), ref.get("key").required()
	}
	return u
}

// readACLRule follows Strimzi's AclRule.
func (f *Files) readACLRule(principal string, v value) {
	rule := v.fields("type", "resource", "host", "operations", "operation")
	resource := rule.get("resource").fields("type", "name", "patternType")
	l := admin.ACL{
		Principal: principal, Permission: rule.get("type").oneOf("allow", "allow", "deny"), Host: rule.get("host").textOr(acl.Any),
		Type: resource.get("type").oneOf("", resourceTypes...), Pattern: resource.get("patternType").oneOf("literal", "literal", "prefix"),
	}
	name := resource.get("name")
	if l.Type == "cluster" { // Strimzi's SimpleAclRuleResource ignores both
		name.node, l.Pattern = nil, "literal"
	}
	if l.Pattern == "prefix" {
		l.Pattern = "prefixed"
	}
	operations := rule.get("operations").list()
	if one := rule.get("operation"); one.isSet() { // deprecated
		operations = append(operations, one)
	}
	f.section(aclsKey).(acls).add(v, l, name, operations)
}
