package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
	"ottla/internal/controller/client"
	"ottla/internal/protocol"
	"ottla/internal/protocol/handshake"
	"ottla/internal/quorum"
)

// Several new controllers agree on the id of their cluster by themselves. The one with the lowest
// node id proposes an id, and the others take that over. Each notes the proposal on its disks
// before it tells the others, and belongs to the cluster once it has seen that all have noted it.
// So nobody begins before everybody is there, and a formation that was interrupted goes on.
//
// They must be configured with the same controllers. controller.quorum.voters names them. With
// controller.quorum.bootstrap.servers they are those that answer there, and each notes that, too.
//
// A new controller that meets one that belongs to a cluster already, of which it has noted nothing,
// follows that cluster's quorum. But if its node id already votes there, its disks are gone or not
// mounted. Then an administrator must say that they are new.

// A founder is a controller as the others see it while a cluster forms.
type founder struct {
	nodeID             int32
	process            uuid.UUID // its incarnation
	clusterID, propose string    // that it belongs to, and that it has noted; either may be empty
	// voters are the ids of the controllers that decide together, or are to do so; empty if it does
	// not know all yet.
	voters   string
	endpoint quorum.Endpoint
	isNew    bool // an administrator said that its disks are new; only the controller itself knows
}

func (f founder) belongs() bool { return f.clusterID != "" }

// form decides what a new controller does next. others are all other controllers; it must have
// reached them all, unless one of them belongs to a cluster. propose is the id to note, if that is
// another than before. cluster is the id of the cluster, once that is decided.
func form(self founder, others []founder, newID func() string) (propose, cluster string, err error) {
	for _, o := range others {
		switch {
		case o.clusterID == "":
		case o.clusterID == self.propose || self.isNew:
			return "", o.clusterID, nil
		case o.voters == "":
			return "", "", nil // it may know soon
		case votes(o.voters, self.nodeID):
			return "", "", fmt.Errorf("controller %d belongs to cluster %s, where node %d votes, too, but the log directories of this node are empty. "+
				"If its disks are not mounted, mount them. If they are lost, name each that replaces one: --format-new DIR", o.nodeID, o.clusterID, self.nodeID)
		default:
			return "", o.clusterID, nil
		}
	}
	for _, o := range others {
		switch o.voters {
		case self.voters:
		case "":
			return "", "", nil
		default:
			return "", "", fmt.Errorf("controller %d is configured with the controllers %s, this one with %s: make controller.quorum.voters, "+
				"or controller.quorum.bootstrap.servers, the same on all of them", o.nodeID, o.voters, self.voters)
		}
	}
	first := slices.MinFunc(append(others, self), func(a, b founder) int { return int(a.nodeID) - int(b.nodeID) })
	switch {
	case first.propose == "" && first.nodeID == self.nodeID:
		return newID(), "", nil
	case first.propose != self.propose:
		return first.propose, "", nil
	case first.propose != "" && !slices.ContainsFunc(others, func(o founder) bool { return o.propose != first.propose }):
		return "", first.propose, nil
	}
	return "", "", nil
}

// idList returns node ids as a founder tells them, and votes reports whether one is among them.
func idList(ids []int32) string {
	slices.Sort(ids)
	return strings.Trim(strings.ReplaceAll(fmt.Sprint(ids), " ", ", "), "[]")
}

func votes(voters string, id int32) bool {
	return slices.Contains(strings.Split(voters, ", "), strconv.Itoa(int(id)))
}

// forFormation is the purpose of the connections between new controllers.
const forFormation = "formation"

// How long a new controller waits before it asks the others again. Controllers that start together
// need a few rounds, each of which takes a write to a disk.
const minFormationPause, maxFormationPause = time.Millisecond, 100 * time.Millisecond

// formCluster agrees with the other controllers, which must be new as well, on the cluster's id.
// newID returns the one that this node would propose.
func (b *Bootstrap) formCluster(ctx context.Context, newID func() string) (string, error) {
	self := b.tellOthers(founder{propose: b.dirs.Metadata().FirstStartCluster(), isNew: b.declaredNew(b.dirs.Metadata())})
	b.o.ServeControllers()
	var awaited string
	pause := sleep.Backoff{Min: minFormationPause, Max: maxFormationPause}
	for {
		others, missing := b.askFounders(ctx)
		exists := slices.ContainsFunc(others, founder.belongs)
		if now := strings.Join(missing, ", "); now != awaited && now != "" && !exists && pause.Last() == maxFormationPause {
			awaited = now
			b.logger.Warn("a new cluster forms when all its controllers are there", "waitingFor", now)
		}
		if len(missing) == 0 || exists {
			next, cluster, err := b.formStep(self, others, newID)
			if err != nil || cluster != "" {
				return cluster, err
			}
			if next != self {
				self = b.tellOthers(next)
				pause.Reset()
				continue
			}
		}
		if pause.Wait(ctx) != nil {
			return "", fmt.Errorf("the log directories are empty, and a new cluster forms only when all controllers are there; waiting for %s: %w", strings.Join(missing, ", "), ctx.Err())
		}
	}
}

// tellOthers lets the other controllers know how far this one is.
func (b *Bootstrap) tellOthers(self founder) founder {
	self.nodeID, self.process = b.view.NodeID, b.view.Incarnation
	b.founder.Store(&self)
	return self
}

// formStep does what is next, and returns what the others may know from now on.
func (b *Bootstrap) formStep(self founder, others []founder, newID func() string) (next founder, cluster string, err error) {
	if next = self; next.voters == "" && !slices.ContainsFunc(others, founder.belongs) {
		next.voters, err = votersWith(self, others)
		return next, "", err
	}
	propose, cluster, err := form(self, others, newID)
	if err != nil || propose == "" {
		return next, cluster, err
	}
	next.propose = propose
	return next, "", errors.Join(b.noteVoters(others), b.noteCluster(propose))
}

