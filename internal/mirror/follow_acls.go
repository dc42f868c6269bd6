package mirror

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
	"ottla/internal/protocol/mirrorscope"
)

// followACLs has the controller make the mirror's ACLs those of the source: the ones that apply to
// a mirrored topic, and all on groups and transactional ids. Those on the cluster stay its own.
// found has all topics of the source.
func (f *follower) followACLs(ctx context.Context, found *survey) error {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	asking, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := req.RequestWith(asking, f.source.client)
	if err == nil {
		err = explain(kerr.ErrorForCode(resp.ErrorCode), "Describe on the cluster")
	}
	if errors.Is(err, kerr.SecurityDisabled) {
		return errors.New("the source has no authorizer")
	}
	if err != nil {
		return err
	}
	img := f.link.image.Load()
	var topics []string
	for t := range img.MirroredTopics(f.mirror.Name) {
		topics = append(topics, t.Name)
	}
	for name := range found.topics {
		if f.selector.selects(name) {
			topics = append(topics, name)
		}
	}
	scope := mirrorscope.NewACLs(&f.mirror.MirrorSpec, topics)
	var wanted []protocol.SourceACL
	for _, r := range resp.Resources {
		if !scope.Covers(r.ResourceType, r.ResourcePatternType, r.ResourceName) {
			continue
		}
		for _, a := range r.ACLs {
			wanted = append(wanted, protocol.SourceACL{
				ResourceType: int16(r.ResourceType), PatternType: int16(r.ResourcePatternType), ResourceName: r.ResourceName,
				Principal: a.Principal, Host: a.Host, Operation: int16(a.Operation), PermissionType: int16(a.PermissionType),
			})
		}
	}
	if f.ownACLs == img.Permissions() && slices.Equal(wanted, f.reportedACLs) {
		return nil
	}
	if err := f.link.report(ctx, &protocol.ReportMirrorRequest{MirrorVersion: f.mirror.Version, HasACLs: true, ACLs: wanted}); err != nil {
		return err
	}
	f.reportedACLs, f.ownACLs = wanted, img.Permissions()
	return nil
}
