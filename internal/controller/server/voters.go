package broker

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/config"
	"ottla/internal/protocol"
	"ottla/internal/quorum"
	"ottla/internal/storage"
)

// voters returns the controllers that this one is configured with. It decides with them if there is
// no quorum yet and it is one of them. Else they say where the quorum can be found.
//
// They are those of controller.quorum.voters. If that is not set, they are those for which
// `kafka-storage format` made the directory of the metadata log. If that names none either, this
// node decides alone, unless it knows of other controllers.
func (n *Node) voters(dir *storage.Dir) ([]quorum.Replica, error) {
	if len(n.static.Voters()) > 0 {
		return n.knownControllers(), nil
	}
	stored, err := quorum.StoredVoters(n.fs, dir.Path())
	switch {
	case err != nil || len(stored) > 0:
		return stored, err
	case n.static.LoneVoter():
		return []quorum.Replica{{NodeID: n.nodeID}}, nil
	}
	return n.knownControllers(), nil
}

// knownControllers are the controllers that the configuration names.
func (n *Node) knownControllers() []quorum.Replica { return configuredControllers(n.static) }

func configuredControllers(c *config.Config) (out []quorum.Replica) {
	name := c.ControllerListenerNames()[0]
	for _, v := range c.Voters() {
		out = append(out, quorum.Replica{NodeID: v.ID, Endpoints: []quorum.Endpoint{{Name: name, Host: v.Host, Port: uint16(v.Port)}}})
	}
	if len(c.Voters()) == 0 {
		for _, at := range bootstrapControllers(c) {
			out = append(out, quorum.Replica{NodeID: -1, Endpoints: []quorum.Endpoint{at}})
		}
	}
	return out
}

// bootstrapControllers are the addresses in controller.quorum.bootstrap.servers. One may be this
// node's own.
func bootstrapControllers(c *config.Config) (out []quorum.Endpoint) {
	for _, s := range c.BootstrapServers() {
		out = append(out, quorum.Endpoint{Name: c.ControllerListenerNames()[0], Host: s.Host, Port: uint16(s.Port)})
	}
	return out
}

// controllerEndpoints returns where other nodes reach this node's controller, in the order of
// controller.listener.names.
func (n *Node) controllerEndpoints() (at []quorum.Endpoint) {
	for _, e := range n.advertised(protocol.OnController) {
		at = append(at, quorum.Endpoint{Name: e.Name, Host: e.Host, Port: uint16(e.Port)})
	}
	names := n.static.ControllerListenerNames()
	slices.SortFunc(at, func(a, b quorum.Endpoint) int { return slices.Index(names, a.Name) - slices.Index(names, b.Name) })
	return at
}

// changeVotersWait is the longest wait until a change of the voters is done. It is shorter than
// attemptTimeout, so that a client behind another broker is told why it was in vain.
const changeVotersWait = attemptTimeout - time.Second

// addRaftVoter lets a controller vote that follows the metadata log.
func (n *Node) addRaftVoter(ctx context.Context, req *kmsg.AddRaftVoterRequest) *kmsg.AddRaftVoterResponse {
	r := quorum.Replica{NodeID: req.VoterID, DirectoryID: req.VoterDirectoryID}
	for _, l := range req.Listeners {
		r.Endpoints = append(r.Endpoints, quorum.Endpoint{Name: l.Name, Host: l.Host, Port: l.Port})
	}
	resp := req.ResponseKind().(*kmsg.AddRaftVoterResponse)
	resp.ErrorCode, resp.ErrorMessage = n.changeVoters(ctx, req.ClusterID, req.TimeoutMillis, func(ctx context.Context) error { return n.voter.AddVoter(ctx, r) })
	return resp
}

// removeRaftVoter takes the vote from a controller.
func (n *Node) removeRaftVoter(ctx context.Context, req *kmsg.RemoveRaftVoterRequest) *kmsg.RemoveRaftVoterResponse {
	r := quorum.Replica{NodeID: req.VoterID, DirectoryID: req.VoterDirectoryID}
	resp := req.ResponseKind().(*kmsg.RemoveRaftVoterResponse)
	resp.ErrorCode, resp.ErrorMessage = n.changeVoters(ctx, req.ClusterID, 0, func(ctx context.Context) error { return n.voter.RemoveVoter(ctx, r) })
	return resp
}

func (n *Node) changeVoters(ctx context.Context, cluster *string, timeoutMs int32, change func(context.Context) error) (int16, *string) {
	if cluster != nil && *cluster != n.clusterID {
		return codeAndText(refusal(kerr.InconsistentClusterID, "this is cluster %s, and the request is for %s", n.clusterID, *cluster))
	}
	wait := changeVotersWait
	if timeoutMs > 0 {
		wait = min(wait, time.Duration(timeoutMs)*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if err := change(ctx); err != nil {
		n.logger.Warn("the voters of the metadata quorum were not changed", "error", err)
		return codeAndText(err)
	}
	return 0, nil
}

// vote refuses a controller of Apache Kafka that wants to lead. ottla's controllers vote in another
// way, and only with each other.
func (n *Node) vote(req *kmsg.VoteRequest) *kmsg.VoteResponse {
	resp := req.ResponseKind().(*kmsg.VoteResponse)
	resp.ErrorCode, resp.Topics = kerr.InconsistentVoterSet.Code, []kmsg.VoteResponseTopic{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if n.refused.Swap(p.CandidateID+1) != p.CandidateID+1 { // once, and not each time that it tries
				n.logger.Warn("a controller of Apache Kafka wants to lead, which it cannot together with ottla's: stop it, and start ottla in its place (docs/howto/migrate.md)",
					"nodeId", p.CandidateID, "directory", uuid.UUID(p.CandidateDirectoryID))
			}
		}
	}
	return resp
}
