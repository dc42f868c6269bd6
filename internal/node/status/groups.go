package status

import (
	"slices"

	"ottla/internal/host/security"
	"ottla/internal/metadata"
)

// ignoredGroups returns the groups of an identity provider that ACLs name, if this node reads
// groups and others may not.
func (r *Reporter) ignoredGroups(img *metadata.Image) []string {
	if img.AllOttla() || !security.ReadsGroups(r.view.Config()) {
		return nil
	}
	return slices.Collect(img.Permissions().Groups())
}
