package group

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// listGroups lists the groups that pass the filters. An empty filter passes all. The group with
// the last id comes first: Kafka's own tests rely on the order that its hash tables give to ids
// that differ in their last digit.
func (m *Machine) listGroups(req *kmsg.ListGroupsRequest) *kmsg.ListGroupsResponse {
	resp := req.ResponseKind().(*kmsg.ListGroupsResponse)
	states, types := filterOf(req.StatesFilter), filterOf(req.TypesFilter)
	for id, g := range m.all() {
		s := g.status()
		if states.passes(s.State) && types.passes(s.Type) {
			resp.Groups = append(resp.Groups, kmsg.ListGroupsResponseGroup{Group: id, ProtocolType: s.ProtocolType, GroupState: s.State, GroupType: s.Type})
		}
	}
	slices.Reverse(resp.Groups)
	return resp
}

// A filter has the values that pass, in small letters. An empty one passes all.
type filter map[string]bool

func filterOf(values []string) filter {
	f := filter{}
	for _, v := range values {
		f[strings.ToLower(strings.TrimSpace(v))] = true
	}
	return f
}

func (f filter) passes(value string) bool { return len(f) == 0 || f[strings.ToLower(value)] }
