package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/coordinator/share"
)

// deleteGroups deletes groups without members, and their offsets. If share groups are among them,
// it answers when the share coordinators have.
func (m *Machine) deleteGroups(req *kmsg.DeleteGroupsRequest) {
	resp, ticket := req.ResponseKind().(*kmsg.DeleteGroupsResponse), m.ticket
	resp.Groups = make([]kmsg.DeleteGroupsResponseGroup, len(req.Groups))
	left := len(req.Groups)
	if left == 0 {
		m.reply(resp)
	}
	m.sweep(0, len(req.Groups), func(i int) {
		id := req.Groups[i]
		m.deleteGroup(id, func(code int16, message *string) {
			resp.Groups[i] = kmsg.DeleteGroupsResponseGroup{Group: id, ErrorCode: code, ErrorMessage: message}
			if left--; left == 0 {
				m.answer(ticket, resp)
			}
		})
	}, nil)
}

// deleteGroup calls done once, in this step or a later one.
func (m *Machine) deleteGroup(id string, done func(code int16, message *string)) {
	switch g := m.group(id); {
	case g == nil:
		done(refuse(kerr.GroupIDNotFound, "Group %s not found.", id).wire())
	case g.hasMembers():
		done(kerr.NonEmptyGroup.Code, nil)
	case isShare(g):
		g.(*shareGroup).deleteWithState(done)
	default:
		for _, k := range m.offsets.keys(id) {
			m.deleteOffset(k)
		}
		g.delete()
		done(0, nil)
	}
}

// deleteWithState deletes all share-partitions, and then the group. If one is left, so is the
// group.
func (g *shareGroup) deleteWithState(done func(code int16, message *string)) {
	if err := g.checkIdle(); err != nil {
		done(err.wire())
		return
	}
	g.deleteState(sortedTopics(g.topics), func(failed map[uuid.UUID]share.Result) {
		if len(failed) > 0 {
			first := failed[sortedTopics(failed)[0]]
			done(first.Code, first.Message)
			return
		}
		g.delete()
		done(0, nil)
	})
}
