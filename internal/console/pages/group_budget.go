package pages

import (
	"context"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
)

const (
	// memoryPerRow is for how many bytes of Go's memory limit the console describes one partition
	// of a group. It sees the groups of all brokers, so no broker's limit protects its node.
	memoryPerRow = 4 << 10
	// rowsPerBatch is about how many partitions of groups are described at a time.
	rowsPerBatch = 20_000
	firstBatch   = 32 // groups
)

// maxGroupRows returns how many partitions of groups this process has the memory to describe.
func maxGroupRows() int64 { return debug.SetMemoryLimit(-1) / memoryPerRow }

// describeWithin describes groups until they have so many partitions, those with members first. Of
// the rest, the result has only what the listing says.
func describeWithin(ctx context.Context, rows int64, listed []kadm.ListedGroup,
	describe func(context.Context, []kadm.ListedGroup) ([]admin.GroupDetail, error)) (groupList, error) {
	isEmpty := func(g kadm.ListedGroup) bool { return g.State == "Empty" }
	rest := slices.Concat(slices.DeleteFunc(slices.Clone(listed), isEmpty), only(listed, isEmpty))
	all := groupList{groups: make([]admin.GroupDetail, 0, len(rest)), undescribed: map[string]bool{}}
	for n := firstBatch; len(rest) > 0 && rows > 0; {
		n = min(n, len(rest))
		batch, err := describe(ctx, rest[:n])
		if err != nil {
			return groupList{}, err
		}
		size := n
		for i := range batch {
			size += len(batch[i].Partitions)
		}
		all.groups, rest, rows = append(all.groups, batch...), rest[n:], rows-int64(size)
		n = max(1, min(n*rowsPerBatch/size, 4*n, admin.GroupsPerRequest))
	}
	for _, g := range rest {
		all.undescribed[g.Group] = true
		all.groups = append(all.groups, admin.GroupDetail{Name: g.Group, Type: g.GroupType, State: g.State, ProtocolType: g.ProtocolType, Coordinator: g.Coordinator, Backlog: admin.Backlog{Lag: -1}})
	}
	slices.SortFunc(all.groups, func(a, b admin.GroupDetail) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// groupsWith returns a list in which a group is described, if it exists.
func (p *Pages) groupsWith(ctx context.Context, name string) (groupList, error) {
	all, err := p.allGroups(ctx)
	if err != nil || !all.undescribed[name] {
		return all, err
	}
	g := all.groups[slices.IndexFunc(all.groups, func(g admin.GroupDetail) bool { return g.Name == name })]
	one, err := p.ask().DescribeGroups(ctx, []kadm.ListedGroup{{Group: name, GroupType: g.Type, State: g.State, ProtocolType: g.ProtocolType, Coordinator: g.Coordinator}})
	return groupList{groups: one}, err
}