// votersWith returns the ids of the controllers that are to decide together. Each of them must have
// been reached at an address of its own: behind one name there may be several.
func votersWith(self founder, others []founder) (string, error) {
	if len(others) == 0 {
		return "", fmt.Errorf("controller.quorum.bootstrap.servers leads to this controller only: name them all. If it is to be the only one, "+
			"say so with controller.quorum.voters=%d@host:port", self.nodeID)
	}
	list := []int32{self.nodeID}
	for _, o := range others {
		if slices.Contains(list, o.nodeID) {
			return "", fmt.Errorf("two controllers have the node.id %d, or two of the configured addresses lead to it: give each controller an id and an address of its own", o.nodeID)
		}
		list = append(list, o.nodeID)
	}
	return idList(list), nil
}

// noteVoters notes who the other controllers are, unless the configuration says so.
func (b *Bootstrap) noteVoters(others []founder) error {
	if len(b.view.Static.Voters()) > 0 {
		return nil
	}
	voters := []quorum.Replica{{NodeID: b.view.NodeID}}
	for _, o := range others {
		voters = append(voters, quorum.Replica{NodeID: o.nodeID, Endpoints: []quorum.Endpoint{o.endpoint}})
	}
	return quorum.Format(b.dirs.FS, b.dirs.Metadata().Path(), voters, nil)
}

// noteCluster notes the id of the cluster on all disks, before anybody acts on it.
func (b *Bootstrap) noteCluster(id string) error {
	for _, d := range b.dirs.All() {
		if err := d.BeginFirstStart(id); err != nil {
			return err
		}
	}
	return nil
}

// askFounders asks all other controllers how far they are, and returns the addresses of those that
// do not answer. This node must be among the controllers, too.
func (b *Bootstrap) askFounders(ctx context.Context) (others []founder, missing []string) {
	ctx, cancel := context.WithTimeout(ctx, client.AttemptTimeout) // with TLS and SASL, six round trips
	defer cancel()
	all := ConfiguredControllers(b.view.Static)
	found := slices.ContainsFunc(all, func(r quorum.Replica) bool { return r.NodeID == b.view.NodeID })
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, known := range all {
		if known.NodeID == b.view.NodeID {
			continue
		}
		asking.Go(func() {
			o, err := b.askFounder(ctx, known.Endpoints[0])
			mu.Lock()
			defer mu.Unlock()
			switch {
			case errors.Is(err, errNodeRefused), errors.Is(err, handshake.ErrForeignController):
				missing = append(missing, fmt.Sprintf("%s (%v)", known.Endpoints[0], err))
			case err != nil && known.NodeID < 0:
				missing = append(missing, known.Endpoints[0].String())
			case err != nil:
				missing = append(missing, fmt.Sprintf("%d@%s", known.NodeID, known.Endpoints[0]))
			case known.NodeID >= 0 && known.NodeID != o.nodeID:
				missing = append(missing, fmt.Sprintf("%d@%s (node %d responds there)", known.NodeID, known.Endpoints[0], o.nodeID))
			case o.process == b.view.Incarnation && !found:
				found = true
			default:
				others = append(others, o)
			}
		})
	}
	asking.Wait()
	if !found && len(missing) == 0 {
		missing = append(missing, fmt.Sprintf("this node, %d, at one of the configured addresses", b.view.NodeID))
	}
	slices.Sort(missing)
	return others, missing
}

// errNodeRefused is the answer of a controller that does not take this node for one of the cluster.
var errNodeRefused = errors.New("it refuses this node, whose principal must be in its super.users")

func (b *Bootstrap) askFounder(ctx context.Context, at quorum.Endpoint) (founder, error) {
	call := func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		return b.o.Controllers.Call(ctx, at.String(), forFormation, req)
	}
	if err := handshake.CheckController(ctx, call); err != nil {
		return founder{}, err
	}
	answer, err := call(ctx, &protocol.DescribeFormationRequest{})
	if err != nil {
		return founder{}, err
	}
	r := answer.(*protocol.DescribeFormationResponse)
	if r.ErrorCode != 0 {
		return founder{}, errNodeRefused
	}
	return founder{nodeID: r.NodeID, process: r.Incarnation, clusterID: r.ClusterID, propose: r.Proposed, voters: r.Voters, endpoint: at}, nil
}

// decidingControllers returns the ids of those that vote in the quorum, or will once it is founded.
func (b *Bootstrap) decidingControllers(voter *quorum.Voter) (ids []int32) {
	voters := voter.Voters()
	if len(voters) == 0 {
		voters, _ = b.Voters() // it could be read when the voter was opened
	}
	for _, r := range voters {
		if r.NodeID >= 0 {
			ids = append(ids, r.NodeID)
		}
	}
	return ids
}

// DescribeFormation tells another controller how far this one is. voter is nil until this
// controller has started.
func (b *Bootstrap) DescribeFormation(req *protocol.DescribeFormationRequest, voter *quorum.Voter) *protocol.DescribeFormationResponse {
	resp := req.ResponseKind().(*protocol.DescribeFormationResponse)
	f := *b.founder.Load()
	if voter != nil {
		f.voters = idList(b.decidingControllers(voter))
	}
	resp.NodeID, resp.Incarnation, resp.ClusterID, resp.Proposed, resp.Voters = f.nodeID, f.process, f.clusterID, f.propose, f.voters
	return resp
}
