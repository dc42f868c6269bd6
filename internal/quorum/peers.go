package quorum

import (
	"slices"

	"ottla/internal/base/uuid"
)

// peers knows where the other controllers listen and what they have said of the group, and sends
// messages to them. Only the driver uses it.
//
// Its rule: what another controller says is kept in memory only, and apart from members, which
// peers only reads. A controller's own word on its address counts before any other.
type peers struct {
	o       *VoterOptions
	self    member
	log     *metaLog
	members *membership

	// places is where other controllers said that they listen.
	places map[member][]Endpoint
	// newer is the newest membership that another controller has sent. It was newer than members
	// at that time.
	newer membership
}

// note records the addresses and the membership in the introduction of another controller.
func (p *peers) note(from member, i *introduction) {
	if len(p.places) > maxMembers {
		clear(p.places) // no quorum is that large, so a sender makes up ids
	}
	p.places[from] = i.who[0].Endpoints
	// What the sender says of other controllers may be outdated. So it only fills gaps, as on a new
	// controller that has no log yet, and must still reach the leader.
	for _, r := range i.who[1:] {
		if m := (member{r.NodeID, r.DirectoryID}); len(r.Endpoints) > 0 && len(p.endpoints(m)) == 0 {
			p.places[m] = r.Endpoints
		}
	}
	if i.group.changed > max(p.members.changed, p.newer.changed) {
		p.newer = i.group
	}
}

// endpoints returns where another voter listens: as it said itself, else as the log says of that
// directory, else as configured.
func (p *peers) endpoints(m member) []Endpoint {
	if m == p.self {
		return p.o.Endpoints
	}
	if at, ok := p.places[m]; ok {
		return at
	}
	for _, r := range p.log.view().voters {
		if r.NodeID == m.nodeID && r.DirectoryID == m.directory && len(r.Endpoints) > 0 {
			return r.Endpoints
		}
	}
	for _, r := range p.o.Voters {
		if r.NodeID == m.nodeID {
			return r.Endpoints
		}
	}
	return nil
}

// replicas returns members with their addresses.
func (p *peers) replicas(members []member) []Replica {
	list := make([]Replica, 0, len(members))
	for _, m := range members {
		list = append(list, Replica{NodeID: m.nodeID, DirectoryID: m.directory, Endpoints: p.endpoints(m)})
	}
	return list
}

// newestVoters returns the voters of the newest membership that this voter knows of.
func (p *peers) newestVoters() []member {
	if p.newer.changed > p.members.changed {
		return p.newer.voters
	}
	return p.members.voters
}

// otherVoters returns the node ids of newestVoters, except for this node's.
func (p *peers) otherVoters() (nodes []int32) {
	for _, m := range p.newestVoters() {
		if m.nodeID != p.self.nodeID {
			nodes = append(nodes, m.nodeID)
		}
	}
	return nodes
}

// send sends a message to another voter, if it is known where that listens.
func (p *peers) send(to member, kind messageKind, body []byte) {
	if at, ok := endpointAt(p.o.Endpoints[0].Name, p.endpoints(to)); ok {
		p.sendTo(at, to, kind, body)
	}
}

func (p *peers) sendTo(at Endpoint, to member, kind messageKind, body []byte) {
	if kind == helloKind {
		to.directory = uuid.Zero // a hello asks for it, since the disk may have been replaced
	}
	if p.o.Send != nil {
		m := message{kind: kind, clusterID: p.o.ClusterID, from: p.self, to: to, body: body}
		p.o.Send(to.nodeID, at, m.encode())
	}
}

// broadcastHello sends a hello to each address of a controller that is known, except for this
// one's.
func (p *peers) broadcastHello(body []byte) {
	sent := []Endpoint{p.o.Endpoints[0]}
	for _, r := range slices.Concat(p.o.Voters, p.log.view().voters, p.replicas(p.newer.voters)) {
		if at, ok := endpointAt(p.o.Endpoints[0].Name, r.Endpoints); ok && !slices.Contains(sent, at) {
			sent = append(sent, at)
			p.sendTo(at, member{nodeID: r.NodeID}, helloKind, body)
		}
	}
}
