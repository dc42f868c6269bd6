// Package mirroredacl tells which ACLs a mirror has copied from its source. The metadata has that
// in an ACL's id, and DescribeAcls in a tagged field.
package mirroredacl

import (
	"crypto/sha256"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// ID returns the id that an ACL has if a mirror has created it. So the id tells whose the ACL is,
// and no further record has to.
func ID(mirror string, r *records.AccessControlEntryRecord) uuid.UUID {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %d %q %d %q %q %d %d", mirror, r.ResourceType, r.ResourceName, r.PatternType, r.Principal, r.Host, r.Operation, r.PermissionType))
	return uuid.UUID(sum[:16])
}

// tag is the number of the tagged field in the request, and in each ACL of the response.
const tag = 10_040

// Request asks for the mirror of each ACL. A broker that does not know the field has no mirrors.
func Request(req *kmsg.DescribeACLsRequest) { req.UnknownTags.Set(tag, []byte{1}) }

// Requested reports whether [Request] was called.
func Requested(req *kmsg.DescribeACLsRequest) bool {
	return len(protocol.FindTag(&req.UnknownTags, tag)) > 0
}

// SetMirror names the mirror that has created an ACL.
func SetMirror(acl *kmsg.DescribeACLsResponseResourceACL, mirror string) {
	acl.UnknownTags.Set(tag, []byte(mirror))
}

// Mirror returns the name that [SetMirror] has set, or "".
func Mirror(acl *kmsg.DescribeACLsResponseResourceACL) string {
	return string(protocol.FindTag(&acl.UnknownTags, tag))
}
