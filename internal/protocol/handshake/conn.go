package handshake

import (
	"context"
	"encoding/binary"
	"io"
	"math"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

// A DialFunc opens a connection.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Dialer is [kgo.Dialer] for a client that may reach other vendors' brokers. dial must include TLS,
// if that is used.
//
// A private request to a broker that is not ottla fails without being sent, as if the broker lacked
// the API. A connection that the broker throttles fails with a [*ThrottledError].
func Dialer(dial DialFunc) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &conn{Conn: c, address: address}, nil
	})
}

// A ThrottledError says that a broker has refused a connection because it gets too many new ones.
// Amazon MSK reports that as SASL_AUTHENTICATION_FAILED, whatever the credentials are.
type ThrottledError struct{ Address string }

// throttledText is part of MSK's error message.
const throttledText = "Too many connects"

func (e *ThrottledError) Error() string {
	return "broker " + e.Address + " throttles new connections (" + throttledText + "); try again, or have its other clients connect less often"
}

// Temporary has franz-go retry the request after its backoff.
func (*ThrottledError) Temporary() bool { return true }

// A conn inspects the responses of the handshake, for which franz-go has no hook. After that it
// passes all bytes through.
//
// It needs no lock: franz-go writes each request in one call, and during the handshake it reads the
// response before it writes again.
type conn struct {
	net.Conn
	address     string
	hasVersions bool
	established bool         // the handshake is over
	awaited     kmsg.Request // whose response is to be inspected; it has only its version
	unread      []byte
}

const (
	sizeBytes          = 4             // of the field that begins a frame
	requestPrefixBytes = sizeBytes + 4 // up to the API's key and version
	// A larger size is that of another protocol, such as TLS or HTTP. franz-go explains those.
	maxInspectedBytes = 16 << 20
)

func (c *conn) Write(b []byte) (int, error) {
	if !c.established && len(b) >= requestPrefixBytes {
		switch key := kmsg.Key(binary.BigEndian.Uint16(b[sizeBytes:])); {
		case key == kmsg.ApiVersions && !c.hasVersions, key == kmsg.SASLAuthenticate:
			c.awaited = key.Request()
			c.awaited.SetVersion(int16(binary.BigEndian.Uint16(b[sizeBytes+2:])))
		case key != kmsg.SASLHandshake:
			c.established = true
		}
	}
	return c.Conn.Write(b)
}

func (c *conn) Read(b []byte) (n int, err error) {
	if req := c.awaited; req != nil {
		c.awaited = nil
		if c.unread, err = c.readResponse(req); err != nil {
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

// readResponse returns the bytes that the client is to read. What cannot be decoded is left as it
// is, for the client to report.
func (c *conn) readResponse(req kmsg.Request) ([]byte, error) {
	frame, err := readFrame(c.Conn)
	if err != nil || len(frame) == sizeBytes {
		return frame, err
	}
	frame = frame[sizeBytes:]
	if req.Key() == kmsg.ApiVersions.Int16() {
		frame = c.filterVersions(frame, req.GetVersion())
	} else if isThrottled(frame, req) {
		return nil, &ThrottledError{c.address}
	}
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...), nil
}

// readFrame returns the next frame with its size. Of one that is too large it reads only the size.
func readFrame(r io.Reader) ([]byte, error) {
	prefix := make([]byte, sizeBytes)
	if _, err := io.ReadFull(r, prefix); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(prefix)
	if size > maxInspectedBytes {
		return prefix, nil
	}
	frame := append(prefix, make([]byte, size)...)
	if _, err := io.ReadFull(r, frame[sizeBytes:]); err != nil {
		return nil, err
	}
	return frame, nil
}

// filterVersions returns an ApiVersions response without the private APIs, unless it is ottla's.
func (c *conn) filterVersions(frame []byte, version int16) []byte {
	const headerBytes = 4 // the correlation id
	if len(frame) < headerBytes+2 {
		return frame
	}
	resp := &kmsg.ApiVersionsResponse{Version: version}
	unsupported := int16(binary.BigEndian.Uint16(frame[headerBytes:])) == kerr.UnsupportedVersion.Code
	if unsupported {
		resp.Version = 0 // KIP-511
	}
	if resp.ReadFrom(frame[headerBytes:]) != nil || len(resp.ApiKeys) == 0 {
		return frame
	}
	if unsupported && len(resp.ApiKeys) == 1 && resp.ApiKeys[0].ApiKey == resp.Key() { // the client asks again
		return frame
	}
	if c.hasVersions = true; isOttla(resp) {
		return frame
	}
	// Leaving them out is not enough: franz-go sends any request to a listener that lacks Produce.
	resp.ApiKeys = slices.DeleteFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey >= firstPrivateKey })
	for _, k := range PrivateAPIs() {
		k.MinVersion, k.MaxVersion = math.MaxInt16, math.MaxInt16
		resp.ApiKeys = append(resp.ApiKeys, k)
	}
	return resp.AppendTo(frame[:headerBytes:headerBytes])
}

// isThrottled reports whether the response to SaslAuthenticate refuses too many new connections.
func isThrottled(frame []byte, req kmsg.Request) bool {
	_, parsed, err := protocol.ParseResponse(frame, req)
	if err != nil {
		return false
	}
	resp := parsed.(*kmsg.SASLAuthenticateResponse)
	return resp.ErrorCode == kerr.SaslAuthenticationFailed.Code && resp.ErrorMessage != nil && strings.Contains(*resp.ErrorMessage, throttledText)
}
