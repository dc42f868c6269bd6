package controller

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// deleteACLs deletes the ACLs that each filter selects. An ACL that two filters select is in both
// answers. Source: Kafka's AclControlManager.deleteAcls.
func (t *turn) deleteACLs(req *kmsg.DeleteACLsRequest) answer {
	if !t.hasAuthorizer() {
		return reply(protocol.ErrorAnswer(req, kerr.SecurityDisabled.Code))
	}
	resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
	resp.Results = []kmsg.DeleteACLsResponseResult{}
	gone := map[uuid.UUID]bool{}
	for i := range req.Filters {
		r := kmsg.NewDeleteACLsResponseResult()
		r.MatchingACLs = []kmsg.DeleteACLsResponseResultMatchingACL{}
		filter, err := aclFilter(&req.Filters[i])
		if err == nil {
			for a := range t.image().ACLs() {
				if filter.Matches(metadata.ACLOf(a)) {
					gone[a.ID] = true
					r.MatchingACLs = append(r.MatchingACLs, matchingACL(a))
				}
			}
		}
		r.ErrorCode, r.ErrorMessage = codeOf(err)
		resp.Results = append(resp.Results, r)
	}
	if len(gone) > maxACLsPerRequest { // then none is deleted
		return reply(protocol.ErrorAnswer(req, kerr.InvalidRequest.Code))
	}
	for a := range t.image().ACLs() { // in an order that does not depend on gone's
		if gone[a.ID] {
			t.emit(&records.RemoveAccessControlEntryRecord{ID: a.ID})
		}
	}
	return reply(resp)
}

func aclFilter(f *kmsg.DeleteACLsRequestFilter) (*acl.Filter, error) {
	filter := &acl.Filter{
		Resource: auth.ResourceType(f.ResourceType), Pattern: acl.PatternType(f.ResourcePatternType), Name: f.ResourceName,
		Principal: f.Principal, Host: f.Host, Operation: auth.Operation(f.Operation), Permission: acl.Permission(f.PermissionType),
	}
	if why := filter.Unknown(); why != "" {
		return nil, refuse(kerr.InvalidRequest, "%s", why)
	}
	return filter, nil
}

func matchingACL(a *records.AccessControlEntryRecord) kmsg.DeleteACLsResponseResultMatchingACL {
	m := kmsg.NewDeleteACLsResponseResultMatchingACL()
	m.ResourceType, m.ResourceName = kmsg.ACLResourceType(a.ResourceType), a.ResourceName
	m.ResourcePatternType, m.Principal, m.Host = kmsg.ACLResourcePatternType(a.PatternType), a.Principal, a.Host
	m.Operation, m.PermissionType = kmsg.ACLOperation(a.Operation), kmsg.ACLPermissionType(a.PermissionType)
	return m
}
