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

// UsesLegacyScram returns [sasl.Identity].LegacyScram of the connection's last login.
func (c *Conn) UsesLegacyScram() bool {
	s := c.session.Load()
	return s != nil && s.who.LegacyScram
}

// revokedGrace is how long a connection outlasts credentials that it may have deleted itself.
const revokedGrace = 3 * time.Second

// DisconnectRevoked closes the connections whose credentials [Logins].Revoked reports, also if a
// request waits on them. Call it after each change of credentials.
func (s *Server) DisconnectRevoked() {
	for _, c := range s.connections() {
		switch why := c.mustEnd(); {
		case why == nil:
		case c.altersUsers.Load():
			// A user that deletes itself must get the response. Its client would otherwise retry,
			// fail to authenticate, and report a deletion as failed that has succeeded. No further
			// request is served meanwhile; see applySession.
			time.AfterFunc(revokedGrace, func() { c.fail(why) })
		default:
			c.fail(why)
		}
	}
}

// mustEnd returns the reason to close a connection whose credentials have been deleted, or nil.
func (c *Conn) mustEnd() error {
	if err := c.revoked(); err != nil && !c.servesCluster() {
		return refuse(reasonRevoked, "%w", err)
	}
	return nil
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
// the session's token. An error ends the connection.
//
// The connection stays open when the token expires, because KIP-368 lets an idle client
// authenticate again with its next request. Any other request ends it then; see [login.admit].
func (c *Conn) applySession(r *Request) error {
	l := &c.peer.login
	if l.rules == nil {
		return nil
	}
	// The flag changes before the check. So either the check sees a deletion, or DisconnectRevoked
	// sees the new flag.
	if c.altersUsers.Swap(mayAlterUsers(r)) {
		if why := c.mustEnd(); why != nil {
			return why
		}
	}
	if l.rules.AmongNodes && !c.claimsNode.Load() && onlyNodesSend(r) {
		c.claimsNode.Store(true)
	}
	if l.who == nil || l.who.Expires.IsZero() {
		return nil
	}
	switch req := r.Body.(type) {
	case *kmsg.FetchRequest:
		req.MaxWaitMillis = min(req.MaxWaitMillis, millisUntil(l.who.Expires))
	case *kmsg.ShareFetchRequest:
		req.MaxWaitMillis = min(req.MaxWaitMillis, millisUntil(l.who.Expires))
	}
	return nil
}

// mayAlterUsers reports whether a request can delete a SCRAM user, or a PLAIN user of a listener.
func mayAlterUsers(r *Request) bool {
	key := kmsg.Key(r.API.Key)
	return key == kmsg.AlterUserSCRAMCredentials || key == kmsg.IncrementalAlterConfigs || key == kmsg.AlterConfigs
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
