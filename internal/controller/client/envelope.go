package client

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// withoutLegacyVersion raises a legacy version of req to the lowest that every controller accepts,
// until restore is called. What the later version adds has its default in req.
func withoutLegacyVersion(req kmsg.Request) (restore func()) {
	version := req.GetVersion()
	if api, ok := protocol.Lookup(req.Key()); ok && api.IsLegacy(version) {
		req.SetVersion(api.Kafka4Min)
		return func() { req.SetVersion(version) }
	}
	return func() {}
}

// seal returns the Envelope for a client's request.
func seal(ctx context.Context, req kmsg.Request) *kmsg.EnvelopeRequest {
	session := auth.From(ctx)
	e := kmsg.NewPtrEnvelopeRequest()
	e.RequestData = req.AppendTo(protocol.AppendRequestHeader(nil, req, 0, &session.ClientID))
	e.RequestPrincipal = records.AppendValue(nil, &records.DefaultPrincipalData{Type: session.Principal.Type, Name: session.Principal.Name, TokenAuthenticated: session.ByToken}, 0)
	if ip, err := netip.ParseAddr(session.Host); err == nil { // it may have a zone
		e.ClientHostAddress = ip.Unmap().AsSlice()
	}
	protocol.SetEnvelopeGroups(e, session.Groups)
	return e
}

// unseal returns the answer to req. That may be in the answer to its Envelope. The error is
// NOT_CONTROLLER if another controller must be asked.
func unseal(answer kmsg.Response, req kmsg.Request) (kmsg.Response, error) {
	e, sealed := answer.(*kmsg.EnvelopeResponse)
	switch {
	case !sealed && protocol.HasCode(answer, kerr.NotController.Code):
		return nil, kerr.NotController
	case !sealed:
		return answer, nil
	case e.ErrorCode != 0:
		return nil, kerr.ErrorForCode(e.ErrorCode)
	}
	_, resp, err := protocol.ParseResponse(e.ResponseData, req)
	if err != nil {
		return nil, fmt.Errorf("response of the controller: %w", err)
	}
	return resp, nil
}

// OpenEnvelope returns the client's request and session from an envelope.
func OpenEnvelope(e *kmsg.EnvelopeRequest) (h protocol.RequestHeader, req kmsg.Request, session *auth.Session, err error) {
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
	groups, err := protocol.EnvelopeGroups(e)
	if err != nil {
		return h, nil, nil, err
	}
	session = &auth.Session{
		Principal: principal,
		Groups:    groups,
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
