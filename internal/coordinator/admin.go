package coordinator

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/lists"
)

// listGroups asks all partitions. A client that may describe the cluster sees all groups, another
// those that it may describe.
func (r *request) listGroups(req *kmsg.ListGroupsRequest, done func(kmsg.Response)) {
	r.ctx = auth.Quietly(r.ctx)
	all := r.groups.authorize(r.ctx, auth.Describe, auth.Cluster, auth.ClusterName)
	partitions := r.groups.runner.Partitions()
	ask := func(i int, done func(kmsg.Response)) { r.submitTo(partitions[i], req, done) }
	gather(len(partitions), ask, func(parts []kmsg.Response) {
		resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
		resp.Groups = []kmsg.ListGroupsResponseGroup{}
		for _, part := range parts {
			part := part.(*kmsg.ListGroupsResponse)
			if part.ErrorCode != 0 {
				resp.ErrorCode = part.ErrorCode
			}
			for _, lg := range part.Groups {
				if all || r.mayGroup(auth.Describe, lg.Group) {
					resp.Groups = append(resp.Groups, lg)
				}
			}
		}
		if resp.ErrorCode != 0 {
			resp.Groups = []kmsg.ListGroupsResponseGroup{}
		}
		done(resp)
	})
}

// describeGroups asks the partitions of the groups.
func (r *request) describeGroups(req *kmsg.DescribeGroupsRequest, done func(kmsg.Response)) {
	described := map[string]kmsg.DescribeGroupsResponseGroup{}
	ask := func(names []string) kmsg.Request {
		return &kmsg.DescribeGroupsRequest{Version: req.Version, Groups: names}
	}
	r.perPartition(r.allowed(req.Groups, auth.Describe), ask, func(parts []kmsg.Response) {
		for _, part := range parts {
			for _, d := range part.(*kmsg.DescribeGroupsResponse).Groups {
				described[d.Group] = d
			}
		}
		resp := req.ResponseKind().(*kmsg.DescribeGroupsResponse)
		for _, name := range req.Groups {
			d, ok := described[name]
			if !ok {
				d = kmsg.NewDescribeGroupsResponseGroup()
				d.Group, d.ErrorCode = name, kerr.GroupAuthorizationFailed.Code
			}
			if req.IncludeAuthorizedOperations && d.ErrorCode == 0 {
				d.AuthorizedOperations = r.operations(name)
			}
			resp.Groups = append(resp.Groups, d)
		}
		done(resp)
	})
}

// deleteGroups asks the partitions of the groups.
func (r *request) deleteGroups(req *kmsg.DeleteGroupsRequest, done func(kmsg.Response)) {
	deleted := map[string]kmsg.DeleteGroupsResponseGroup{}
	groups := lists.Distinct(req.Groups)
	ask := func(names []string) kmsg.Request {
		return &kmsg.DeleteGroupsRequest{Version: req.Version, Groups: names}
	}
	r.perPartition(r.allowed(groups, auth.Delete), ask, func(parts []kmsg.Response) {
		for _, part := range parts {
			for _, d := range part.(*kmsg.DeleteGroupsResponse).Groups {
				deleted[d.Group] = d
			}
		}
		resp := req.ResponseKind().(*kmsg.DeleteGroupsResponse)
		for _, name := range groups {
			d, ok := deleted[name]
			if !ok {
				d = kmsg.NewDeleteGroupsResponseGroup()
				d.Group, d.ErrorCode = name, kerr.GroupAuthorizationFailed.Code
			}
			resp.Groups = append(resp.Groups, d)
		}
		done(resp)
	})
}

// allowed returns the groups on which the client may do op.
func (r *request) allowed(names []string, op auth.Operation) (out []string) {
	for _, n := range names {
		if r.mayGroup(op, n) {
			out = append(out, n)
		}
	}
	return out
}

// groupOperations are those that an ACL on a group can allow. Source:
// AclEntry.supportedOperations.
var groupOperations = []auth.Operation{auth.Read, auth.Delete, auth.Describe, auth.DescribeConfigs, auth.AlterConfigs}

// operations returns the operations that the client may do on a group, one bit each (KIP-430).
func (r *request) operations(name string) (bits int32) {
	ctx := auth.Quietly(r.ctx)
	for _, op := range groupOperations {
		if r.groups.authorize(ctx, op, auth.Group, name) {
			bits |= 1 << op
		}
	}
	return bits
}
