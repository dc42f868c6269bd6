package server

import (
	"context"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/controller"
	"ottla/internal/controller/client"
	"ottla/internal/errcode"
	"ottla/internal/host/localapi"
	"ottla/internal/protocol"
	"ottla/internal/quorum"
	"ottla/internal/transport"
)

// Handle responds to a request on a controller listener. It may wait until a record is committed
// or, for a Fetch, as long as the request allows. Only this connection has to wait.
func (s *Server) Handle(ctx context.Context, r *transport.Request) transport.Response {
	resp, err := s.permissions.answerAllowed(ctx, r.Body, s.askedAsController)
	if err != nil {
		return transport.Close(err.Error())
	}
	return localapi.Throttled(r, resp)
}

// askedAsController answers a request that is authorised. An error closes the connection.
func (s *Server) askedAsController(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if req, ok := req.(*protocol.DescribeFormationRequest); ok {
		return s.o.DescribeFormation(req, s.decidingVoter()), nil
	}
	if !s.decides.Load() {
		if req.Key() == protocol.RaftMessageKey { // another controller has started a moment earlier, and sends it again
			return protocol.ErrorAnswer(req, kerr.NotController.Code), nil
		}
		if req.Key() == kmsg.ApiVersions.Int16() && req.GetVersion() == 0 { // another controller's check; this version has no features
			return &kmsg.ApiVersionsResponse{ApiKeys: protocol.Advertised(protocol.OnController, "")}, nil
		}
		if req, ok := req.(*kmsg.ApiVersionsRequest); ok && req.ClientSoftwareName == protocol.OwnSoftware { // a starting node asks for the release
			return localapi.APIVersions(req, protocol.OnController, s.view.Image()), nil
		}
		return nil, errors.New("the controller has not started yet")
	}
	// A client's quota holds here as in an Envelope. Brokers make their internal topics for free.
	if _, counts := strictSince[kmsg.Key(req.Key())]; counts && !s.authorizer.AllowsCluster(auth.Quietly(ctx), auth.ClusterAction) {
		return s.decide(ctx, req)
	}
	resp, err := s.Call(ctx, req)
	if err != nil {
		return nil, err
	}
	if r, ok := req.(*kmsg.BrokerHeartbeatRequest); ok && resp.(*kmsg.BrokerHeartbeatResponse).ErrorCode == 0 {
		s.brokers.noteHeartbeat(ctx, r.BrokerID)
	}
	return resp, nil
}

// Call answers a request to this node's controller. It came over a controller listener or
// from this node's own broker. An error closes the connection.
func (s *Server) Call(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.ApiVersionsRequest:
		return localapi.APIVersions(req, protocol.OnController, s.view.Image()), nil
	case *kmsg.FetchRequest:
		return s.voter.ServeFetch(ctx, auth.From(ctx).Listener, req), nil
	case *kmsg.FetchSnapshotRequest:
		return s.voter.ServeFetchSnapshot(auth.From(ctx).Listener, req), nil
	case *kmsg.VoteRequest:
		return s.vote(req), nil
	case *kmsg.DescribeQuorumRequest, *kmsg.AddRaftVoterRequest, *kmsg.RemoveRaftVoterRequest:
		return s.askQuorum(ctx, req), nil
	case *kmsg.DescribeACLsRequest:
		return s.local.DescribeACLs(ctx, req), nil
	case *kmsg.DescribeConfigsRequest:
		return s.local.DescribeConfigs(ctx, req), nil
	case *kmsg.IncrementalAlterConfigsRequest:
		return s.local.IncrementalAlterConfigs(ctx, req, func(kmsg.ConfigResourceType, string) error { return nil }, s.controller.Handle)
	case *protocol.RaftMessageRequest:
		return s.raftMessage(req)
	case *kmsg.BrokerHeartbeatRequest:
		return s.heartbeat(ctx, req)
	case *protocol.ReportLoadRequest:
		return s.reportLoad(req), nil
	case *protocol.DescribeBalanceRequest:
		return s.describeBalance(req), nil
	case *protocol.ReportEventsRequest:
		return &protocol.ReportEventsResponse{ErrorCode: codeOfLines(s.o.Events.Receive(req.Lines))}, nil
	case *protocol.ReportAuditRequest:
		return &protocol.ReportAuditResponse{ErrorCode: codeOfLines(s.o.Audit.Receive(req.Lines))}, nil
	case *protocol.DescribeAuditRequest:
		return s.describeAudit(ctx, req), nil
	case *protocol.DescribeEventsRequest:
		return localapi.DescribeEvents(ctx, s.o.Events, s.authorizer, req), nil
	case *kmsg.EnvelopeRequest:
		return s.envelope(ctx, req), nil
	}
	return s.controller.Handle(ctx, req)
}

