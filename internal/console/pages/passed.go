package pages

import (
	"context"

	"ottla/internal/admin"
	"ottla/internal/admin/query"
	"ottla/internal/auth"
	"ottla/internal/base/topicpartition"
)

// Passages says which groups have passed a record.
type Passages struct {
	Groups     []query.Passage `json:"groups" doc:"that read the topic, and that the visitor may describe"`
	Incomplete bool            `json:"incomplete" doc:"some groups could not be described"`
}

// Passages returns those of the record at an offset.
func (p *Pages) Passages(ctx context.Context, tp topicpartition.ByName, offset int64) (Passages, error) {
	if err := p.require(auth.Describe, auth.Topic, tp.Topic); err != nil {
		return Passages{}, err
	}
	all, err := p.allGroups(ctx)
	visible := only(all.groups, func(g admin.GroupDetail) bool { return p.seesGroup(g.Name) })
	return Passages{query.Passages(visible, tp, offset), all.missing || len(all.undescribed) > 0}, err
}
