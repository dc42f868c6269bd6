package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/auth/sasl"
	"ottla/internal/protocol"
)

// Logins say how the clients of a listener log in by SASL. What a func returns may change while the
// listener is open.
type Logins struct {
	Mechanisms func() sasl.Mechanisms
	// Lifetime is for how long a login by a mechanism lasts; 0 for ever. See
	// connections.max.reauth.ms.
	Lifetime func(mechanism string) time.Duration
	// Revoked returns an error if the credentials of a login have been deleted since. It may be
	// nil, and is called by many goroutines. See [Server.DisconnectRevoked].
	Revoked func(mechanism string, who *sasl.Identity) error
	// AmongNodes says that other nodes connect at the listener, perhaps beside clients.
	AmongNodes bool
	// MaxBytes is how large a request may be before the login is complete, in its frame and
	// decoded; see sasl.server.max.receive.size.
	MaxBytes int
	// Delay is how late a failed login is answered; see connection.failed.authentication.delay.ms.
	Delay time.Duration
}

// A login is how far the client of a connection has got with logging in. Only the reader uses it.
//
// A client sends ApiVersions if it likes, then SaslHandshake with a mechanism, and then
// SaslAuthenticate until it is told that it has logged in. On the same connection it may log in
// again, as the same user (KIP-368). Until the first login nothing else is decoded. Source: Kafka's
// SaslServerAuthenticator.
type login struct {
	rules     *Logins // nil if the listener has no SASL
	asked     int     // how often for ApiVersions; see mostAsked
	mechanism string
	exchange  sasl.Exchange // of the login under way; nil if there is none
	bare      bool          // its messages come without Kafka's headers, after SaslHandshake 0
	who       *sasl.Identity
	began     time.Time // the last login
	expires   time.Time // when the client must have logged in again; zero for never
	failed    error     // ends the connection once the answer has left
}

// complete reports whether the client may send any request.
func (l *login) complete() bool { return l.rules == nil || l.who != nil && l.exchange == nil }

// mostAsked is how often a client may ask for ApiVersions before its login: again only if the
// version that it began with is not there.
const mostAsked = 2

// again is the shortest time between two logins on a connection.
const again = time.Second

// tooSoon reports whether a client must not log in again yet. Clients do so shortly before their
// token expires, and may get the same token until then, so there is no limit in its last seconds.
func (l *login) tooSoon() bool {
	if l.who == nil {
		return false
	}
	tokenEnds := !l.who.Expires.IsZero() && time.Until(l.who.Expires) < 5*again
	return !tokenEnds && time.Since(l.began) < again
}

// admit reports whether a request may come now, by its API key. An error ends the connection.
func (l *login) admit(key int16, now time.Time) error {
	switch {
	case l.rules == nil || l.exchange != nil && (key == keySASLAuthenticate || key == keyApiVersions):
		return nil
	case l.who != nil && l.exchange == nil:
		if !l.expires.IsZero() && now.After(l.expires) && key != keySASLHandshake {
			return refuse("login_expired", "%s has not re-authenticated in time", l.who.User)
		}
		return nil
	case l.exchange == nil && key == keySASLHandshake:
		return nil
	case l.exchange == nil && key == keyApiVersions && l.asked < mostAsked:
		l.asked++
		return nil
	}
	return refuse("not_logged_in", "%s came before the client had authenticated; does it have security.protocol=SASL_PLAINTEXT or SASL_SSL?", kmsg.NameForKey(key))
}

// answer answers the requests by which a client logs in, and returns nil for any other.
func (l *login) answer(c *Conn, req kmsg.Request) Response {
	switch req := req.(type) {
	case *kmsg.SASLHandshakeRequest:
		return l.handshake(c, req)
	case *kmsg.SASLAuthenticateRequest:
		return l.authenticate(c, req)
	case *kmsg.ApiVersionsRequest:
		if l.refuseLateVersions(); l.failed != nil { // the client hears that it comes too late
			return protocol.ErrorAnswer(req, kerr.IllegalSaslState.Code)
		}
		l.asked = mostAsked
	}
	return nil
}

// refuseLateVersions has the connection end if an ApiVersions has come in the middle of a login.
func (l *login) refuseLateVersions() {
	if l.exchange != nil {
		l.failed = refuse("not_logged_in", "ApiVersions came while the client was authenticating; it belongs before SaslHandshake")
	}
}

func (l *login) handshake(c *Conn, req *kmsg.SASLHandshakeRequest) Response {
	if l.rules == nil || l.tooSoon() {
		return protocol.ErrorAnswer(req, kerr.IllegalSaslState.Code)
	}
	offered := l.rules.Mechanisms()
	resp := req.ResponseKind().(*kmsg.SASLHandshakeResponse)
	resp.SupportedMechanisms = offered.Names()
	begin, ok := offered[req.Mechanism]
	if !ok {
		resp.ErrorCode = kerr.UnsupportedSaslMechanism.Code
		l.deny(c, "unsupported", fmt.Errorf("the client requested SASL mechanism %q; enabled mechanisms: %v", req.Mechanism, resp.SupportedMechanisms))
		return resp
	}
	if l.who != nil && req.Mechanism != l.mechanism {
		begin = func() sasl.Exchange { return otherMechanism{l.mechanism, req.Mechanism} }
	}
	l.mechanism, l.exchange, l.bare = req.Mechanism, begin(), req.Version == 0
	return resp
}

// otherMechanism is the login of a client that logged in by another mechanism before.
type otherMechanism struct{ before, now string }

