package transport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"ottla/internal/base/errno"
)

// shakeHands does the handshake of a connection with TLS, and takes the client's principal from its
// certificate. Half a handshake is worth no more than half a request: it is given up after
// Options.Progress. How large it may be, crypto/tls bounds.
func (c *Conn) shakeHands() error {
	secure, ok := c.nc.(*tls.Conn)
	if !ok {
		return nil
	}
	limit := c.server.options.Progress
	if err := secure.SetDeadline(time.Now().Add(limit)); err != nil {
		return err
	}
	if err := secure.Handshake(); err != nil {
		return refuseHandshake(err, limit)
	}
	client := secure.ConnectionState()
	if len(client.PeerCertificates) > 0 && c.listener.Untrusted != nil {
		// The chain is stored before it is checked. So either this check sees a trust store that
		// has come during the handshake, or DisconnectUntrusted sees the chain.
		c.certificate.Store(&clientCertificate{client.PeerCertificates, time.Now()})
	}
	if err := c.untrusted(); err != nil {
		return err
	}
	return c.peer.identify(c.listener.Listener, client)
}

// A clientCertificate is the chain that a client has shown in its handshake. It is immutable.
type clientCertificate struct {
	chain []*x509.Certificate
	shown time.Time
}

// DisconnectUntrusted closes the connections whose certificates [Listener].Untrusted reports. Call
// it after each change of a trust store.
func (s *Server) DisconnectUntrusted() {
	for _, c := range s.connections() {
		if why := c.untrusted(); why != nil {
			c.fail(why)
		}
	}
}

// untrusted returns the reason to close a connection whose certificate is not trusted, or nil.
func (c *Conn) untrusted() error {
	if cert := c.certificate.Load(); cert != nil {
		if err := c.listener.Untrusted(cert.chain, cert.shown); err != nil {
			return refuse(reasonRevoked, "the certificate of the client is no longer trusted: %w", err)
		}
	}
	return nil
}

// refuseHandshake says why a handshake failed, for who runs the broker or the client.
func refuseHandshake(err error, limit time.Duration) error {
	var header tls.RecordHeaderError
	var op *net.OpError
	switch {
	case errors.As(err, &header):
		if other := refuseOther(header.RecordHeader[:]); other != nil {
			return other
		}
		return refuse("plaintext", "this is plain text on a listener with TLS; set security.protocol=SSL in the client or use a PLAINTEXT listener")
	case errors.Is(err, os.ErrDeadlineExceeded):
		return refuse(reasonSlowHandshake, "no TLS handshake within %s", limit)
	case errors.Is(err, io.EOF), errno.Is(err, syscall.ECONNRESET), errors.Is(err, net.ErrClosed), errors.Is(err, io.ErrClosedPipe):
		return err // a probe of the port, or the end of the server
	case errors.As(err, &op) && op.Op == "remote error":
		return refuse("tls_refused", "the client ends the TLS handshake (%w); if it is about a certificate, its ssl.truststore.location lacks the CA that signed this node's certificate, or the certificate is for another host", op.Err)
	}
	return refuse("tls_handshake", "the TLS handshake fails: %w", err)
}

// cipherOf returns what is below the TLS of an accepted connection; nil if that has none.
func cipherOf(c net.Conn) *cipherConn {
	if secure, ok := c.(*tls.Conn); ok {
		return secure.NetConn().(*cipherConn)
	}
	return nil
}

// plain returns the connection below TLS, or c itself.
func plain(c net.Conn) net.Conn {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	if below, ok := c.(*cipherConn); ok {
		return below.Conn
	}
	return c
}

// cut closes a connection at once. TLS would first say goodbye, and wait up to 5 s for a peer that
// reads nothing.
func cut(c net.Conn) { plain(c).Close() } // why it ends is known: the error tells nothing more

// takeLeave says goodbye on a connection with TLS. Without that, some clients report an attack.
func takeLeave(c net.Conn) {
	if secure, ok := c.(*tls.Conn); ok {
		_ = secure.CloseWrite() // the connection ends in any case
	}
}
