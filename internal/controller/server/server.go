package broker

import (
	"context"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/controller"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/quorum"
)

// askController answers a request to this node's controller. It came over a controller listener or
// from this node's own broker. An error closes the connection.
func (n *Node) askController(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.ApiVersionsRequest:
		return apiVersions(req, protocol.OnController, n.image()), nil
	case *kmsg.FetchRequest:
		return n.voter.ServeFetch(ctx, auth.From(ctx).Listener, req), nil
	case *kmsg.FetchSnapshotRequest:
		return n.voter.ServeFetchSnapshot(auth.From(ctx).Listener, req), nil
	case *kmsg.VoteRequest:
		return n.vote(req), nil
	case *kmsg.DescribeQuorumRequest, *kmsg.AddRaftVoterRequest, *kmsg.RemoveRaftVoterRequest:
		return n.askQuorum(ctx, req), nil
	case *kmsg.DescribeACLsRequest:
		return n.describeACLs(ctx, req), nil
	case *kmsg.DescribeConfigsRequest:
		return n.describeConfigs(ctx, req), nil
	case *kmsg.IncrementalAlterConfigsRequest:
		return n.alterLocally(ctx, req, func(kmsg.ConfigResourceType, string) error { return nil }, n.controller.Handle)
	case *protocol.RaftMessageRequest:
		return n.raftMessage(req)
	case *protocol.ReportLoadRequest:
		return n.reportLoad(req), nil
	case *protocol.DescribeBalanceRequest:
		return n.describeBalance(req), nil
	case *kmsg.EnvelopeRequest:
		return n.envelope(ctx, req), nil
	}
	return n.controller.Handle(ctx, req)
}

// askQuorum answers a request about the metadata quorum itself.
func (n *Node) askQuorum(ctx context.Context, req kmsg.Request) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.AddRaftVoterRequest:
		return n.addRaftVoter(ctx, req)
	case *kmsg.RemoveRaftVoterRequest:
		return n.removeRaftVoter(ctx, req)
	}
	return n.voter.Describe(req.(*kmsg.DescribeQuorumRequest))
}

// raftMessage passes another voter's message to this node's voter. If it is not for this one, the
// other learns why, and logs it.
func (n *Node) raftMessage(req *protocol.RaftMessageRequest) (kmsg.Response, error) {
	err := n.voter.Step(req.Payload)
	if err != nil && !is[*quorum.StrangerError](err) {
		return nil, err
	}
	if err != nil {
		n.logger.Debug("refused a message of another controller", "error", err)
	}
	resp := req.ResponseKind().(*protocol.RaftMessageResponse)
	resp.ErrorCode = code(err)
	return resp, nil
}

// envelope answers a client's request that a broker forwarded. Whether that is a broker was checked
// already, if it is another node.
func (n *Node) envelope(ctx context.Context, e *kmsg.EnvelopeRequest) *kmsg.EnvelopeResponse {
	resp := e.ResponseKind().(*kmsg.EnvelopeResponse)
	h, req, session, err := open(e)
	if err != nil {
		n.logger.Warn("an envelope cannot be read", "error", err)
		resp.ErrorCode = kerr.InvalidRequest.Code
		return resp
	}
	answer, err := n.answerForwarded(auth.With(ctx, session), req)
	// The broker must ask another controller; its client must not see this error.
	if err != nil || protocol.HasCode(answer, kerr.NotController.Code) {
		resp.ErrorCode = kerr.NotController.Code
		return resp
	}
	answer.SetVersion(req.GetVersion())
	protocol.Gate(answer)
	resp.ResponseData = answer.AppendTo(protocol.AppendResponseHeader(nil, h.Key, answer.IsFlexible(), h.CorrelationID))
	return resp
}

// answerForwarded answers a request from an envelope. It accepts only APIs that the table calls
// Forwarded, so an envelope cannot contain another one.
func (n *Node) answerForwarded(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	api, ok := protocol.Lookup(req.Key())
	if !ok || !api.Forwarded {
		return protocol.ErrorAnswer(req, kerr.InvalidRequest.Code), nil
	}
	return n.answerAllowed(ctx, req, n.decide)
}

// decide answers a client's request that is authorised.
func (n *Node) decide(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.DescribeQuorumRequest, *kmsg.AddRaftVoterRequest, *kmsg.RemoveRaftVoterRequest:
		return n.askQuorum(ctx, req), nil
	case *protocol.DescribeBalanceRequest:
		return n.describeBalance(req), nil
	}
	if !controller.Handles(req.Key()) {
		return protocol.ErrorAnswer(req, kerr.UnsupportedVersion.Code), nil
	}
	return n.mutate(ctx, req, func() (kmsg.Response, error) { return n.controller.Handle(ctx, req) })
}

// open returns the client's request and session from an envelope.
func open(e *kmsg.EnvelopeRequest) (h protocol.RequestHeader, req kmsg.Request, session *auth.Session, err error) {
	h, body, err := protocol.ParseRequestHeader(e.RequestData, nil)
	if err != nil {
		return h, nil, nil, err
	}
	if req, err = protocol.Decode(h, body); err != nil {
		return h, nil, nil, err
	}
	principal, err := openPrincipal(e.RequestPrincipal)
	if err != nil {
		return h, nil, nil, err
	}
	session = &auth.Session{
		Principal: principal,
		Host:      net.IP(e.ClientHostAddress).String(),
	}
	if h.ClientID != nil {
		session.ClientID = *h.ClientID
	}
	return h, req, session, nil
}

// openPrincipal decodes a principal as DefaultKafkaPrincipalBuilder encodes it:
// version 0, then the struct.
func openPrincipal(b []byte) (auth.Principal, error) {
	if len(b) < 2 || b[0] != 0 || b[1] != 0 {
		return auth.Principal{}, fmt.Errorf("principal of %d bytes is not of version 0", len(b))
	}
	var p records.DefaultPrincipalData
	if err := records.Decode(b[2:], &p, 0); err != nil {
		return auth.Principal{}, fmt.Errorf("principal: %w", err)
	}
	return auth.Principal{Type: p.Type, Name: p.Name}, nil
}
