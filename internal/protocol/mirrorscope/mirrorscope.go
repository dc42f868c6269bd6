// Package mirrorscope says which topics and ACLs belong to a mirror. Brokers, the controller and
// commands must agree on that.
package mirrorscope

import (
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// Topics returns a function that reports whether a mirror takes a topic. It takes none of a
// cluster's own, whose names begin with two underscores. An invalid pattern matches no topic.
func Topics(spec *protocol.MirrorSpec) func(topic string) bool {
	whole := func(pattern string) *regexp.Regexp {
		r, _ := regexp.Compile("^(?:" + pattern + ")$")
		return r
	}
	topics, exclude, schemas := whole(spec.Topics), whole(spec.Exclude), spec.Schemas
	return func(topic string) bool {
		if topic == records.SchemasTopic {
			return schemas
		}
		return !records.HasReservedName(topic) && topics != nil && topics.MatchString(topic) && (exclude == nil || !exclude.MatchString(topic))
	}
}

// ACLs says on which resources the ACLs follow a mirror's source.
type ACLs struct {
	selects func(topic string) bool
	topics  []string // sorted
}

// NewACLs returns the scope of a mirror that has some topics, or is to have them.
func NewACLs(spec *protocol.MirrorSpec, topics []string) ACLs {
	return ACLs{Topics(spec), slices.Sorted(slices.Values(topics))}
}

// Covers reports whether the ACLs on a resource follow: those that apply to a topic of the mirror,
// and all on groups and transactional ids.
func (s ACLs) Covers(resource kmsg.ACLResourceType, pattern kmsg.ACLResourcePatternType, name string) bool {
	if resource != kmsg.ACLResourceTypeTopic {
		return resource == kmsg.ACLResourceTypeGroup || resource == kmsg.ACLResourceTypeTransactionalId
	}
	i, found := slices.BinarySearch(s.topics, name)
	if pattern == kmsg.ACLResourcePatternTypePrefixed {
		return i < len(s.topics) && strings.HasPrefix(s.topics[i], name)
	}
	// A denial is to be there before its topic is.
	return found || name == "*" || s.selects(name)
}

// NamesNode reports whether an ACL shows that its principal is one of the cluster's nodes. A
// reversed mirror adopts no ACL of such a principal, since the other site does not depend on them.
func NamesNode(principal string, operation kmsg.ACLOperation, permission kmsg.ACLPermissionType) bool {
	return operation == kmsg.ACLOperationClusterAction && permission == kmsg.ACLPermissionTypeAllow && principal != "User:*"
}
