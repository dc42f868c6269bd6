package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"ottla/internal/admin"
	"ottla/internal/protocol/coordinators"
)

// listGroups returns all groups by name, without their offsets. It fails rather than miss one.
func (r *Reader) listGroups(ctx context.Context) ([]Group, error) {
	listed, err := coordinators.Groups(ctx, r.client)
	if err != nil {
		return nil, admin.CoordinatorsFailed("list the groups", err)
	}
	groups := map[string]Group{}
	for _, g := range listed {
		groups[g.Group] = Group{Name: g.Group, Share: admin.IsShare(g.GroupType)}
	}
	return slices.SortedFunc(maps.Values(groups), func(a, b Group) int { return cmp.Compare(a.Name, b.Name) }), nil
}
