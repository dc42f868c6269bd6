package transport

import (
	"context"
	"crypto/tls"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/protocol"
)

// Keys of APIs that a connection knows by itself.
const (
	keyFetch                  = int16(kmsg.Fetch)
	keyProduce                = int16(kmsg.Produce)
	keyLeaveGroup             = int16(kmsg.LeaveGroup)
	keyApiVersions            = int16(kmsg.ApiVersions)
	keyDescribeConfigs        = int16(kmsg.DescribeConfigs)
	keyConsumerGroupHeartbeat = int16(kmsg.ConsumerGroupHeartbeat)
	keyShareGroupHeartbeat    = int16(kmsg.ShareGroupHeartbeat)
	keyStreamsGroupHeartbeat  = int16(kmsg.StreamsGroupHeartbeat)
	keySASLHandshake          = int16(kmsg.SASLHandshake)
	keySASLAuthenticate       = int16(kmsg.SASLAuthenticate)
)

// A peer is who is at the other end of a connection, as far as it has said. Only the reader uses
// it.
type peer struct {
	clientID   *string                // of the last request
	lastHeader protocol.RequestHeader // for the log; also of a request that was not handled
	counted    bool                   // in ottla_connections_total
	login      login
	principal  auth.Principal  // set by identify and login alone
	groups     []string        // of the principal; set by login alone
	ctx        context.Context // carries the auth.Session; nil if that is to be recreated

	softwareName, softwareVersion string // of the client library (KIP-511); see maxSoftwareBytes
}

// maxSoftwareBytes is how much a connection keeps of the name or version of a client library.
const maxSoftwareBytes = 128

// identify takes the principal from the certificate that the client has shown, if it has shown one.
func (p *peer) identify(l Listener, client tls.ConnectionState) error {
	if l.User == nil {
		return nil
	}
	name, err := l.User(client)
	if err != nil {
		return refuse("tls_user", "the certificate of the client names no user: %w", err)
	}
	if name != "" {
		p.principal = auth.Principal{Type: auth.UserType, Name: name}
	}
	return nil
}

// introduce notes what the request in s says of the client, and returns the context in which it is
// handled, with the session of the connection c.
func (p *peer) introduce(c *Conn, s *slot) context.Context {
	if p.clientID != s.req.Header.ClientID {
		p.clientID, p.ctx = s.req.Header.ClientID, nil
	}
	if v, ok := s.req.Body.(*kmsg.ApiVersionsRequest); ok && v.Version >= 3 {
		short := func(text string) string { return strings.Clone(text[:min(len(text), maxSoftwareBytes)]) }
		p.softwareName, p.softwareVersion = short(v.ClientSoftwareName), short(v.ClientSoftwareVersion)
	}
	if !p.counted {
		p.counted = true
		c.server.metrics.started.WithLabelValues(c.listener.Name, c.server.metrics.softwareLabel(p.softwareName)).Inc()
	}
	if p.ctx == nil {
		session := &auth.Session{Principal: p.principal, Groups: p.groups, Listener: c.listener.Name, Host: c.host, ByToken: p.login.who != nil && p.login.who.TokenID != ""}
		if p.clientID != nil {
			session.ClientID = *p.clientID
		}
		p.ctx = auth.With(c.ctx, session)
	}
	return p.ctx
}
