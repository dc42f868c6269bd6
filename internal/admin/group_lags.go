package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
)

// A GroupLag is a group with how far it is behind, as `group list` prints it.
type GroupLag struct {
	Group
	Members int `json:"members" doc:"-1 if unknown"`
	Backlog
}

// UnknownLags returns the listed groups, in their order, without asking for their lags.
func UnknownLags(listed []kadm.ListedGroup) (rows []GroupLag) {
	for _, g := range listed {
		rows = append(rows, GroupLag{
			Group:   Group{Name: g.Group, Type: g.GroupType, State: g.State, ProtocolType: g.ProtocolType, Coordinator: g.Coordinator},
			Members: -1, Backlog: Backlog{Lag: -1},
		})
	}
	return rows
}

// GroupLags returns the listed groups, in their order. If they cannot be described, it returns them
// with unknown lags, beside the error.
func (c *Cluster) GroupLags(ctx context.Context, listed []kadm.ListedGroup) ([]GroupLag, error) {
	details, err := c.DescribeGroups(ctx, listed)
	byName := map[string]GroupDetail{}
	for _, d := range details {
		byName[d.Name] = d
	}
	rows := UnknownLags(listed)
	for i := range rows {
		if d, ok := byName[rows[i].Name]; ok {
			rows[i].Members, rows[i].Backlog = len(d.Members), d.Backlog
		}
	}
	return rows, err
}
