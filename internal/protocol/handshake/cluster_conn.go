package handshake

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

// InCluster wraps a new connection of a franz-go client. Unless the broker at its other end belongs
// to the cluster, the client's first request fails with a [*WrongAddressError], and is not sent.
func InCluster(c net.Conn, address, clusterID string) net.Conn {
	want := new(atomic.Pointer[string])
	want.Store(&clusterID)
	return newClusterConn(c, address, want)
}

// OneCluster returns a dial function that is like [InCluster] for a franz-go client that knows only
// its seeds. The cluster is the first that the client learns of from them.
func OneCluster(dial DialFunc) DialFunc {
	want := new(atomic.Pointer[string])
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return newClusterConn(c, address, want), nil
	}
}

// A clusterConn checks a broker's cluster id between franz-go's handshake and its first request.
// After that it passes all bytes through.
//
// franz-go names the expected cluster and node in ApiVersions (KIP-1242), but that is not enough.
// It names none to a seed, most releases of Apache Kafka ignore them, and a refusal reaches the
// application as a dead connection, without its cause.
//
// Like a [conn], it needs no lock.
type clusterConn struct {
	net.Conn
	address string
	want    *atomic.Pointer[string] // the cluster id; nil inside while it is not known
	checked atomic.Bool             // the client may set a deadline from any goroutine

	versions     *kmsg.ApiVersionsRequest // whose response is to be inspected
	clientID     *string
	queryVersion int16
	unread       []byte
}

func newClusterConn(c net.Conn, address string, want *atomic.Pointer[string]) *clusterConn {
	return &clusterConn{Conn: c, address: address, want: want, queryVersion: clusterQueryVersion}
}

// SetWriteDeadline also bounds the read of the check, which is part of a Write.
func (c *clusterConn) SetWriteDeadline(t time.Time) error {
	if c.checked.Load() {
		return c.Conn.SetWriteDeadline(t)
	}
	return c.Conn.SetDeadline(t)
}

func (c *clusterConn) Write(b []byte) (int, error) {
	if !c.checked.Load() && len(b) >= requestPrefixBytes {
		if err := c.beforeRequest(b[sizeBytes:]); err != nil {
			return 0, err
		}
	}
	return c.Conn.Write(b)
}

// beforeRequest follows the handshake, and makes the check if the frame is the first after that.
func (c *clusterConn) beforeRequest(frame []byte) error {
	// The header of an API that ottla lacks is an error, but has its key and client id.
	header, body, _ := protocol.ParseRequestHeader(frame, nil)
	c.clientID = header.ClientID
	switch kmsg.Key(header.Key) {
	case kmsg.SASLHandshake, kmsg.SASLAuthenticate:
		return nil
	case kmsg.ApiVersions:
		req := &kmsg.ApiVersionsRequest{Version: header.Version}
		if req.ReadFrom(body) == nil {
			c.versions = req
			c.want.CompareAndSwap(nil, req.ClusterID)
		}
		return nil
	case kmsg.Produce:
		// With acks=0 the client discards all responses in another goroutine, also that of a check.
		if req := (kmsg.ProduceRequest{Version: header.Version}); req.ReadFrom(body) == nil && req.Acks == 0 {
			return c.pass()
		}
	}
	if c.want.Load() != nil {
		if err := c.query(); err != nil {
			return err
		}
	}
	return c.pass()
}

// pass ends the check.
func (c *clusterConn) pass() error {
	c.checked.Store(true)
	return c.Conn.SetReadDeadline(time.Time{})
}

// query asks the broker for its cluster id, and compares that. No response may be outstanding.
func (c *clusterConn) query() error {
	req := clusterQuery(c.queryVersion)
	if _, err := c.Conn.Write(protocol.AppendRequest(nil, req, 0, c.clientID)); err != nil {
		return err
	}
	frame, err := readFrame(c.Conn)
	if err != nil {
		return err
	}
	_, resp, err := protocol.ParseResponse(frame[sizeBytes:], req)
	if err != nil {
		return err
	}
	return compareCluster(resp, c.address, *c.want.Load())
}

func (c *clusterConn) Read(b []byte) (n int, err error) {
	if req := c.versions; req != nil {
		c.versions = nil
		if c.unread, err = readFrame(c.Conn); err == nil {
			err = c.inspectVersions(req, c.unread[sizeBytes:])
		}
		if err != nil {
			return 0, err
		}
	}
	if len(c.unread) == 0 {
		return c.Conn.Read(b)
	}
	n = copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// inspectVersions draws the conclusions from the response to ApiVersions. What cannot be decoded is
// left to the client.
func (c *clusterConn) inspectVersions(req *kmsg.ApiVersionsRequest, frame []byte) error {
	const headerBytes = 4 // the correlation id
	if len(frame) < headerBytes+2 {
		return nil
	}
	code := int16(binary.BigEndian.Uint16(frame[headerBytes:]))
	if code == kerr.RebootstrapRequired.Code && req.ClusterID != nil {
		return c.explainRefusal()
	}
	resp := &kmsg.ApiVersionsResponse{Version: req.Version}
	if code != 0 || resp.ReadFrom(frame[headerBytes:]) != nil {
		return nil
	}
	// ottla has compared the id. A query could even fail: a broker whose disk has stalled serves
	// only the requests for its health.
	if req.ClusterID != nil && *req.ClusterID == *c.want.Load() && isOttla(resp) {
		return c.pass()
	}
	for _, api := range resp.ApiKeys {
		if api.ApiKey == kmsg.Metadata.Int16() {
			c.queryVersion = min(max(c.queryVersion, api.MinVersion), api.MaxVersion)
		}
	}
	return nil
}

// explainRefusal returns why a broker has said that it is not the expected one. It returns nil for
// another broker of the same cluster: the client then fetches the addresses again.
func (c *clusterConn) explainRefusal() error {
	err := c.query()
	if err == nil || errors.As(err, new(*WrongAddressError)) {
		return err
	}
	// The broker reveals its cluster only after an authentication, and gets no credentials.
	return &WrongAddressError{Address: c.address, Want: *c.want.Load()}
}
