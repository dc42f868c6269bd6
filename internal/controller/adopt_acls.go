package controller

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/capacity"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/mirroredacl"
	"ottla/internal/protocol/mirrorscope"
	"ottla/internal/protocol/records"
)

// adoptACLs gives the ACLs in a mirror's scope the ids of its copies, so that they follow its
// source from now on. After a reversal they are the originals of the source's. No permission
// changes.
func (t *turn) adoptACLs(m *metadata.Mirror, topics []protocol.MirrorOffsets) error {
	if !m.ACLs || m.State.IsStopped() {
		return refuse(kerr.InvalidRequest, "ACLs do not follow the source of mirror %s.", m.Name)
	}
	var names []string
	for _, topic := range topics {
		names = append(names, topic.Topic)
	}
	img, scope, nodes := t.image(), mirrorscope.NewACLs(&m.MirrorSpec, names), map[string]bool{}
	for r := range img.ACLs() {
		if mirrorscope.NamesNode(r.Principal, kmsg.ACLOperation(r.Operation), kmsg.ACLPermissionType(r.PermissionType)) {
			nodes[r.Principal] = true
		}
	}
	return t.withinShare(capacity.Claim{Principal: capacity.Unowned, Existing: true}, func() {
		for r := range img.ACLs() {
			covered := scope.Covers(kmsg.ACLResourceType(r.ResourceType), kmsg.ACLResourcePatternType(r.PatternType), r.ResourceName)
			if !covered || nodes[r.Principal] || isMirroredACL(img, r) {
				continue
			}
			adopted := *r
			adopted.ID = mirroredacl.ID(m.Name, r)
			t.emit(&records.RemoveAccessControlEntryRecord{ID: r.ID})
			t.emit(&adopted)
		}
	})
}

// isMirroredACL reports whether an ACL belongs to a mirror that exists.
func isMirroredACL(img *metadata.Image, r *records.AccessControlEntryRecord) bool {
	for m := range img.Mirrors() {
		if r.ID == mirroredacl.ID(m.Name, r) {
			return true
		}
	}
	return false
}
