package localapi

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/errcode"
	"ottla/internal/metadata"
	"ottla/internal/protocol/mirroredacl"
)

// DescribeACLs returns the ACLs that the request's filter selects, grouped by their patterns.
func (h *Handlers) DescribeACLs(ctx context.Context, req *kmsg.DescribeACLsRequest) *kmsg.DescribeACLsResponse {
	if !h.authorizer.AllowsCluster(ctx, auth.Describe) {
		return errcode.Response[*kmsg.DescribeACLsResponse](req, kerr.ClusterAuthorizationFailed)
	}
	resp := req.ResponseKind().(*kmsg.DescribeACLsResponse)
	resp.Resources = []kmsg.DescribeACLsResponseResource{}
	filter := acl.Filter{
		Resource: auth.ResourceType(req.ResourceType), Pattern: acl.PatternType(req.ResourcePatternType), Name: req.ResourceName,
		Principal: req.Principal, Host: req.Host, Operation: auth.Operation(req.Operation), Permission: acl.Permission(req.PermissionType),
	}
	switch why := filter.Unknown(); {
	case !h.authorizer.Enabled():
		resp.ErrorCode, resp.ErrorMessage = kerr.SecurityDisabled.Code, kmsg.StringPtr("No Authorizer is configured on the broker")
		return resp
	case why != "":
		resp.ErrorCode, resp.ErrorMessage = kerr.InvalidRequest.Code, &why
		return resp
	}
	type pattern struct {
		resource, kind int8
		name           string
	}
	at, img := map[pattern]int{}, h.view.Image()
	var mirrors []*metadata.Mirror
	if mirroredacl.Requested(req) {
		mirrors = slices.Collect(img.Mirrors())
	}
	for a := range img.ACLs() {
		if !filter.Matches(metadata.ACLOf(a)) {
			continue
		}
		p := pattern{a.ResourceType, a.PatternType, a.ResourceName}
		i, ok := at[p]
		if !ok {
			i, at[p] = len(resp.Resources), len(resp.Resources)
			r := kmsg.NewDescribeACLsResponseResource()
			r.ResourceType, r.ResourcePatternType, r.ResourceName = kmsg.ACLResourceType(a.ResourceType), kmsg.ACLResourcePatternType(a.PatternType), a.ResourceName
			resp.Resources = append(resp.Resources, r)
		}
		entry := kmsg.NewDescribeACLsResponseResourceACL()
		entry.Principal, entry.Host = a.Principal, a.Host
		entry.Operation, entry.PermissionType = kmsg.ACLOperation(a.Operation), kmsg.ACLPermissionType(a.PermissionType)
		for _, m := range mirrors {
			if a.ID == mirroredacl.ID(m.Name, a) {
				mirroredacl.SetMirror(&entry, m.Name)
			}
		}
		resp.Resources[i].ACLs = append(resp.Resources[i].ACLs, entry)
	}
	return resp
}
