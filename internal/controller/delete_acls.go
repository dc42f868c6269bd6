package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/base/uuid"
	"ottla/internal/capacity"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// repeatedMatchShare is the part of the memory for ACLs, one in so many, that a response may take
// to list ACLs again, for another filter. Otherwise it would take the product of filters and ACLs.
const repeatedMatchShare = 4

// deleteACLs deletes the ACLs that each filter selects. An ACL that two filters select is in both
// answers. Source: Kafka's AclControlManager.deleteAcls.
func (t *turn) deleteACLs(req *kmsg.DeleteACLsRequest) answer {
	if !t.hasAuthorizer() {
		return reply(protocol.ErrorAnswer(req, kerr.SecurityDisabled.Code))
	}
	resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
	resp.Results = []kmsg.DeleteACLsResponseResult{}
	gone, index := map[uuid.UUID]bool{}, indexACLs(t.image())
	_, limit := t.limitOf(metadata.Pool{Kind: capacity.ACLs})
	repeated := 0 // bytes
	for i := range req.Filters {
		r := kmsg.NewDeleteACLsResponseResult()
		r.MatchingACLs = []kmsg.DeleteACLsResponseResultMatchingACL{}
		filter, err := aclFilter(&req.Filters[i])
		if err == nil {
			for _, a := range index.candidates(filter) {
				if filter.Matches(metadata.ACLOf(a)) {
					if gone[a.ID] {
						repeated += matchBytes(a)
					}
					gone[a.ID] = true
					r.MatchingACLs = append(r.MatchingACLs, matchingACL(a))
				}
			}
		}
		if int64(repeated) > limit/repeatedMatchShare {
			return refuseFilters(req, refuse(kerr.InvalidRequest, "Too many filters match the same ACLs. Send them in separate requests, or raise %s.", capacity.ACLs.Key()))
		}
		r.ErrorCode, r.ErrorMessage = codeOf(err)
		resp.Results = append(resp.Results, r)
	}
	if len(gone) > maxACLsPerRequest { // then none is deleted
		return refuseFilters(req, refuse(kerr.InvalidRequest, "The filters match %d ACLs, and one request deletes at most %d.", len(gone), maxACLsPerRequest))
	}
	for _, a := range index.all { // in an order that does not depend on gone's
		if gone[a.ID] {
			t.emit(&records.RemoveAccessControlEntryRecord{ID: a.ID})
		}
	}
	return reply(resp)
}

// refuseFilters responds with one error to all filters.
func refuseFilters(req *kmsg.DeleteACLsRequest, err error) answer {
	resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
	code, message := codeOf(err)
	resp.Results = slices.Repeat([]kmsg.DeleteACLsResponseResult{{ErrorCode: code, ErrorMessage: message}}, len(req.Filters))
	return reply(resp)
}

// matchBytes returns about how much memory an ACL takes in a response.
func matchBytes(a *records.AccessControlEntryRecord) int {
	const fixed = 100
	return fixed + len(a.ResourceName) + len(a.Principal) + len(a.Host)
}

// An aclIndex finds the ACLs that a filter may select. A request can have a filter for each ACL,
// and to compare each with each would hold up the controller. All lists are in the image's order.
type aclIndex struct {
	all         []*records.AccessControlEntryRecord
	byName      map[string][]*records.AccessControlEntryRecord
	byPrincipal map[auth.Principal][]*records.AccessControlEntryRecord
}

func indexACLs(img *metadata.Image) *aclIndex {
	x := &aclIndex{
		all:         slices.Collect(img.ACLs()),
		byName:      map[string][]*records.AccessControlEntryRecord{},
		byPrincipal: map[auth.Principal][]*records.AccessControlEntryRecord{},
	}
	for _, r := range x.all {
		a := metadata.ACLOf(r)
		x.byName[a.Name] = append(x.byName[a.Name], r)
		x.byPrincipal[a.Principal] = append(x.byPrincipal[a.Principal], r)
	}
	return x
}

// candidates returns the shortest list that has all ACLs which f matches.
func (x *aclIndex) candidates(f *acl.Filter) []*records.AccessControlEntryRecord {
	found := x.all
	if f.Principal != nil {
		principal, _ := acl.ParsePrincipal(*f.Principal) // without a colon, f matches nothing
		found = x.byPrincipal[principal]
	}
	if f.Name != nil && f.Pattern != acl.MatchPattern && len(x.byName[*f.Name]) < len(found) {
		found = x.byName[*f.Name]
	}
	return found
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