func (m otherMechanism) Step(context.Context, []byte) ([]byte, *sasl.Identity, error) {
	text := fmt.Sprintf("SASL mechanism '%s' requested by client is not supported for re-authentication of mechanism '%s'", m.now, m.before)
	return nil, nil, &sasl.DeniedError{Told: text, Why: text}
}

func (l *login) authenticate(c *Conn, req *kmsg.SASLAuthenticateRequest) Response {
	if l.exchange == nil {
		resp := protocol.ErrorAnswer(req, kerr.IllegalSaslState.Code).(*kmsg.SASLAuthenticateResponse)
		resp.ErrorMessage = kmsg.StringPtr("SaslAuthenticate request received after successful authentication")
		if l.rules == nil {
			resp.ErrorMessage = kmsg.StringPtr("This listener has no SASL: set the client's security.protocol to PLAINTEXT, or to SSL if the listener has TLS.")
		}
		return resp
	}
	resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
	var err error
	if resp.SASLAuthBytes, err = l.step(c, req.SASLAuthBytes); err != nil {
		resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, kmsg.StringPtr(l.told(err))
	} else if l.exchange == nil && !l.expires.IsZero() {
		resp.SessionLifetimeMillis = max(1, time.Until(l.expires).Milliseconds()) // 0 would mean for ever
	}
	return resp
}

// told returns what a client hears of a failed login.
func (l *login) told(err error) string {
	if denied := (*sasl.DeniedError)(nil); errors.As(err, &denied) && denied.Told != "" {
		return denied.Told
	}
	doing := "authentication"
	if l.who != nil {
		doing = "re-authentication"
	}
	return fmt.Sprintf("Authentication failed during %s due to invalid credentials with SASL mechanism %s", doing, l.mechanism)
}

// step gives the login the client's next message, and returns the answer to that.
func (l *login) step(c *Conn, message []byte) ([]byte, error) {
	answer, who, err := l.exchange.Step(c.ctx, message)
	if err == nil && who != nil && l.who != nil && who.User != l.who.User {
		text := fmt.Sprintf("Cannot change principals during re-authentication from User.%s: User.%s", l.who.User, who.User)
		err = &sasl.DeniedError{Told: text, Why: text}
	}
	if err == nil && who != nil {
		// The session is stored before it is checked. So either this check sees a deletion that has
		// come during the exchange, or DisconnectRevoked sees the session.
		c.session.Store(&session{l.mechanism, who})
		err = c.revoked()
	}
	switch {
	case err != nil:
		l.deny(c, l.mechanism, err)
		return nil, err
	case who != nil:
		l.exchange, l.who, l.began, l.expires = nil, who, time.Now(), who.Expires
		if d := l.rules.Lifetime(l.mechanism); d > 0 && (l.expires.IsZero() || l.began.Add(d).Before(l.expires)) {
			l.expires = l.began.Add(d)
		}
		c.peer.principal, c.peer.groups = auth.Principal{Type: auth.UserType, Name: who.User}, who.Groups
		c.peer.ctx = nil
		c.notePrincipal()
	}
	if answer == nil {
		answer = []byte{}
	}
	return answer, nil
}

// deny counts a failed login, and has the connection end.
func (l *login) deny(c *Conn, mechanism string, why error) {
	c.server.metrics.denied.WithLabelValues(mechanism).Inc()
	l.failed = refuse("login_failed", "%s: %w", mechanism, why)
}

// beginsBareGSSAPI starts the login of a client that sends its Kerberos token without any
// handshake, as sarama does. No request begins with the tag of such a token (RFC 2743, 3.1).
func (l *login) beginsBareGSSAPI(frame []byte) bool {
	if l.rules == nil || l.mechanism != "" || len(frame) == 0 || frame[0] != 0x60 {
		return false
	}
	begin, offered := l.rules.Mechanisms()[sasl.GSSAPI]
	if offered {
		l.mechanism, l.exchange, l.bare = sasl.GSSAPI, begin(), true
	}
	return offered
}

// A bareAnswer is what a client is sent that logs in without Kafka's headers. nil sends no frame.
type bareAnswer []byte

func (bareAnswer) Key() int16 { return keySASLAuthenticate }
func (bareAnswer) Abandon()   {}

func (b bareAnswer) WriteFrame(w *FrameConn) error {
	if b == nil {
		return nil
	}
	_, err := w.Write(binary.BigEndian.AppendUint32(nil, uint32(len(b))))
	if err == nil {
		_, err = w.Write(b)
	}
	return err
}

// serveBare takes the frame in s as a message of a login without headers. Nothing says that it has
// failed but the end of the connection.
func (c *Conn) serveBare(s *slot) error {
	l := &c.peer.login
	answer, err := l.step(c, s.frame.buf.b)
	if err != nil {
		s.frame.release() // others must not wait for the memory meanwhile
		pause := time.NewTimer(l.rules.Delay)
		defer pause.Stop()
		select {
		case <-pause.C:
		case <-c.ctx.Done():
		}
		return l.failed
	}
	if l.mechanism == sasl.GSSAPI && l.complete() { // the client has the last word (RFC 4752, 3.1)
		answer = nil
	}
	s.req.API, _ = protocol.Lookup(keySASLAuthenticate)
	s.req.Conn, s.req.Wake, s.req.slot = c, c.answers.wake, s
	s.handling, s.handled = s.req.Received, time.Now()
	s.answered(bareAnswer(answer), s.handled)
	return nil
}

// endAfterAnswer has the connection end when all answers have left, because the login has failed.
func (c *Conn) endAfterAnswer(api *protocol.API) {
	s := slots.Get().(*slot)
	s.req.API, s.req.Conn, s.response = api, c, closeResponse{c.peer.login.failed}
	c.answers.push(s)
}
