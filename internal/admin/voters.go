package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
)

// A VoterChange says whether a controller votes now.
type VoterChange struct {
	ID          int32  `json:"id"`
	DirectoryID string `json:"directory_id" doc:"id of its metadata log directory"`
	Votes       bool   `json:"votes"`
}

var errAlreadyVoter = errors.New("it is already a voter")

// addVoterTimeout is how long the leader waits in one request for the controller to catch up. Then
// the controller is looked up again: it may have fetched with another directory before.
const addVoterTimeout = 2 * time.Second

// AddVoter makes a voter of a controller that follows the metadata log (KIP-853). It waits until
// the controller has caught up, or ctx ends. If that takes more than one request, it calls waiting
// once with the leader's explanation; waiting may be nil.
func AddVoter(ctx context.Context, c *Cluster, id int32, waiting func(reason string)) (VoterChange, error) {
	what := fmt.Sprintf("add controller %d to the quorum", id)
	for first := true; ; first = false {
		s, err := c.Quorum(ctx)
		if err != nil {
			return VoterChange{}, err
		}
		directory, err := s.Follower(id)
		if errors.Is(err, errAlreadyVoter) {
			return VoterChange{}, Failed(what, err, "", "see: ottla quorum status; if its disk was replaced, start it with --format-new DIR first")
		}
		if err != nil {
			return VoterChange{}, Failed(what, err, "", "is it running, with process.roles=controller or broker,controller, and with controller.quorum.bootstrap.servers naming the others?")
		}
		req := kmsg.NewPtrAddRaftVoterRequest()
		req.VoterID, req.VoterDirectoryID, req.TimeoutMillis = id, directory, int32(min(c.timeout, addVoterTimeout)/time.Millisecond)
		req.Listeners = []kmsg.AddRaftVoterRequestListener{}
		resp, err := req.RequestWith(ctx, c.client)
		if err != nil {
			return VoterChange{}, Failed(what, err, "", "")
		}
		if err = kerr.ErrorForCode(resp.ErrorCode); err == nil {
			return VoterChange{id, directory.String(), true}, nil
		}
		if errors.Is(err, kerr.InvalidRequest) { // Apache's leader does not know where a follower listens
			return VoterChange{}, Failed(what, err, deref(resp.ErrorMessage), "if the controllers are Apache Kafka's, use: kafka-metadata-quorum.sh add-controller")
		}
		if !errors.Is(err, kerr.RequestTimedOut) || ctx.Err() != nil {
			return VoterChange{}, Failed(what, err, deref(resp.ErrorMessage), "")
		}
		if first && waiting != nil {
			waiting(deref(resp.ErrorMessage))
		}
	}
}

// A VoterRemoval is the plan to remove a controller from the voters.
type VoterRemoval struct {
	ID          int32
	DirectoryID string // with which the controller votes
	Voters      int    // before the removal
}

// PlanVoterRemoval looks up a voter. It returns an error if the controller is not one.
func PlanVoterRemoval(ctx context.Context, c *Cluster, id int32) (VoterRemoval, error) {
	s, err := c.Quorum(ctx)
	if err != nil {
		return VoterRemoval{}, err
	}
	voters := slices.DeleteFunc(s.Replicas, func(r QuorumReplica) bool { return r.Role == "observer" })
	i := slices.IndexFunc(voters, func(r QuorumReplica) bool { return r.ID == id })
	if i < 0 {
		return VoterRemoval{}, Failed(removingVoter(id), errors.New("it is not a voter"), "", "see: ottla quorum status")
	}
	return VoterRemoval{ID: id, DirectoryID: voters[i].DirectoryID, Voters: len(voters)}, nil
}

func removingVoter(id int32) string { return fmt.Sprintf("remove controller %d from the quorum", id) }

// RemoveVoter removes a controller from the voters. The leader's refusal is returned as an error.
func RemoveVoter(ctx context.Context, c *Cluster, plan VoterRemoval) (VoterChange, error) {
	directory, err := uuid.Parse(plan.DirectoryID)
	if err != nil {
		return VoterChange{}, err
	}
	req := kmsg.NewPtrRemoveRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID = plan.ID, directory
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return VoterChange{}, Failed(removingVoter(plan.ID), err, "", "")
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return VoterChange{}, Failed(removingVoter(plan.ID), err, deref(resp.ErrorMessage), "")
	}
	return VoterChange{plan.ID, plan.DirectoryID, false}, nil
}
