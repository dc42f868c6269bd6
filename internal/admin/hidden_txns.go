package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// checkSeesAllTxnIDs fails unless the client may describe every transactional id. Lists of
// transactions silently omit the others.
func checkSeesAllTxnIDs(ctx context.Context, c *Cluster) error {
	acls, err := (&kmsg.DescribeACLsRequest{
		ResourceType: kmsg.ACLResourceTypeTransactionalId, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}).RequestWith(ctx, c.client)
	if err == nil && acls.ErrorCode != kerr.SecurityDisabled.Code {
		err = kerr.ErrorForCode(acls.ErrorCode)
	}
	if err != nil {
		return Failed("list the ACLs, which may hide transactions", err, "", "this needs Describe on the cluster")
	}
	described, err := c.admin.DescribeTransactions(ctx, permissionProbes(acls.Resources)...)
	for _, d := range described {
		if !errors.Is(d.Err, kerr.TransactionalIDNotFound) {
			err = cmp.Or(err, d.Err)
		}
	}
	if errors.Is(err, kerr.TransactionalIDAuthorizationFailed) {
		return Failed("describe transactions", err, "", "this needs Describe on all transactional ids")
	}
	return Failed("describe transactions", err, "", "see: ottla cluster health")
}

// permissionProbes returns a transactional id for each set of ids that some ACLs treat alike: each
// name, an id that only begins with each prefix, and one that nothing but a wildcard matches.
func permissionProbes(acls []kmsg.DescribeACLsResponseResource) []string {
	unused := '!'
	for slices.ContainsFunc(acls, func(r kmsg.DescribeACLsResponseResource) bool { return strings.ContainsRune(r.ResourceName, unused) }) {
		unused++
	}
	suffix := string(unused) + "ottla-permission-probe"
	probes := []string{suffix}
	for _, r := range acls {
		if r.ResourcePatternType == kmsg.ACLResourcePatternTypePrefixed {
			r.ResourceName += suffix
		}
		probes = append(probes, r.ResourceName)
	}
	return probes
}
