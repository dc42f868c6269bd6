package transport

import (
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/auth/sasl"
	"ottla/internal/protocol"
)

// This file ends SASL sessions whose credentials have been deleted or have expired.

const reasonRevoked = "login_revoked"

// A session is a connection's last complete login, for other goroutines than its reader. It is
// immutable.
type session struct {
	mechanism string
	who       *sasl.Identity
}

// DisconnectRevoked closes the connections whose credentials [Logins].Revoked reports, also if a
// request waits on them. Call it after each change of credentials.
func (s *Server) DisconnectRevoked() {
	for _, c := range s.connections() {
		if err := c.revoked(); err != nil && !c.servesCluster() {
			c.fail(refuse(reasonRevoked, "%w", err))
		}
	}
}

// revoked returns why the connection's session must end, or nil.
func (c *Conn) revoked() error {
	s := c.session.Load()
	if s == nil || c.listener.Logins.Revoked == nil {
		return nil
	}
	return c.listener.Logins.Revoked(s.mechanism, s.who)
}

// servesCluster reports whether an authenticated connection is that of another node. It outlasts
// its user, or one mistaken deletion would end the quorum that is needed to create the user again.
//
// Nodes may each have a user of their own, which the others do not know. So this goes by the
// requests, and believes them only at a listener that nodes use, and of a principal that is allowed
// to act as a node.
func (c *Conn) servesCluster() bool {
	l, who := c.listener, c.session.Load().who
	if !l.Logins.AmongNodes || !c.claimsNode.Load() && !c.node.Load() {
		return false
	}
	principal := auth.Principal{Type: auth.UserType, Name: who.User}
	return l.IsNode == nil || l.IsNode(&auth.Session{Principal: principal, Groups: who.Groups, Listener: l.Name, Host: c.host})
}

// applySession notes a request that only nodes send, and keeps a long poll within the lifetime of
// the session's token.
//
// The connection stays open when the token expires, because KIP-368 lets an idle client
// authenticate again with its next request. Any other request ends it then; see [login.admit].
func (c *Conn) applySession(r *Request) {
	l := &c.peer.login
	if l.rules == nil {
		return
	}
	if l.rules.AmongNodes && !c.claimsNode.Load() && onlyNodesSend(r) {
		c.claimsNode.Store(true)
	}
	if l.who == nil || l.who.Expires.IsZero() {
		return
	}
	switch req := r.Body.(type) {
	case *kmsg.FetchRequest:
		req.MaxWaitMillis = min(req.MaxWaitMillis, millisUntil(l.who.Expires))
	case *kmsg.ShareFetchRequest:
		req.MaxWaitMillis = min(req.MaxWaitMillis, millisUntil(l.who.Expires))
	}
}

// onlyNodesSend reports whether a request has the client id of a node, or an API that only nodes
// use.
func onlyNodesSend(r *Request) bool {
	return r.Header.ClientID != nil && protocol.IsNodeClientID(*r.Header.ClientID) || r.API.Operation == kmsg.ACLOperationClusterAction ||
		r.API.Key == keyFetch && r.Conn.listener.Kind == protocol.OnController
}

func millisUntil(t time.Time) int32 {
	return int32(min(max(0, time.Until(t).Milliseconds()), math.MaxInt32))
}
