package metadata

import (
	"ottla/internal/auth"
	"ottla/internal/auth/acl"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol/records"
)

// Permissions returns all ACLs in the form that decides on requests.
func (img *Image) Permissions() *acl.Set { return img.permissions }

// ACL returns the ACL with that id, or nil.
func (img *Image) ACL(id uuid.UUID) *records.AccessControlEntryRecord {
	r, _ := img.acls.Get(id)
	return r
}

// ACLOf returns the ACL that a record creates.
func ACLOf(r *records.AccessControlEntryRecord) acl.ACL {
	principal, _ := acl.ParsePrincipal(r.Principal) // without a colon it is nobody's: the name is empty
	return acl.ACL{
		Resource: auth.ResourceType(r.ResourceType), Pattern: acl.PatternType(r.PatternType), Name: r.ResourceName,
		Principal: principal, Host: r.Host, Operation: auth.Operation(r.Operation), Permission: acl.Permission(r.PermissionType),
	}
}

func (d *Delta) setACL(r *records.AccessControlEntryRecord) {
	d.deleteACL(r.ID)
	d.next.acls = d.next.acls.Set(r.ID, r)
	mark(&d.objects, ACLObject(r.ID))
	d.next.permissions = d.next.permissions.With(ACLOf(r))
}

// deleteACL removes the ACL with that id, if there is one.
func (d *Delta) deleteACL(id uuid.UUID) {
	d.others = true
	if old, ok := d.next.acls.Get(id); ok {
		d.next.acls = d.next.acls.Delete(id)
		d.disown(ACLObject(id))
		d.next.permissions = d.next.permissions.Without(ACLOf(old))
	}
}
