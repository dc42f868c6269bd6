package transport

import (
	"crypto/tls"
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
	return c.peer.identify(c.listener.Listener, secure.ConnectionState())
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

// plain returns the connection below TLS, or c itself.
func plain(c net.Conn) net.Conn {
	if secure, ok := c.(*tls.Conn); ok {
		return secure.NetConn()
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