// askQuorum answers a request about the metadata quorum itself.
func (s *Server) askQuorum(ctx context.Context, req kmsg.Request) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.AddRaftVoterRequest:
		return s.addRaftVoter(ctx, req)
	case *kmsg.RemoveRaftVoterRequest:
		return s.removeRaftVoter(ctx, req)
	}
	return s.voter.Describe(req.(*kmsg.DescribeQuorumRequest))
}

// raftMessage passes another voter's message to this node's voter. If it is not for this one, the
// other learns why, and logs it.
func (s *Server) raftMessage(req *protocol.RaftMessageRequest) (kmsg.Response, error) {
	reply, err := s.voter.Step(req.Payload)
	if err != nil && !errcode.Is[*quorum.StrangerError](err) {
		return nil, err
	}
	if err != nil {
		s.logger.Debug("refused a message of another controller", "error", err)
	}
	resp := req.ResponseKind().(*protocol.RaftMessageResponse)
	resp.ErrorCode, resp.Reply = errcode.Of(err), reply
	return resp, nil
}

// envelope answers a client's request that a broker forwarded. Whether that is a broker was checked
// already, if it is another node.
func (s *Server) envelope(ctx context.Context, e *kmsg.EnvelopeRequest) *kmsg.EnvelopeResponse {
	resp := e.ResponseKind().(*kmsg.EnvelopeResponse)
	h, req, session, err := client.OpenEnvelope(e)
	if err != nil {
		s.logger.Warn("an envelope cannot be read", "error", err)
		resp.ErrorCode = kerr.InvalidRequest.Code
		return resp
	}
	answer, err := s.answerForwarded(auth.With(ctx, session), req)
	// The broker must ask another controller; its client must not see this error.
	if err != nil || protocol.HasCode(answer, kerr.NotController.Code) {
		resp.ErrorCode = kerr.NotController.Code
		return resp
	}
	answer.SetVersion(req.GetVersion())
	protocol.Gate(answer)
	resp.ResponseData = protocol.AppendResponseBody(protocol.AppendResponseHeader(nil, h.Key, answer.IsFlexible(), h.CorrelationID), answer)
	return resp
}

// answerForwarded answers a request from an envelope. It accepts only APIs that the table calls
// Forwarded, so an envelope cannot contain another one.
func (s *Server) answerForwarded(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	api, ok := protocol.Lookup(req.Key())
	if !ok || !api.Forwarded {
		return protocol.ErrorAnswer(req, kerr.InvalidRequest.Code), nil
	}
	return s.permissions.answerAllowed(ctx, req, s.decide)
}

// decide answers a client's request that is authorised.
func (s *Server) decide(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.DescribeQuorumRequest, *kmsg.AddRaftVoterRequest, *kmsg.RemoveRaftVoterRequest:
		return s.askQuorum(ctx, req), nil
	case *protocol.DescribeBalanceRequest:
		return s.describeBalance(req), nil
	case *protocol.DescribeAuditRequest:
		return s.describeAudit(ctx, req), nil
	case *protocol.DescribeEventsRequest:
		return localapi.DescribeEvents(ctx, s.o.Events, s.authorizer, req), nil
	}
	if !controller.Handles(req.Key()) {
		return protocol.ErrorAnswer(req, kerr.UnsupportedVersion.Code), nil
	}
	return s.mutations.mutate(ctx, req, func() (kmsg.Response, error) { return s.controller.Handle(s.withOwner(ctx, req), req) })
}

// withOwner has what the console creates count towards its person's share of the memory. Otherwise
// all visitors would have the node's share in addition to their own.
func (s *Server) withOwner(ctx context.Context, req kmsg.Request) context.Context {
	switch req.(type) {
	case *kmsg.CreateTopicsRequest, *kmsg.CreateACLsRequest, *kmsg.AlterUserSCRAMCredentialsRequest, *kmsg.AlterClientQuotasRequest:
		if actor := audit.ActorOf(ctx, s.authorizer.Allows); actor.Via != "" {
			kind, name, _ := strings.Cut(actor.Principal, ":")
			return controller.OnBehalfOf(ctx, auth.Principal{Type: kind, Name: name})
		}
	}
	return ctx
}
