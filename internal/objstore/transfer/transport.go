// Package transfer has what the object store clients share: HTTP connections with an idle timeout,
// uploads in checksummed parts, and downloads of an exact length.
package transfer

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7"
)

// MaxSilence is the stores' timeout for a connection on which no byte moves.
const MaxSilence = 2 * time.Minute

// NewTransport returns minio-go's usual transport, with connections that fail after so long a
// silence. By itself it limits only the wait for the header of an answer.
func NewTransport(silence time.Duration) (*http.Transport, error) {
	t, err := minio.DefaultTransport(true)
	if err != nil {
		return nil, err
	}
	dial := t.DialContext
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return impatientConn{c, silence}, nil
	}
	return t, nil
}

// An impatientConn fails if it can neither read nor write for some time. Each call moves both
// deadlines, since the read of an answer waits while a long request is written.
type impatientConn struct {
	net.Conn
	silence time.Duration
}

func (c impatientConn) Read(b []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.silence)) // if it is closed, Read says so
	return c.Conn.Read(b)
}

func (c impatientConn) Write(b []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.silence)) // if it is closed, Write says so
	return c.Conn.Write(b)
}
