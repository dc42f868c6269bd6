package health

import (
	"net/url"
	"strconv"
	"strings"
)

// Subject tells the problem apart from others of its kind that the same node reports.
func (p *Problem) Subject() string { return p.subject + string(p.Duty) }

// OtherNode returns the broker that is out of service, or the voter that does not respond, if that
// is the problem.
func (p *Problem) OtherNode() (id int32, ok bool) {
	n, err := strconv.ParseInt(p.subject, 10, 32)
	return int32(n), err == nil && (p.Kind == BrokerFenced || p.Kind == ControllerGone)
}

// OnlyTopic returns the topic whose page shows the problem, or "".
func (p *Problem) OnlyTopic() string { return p.nameBelow(topicsPage) }

// OnlyGroup returns the group whose page shows the problem, or "".
func (p *Problem) OnlyGroup() string { return p.nameBelow(groupsPage) }

func (p *Problem) nameBelow(page string) string {
	escaped, ok := strings.CutPrefix(p.Path, page+"/")
	if name, err := url.PathUnescape(escaped); ok && err == nil {
		return name
	}
	return ""
}
