package server

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/controller/client"
	"ottla/internal/errcode"
	"ottla/internal/quorum"
)

// changeVotersWait is the longest wait until a change of the voters is done. It is shorter than
// client.AttemptTimeout, so that a client behind another broker is told why it was in vain.
const changeVotersWait = client.AttemptTimeout - time.Second

// addRaftVoter lets a controller vote that follows the metadata log.
func (s *Server) addRaftVoter(ctx context.Context, req *kmsg.AddRaftVoterRequest) *kmsg.AddRaftVoterResponse {
	r := quorum.Replica{NodeID: req.VoterID, DirectoryID: req.VoterDirectoryID}
	for _, l := range req.Listeners {
		r.Endpoints = append(r.Endpoints, quorum.Endpoint{Name: l.Name, Host: l.Host, Port: l.Port})
	}
	resp, record := req.ResponseKind().(*kmsg.AddRaftVoterResponse), s.auditVoters(ctx, "add-voter", r)
	resp.ErrorCode, resp.ErrorMessage = s.changeVoters(ctx, req.ClusterID, req.TimeoutMillis, func(ctx context.Context) error { return s.voter.AddVoter(ctx, r) })
	record(resp.ErrorCode)
	return resp
}

// removeRaftVoter takes the vote from a controller.
func (s *Server) removeRaftVoter(ctx context.Context, req *kmsg.RemoveRaftVoterRequest) *kmsg.RemoveRaftVoterResponse {
	r := quorum.Replica{NodeID: req.VoterID, DirectoryID: req.VoterDirectoryID}
	resp, record := req.ResponseKind().(*kmsg.RemoveRaftVoterResponse), s.auditVoters(ctx, "remove-voter", r)
	resp.ErrorCode, resp.ErrorMessage = s.changeVoters(ctx, req.ClusterID, 0, func(ctx context.Context) error { return s.voter.RemoveVoter(ctx, r) })
	record(resp.ErrorCode)
	return resp
}

func (s *Server) changeVoters(ctx context.Context, cluster *string, timeoutMs int32, change func(context.Context) error) (int16, *string) {
	if cluster != nil && *cluster != s.view.ClusterID {
		return errcode.WithMessage(errcode.New(kerr.InconsistentClusterID, "this is cluster %s, and the request is for %s", s.view.ClusterID, *cluster))
	}
	wait := changeVotersWait
	if timeoutMs > 0 {
		wait = min(wait, time.Duration(timeoutMs)*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if err := change(ctx); err != nil {
		s.logger.Warn("the voters of the metadata quorum were not changed", "error", err)
		return errcode.WithMessage(err)
	}
	return 0, nil
}

// vote refuses a controller of Apache Kafka that wants to lead. ottla's controllers vote in another
// way, and only with each other.
func (s *Server) vote(req *kmsg.VoteRequest) *kmsg.VoteResponse {
	resp := req.ResponseKind().(*kmsg.VoteResponse)
	resp.ErrorCode, resp.Topics = kerr.InconsistentVoterSet.Code, []kmsg.VoteResponseTopic{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if s.refused.Swap(p.CandidateID+1) != p.CandidateID+1 { // once, and not each time that it tries
				s.logger.Warn("a controller of Apache Kafka wants to lead, which it cannot together with ottla's: stop it, and start ottla in its place (docs/howto/migrate.md)",
					"nodeId", p.CandidateID, "directory", uuid.UUID(p.CandidateDirectoryID))
			}
		}
	}
	return resp
}
