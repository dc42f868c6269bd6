package protocol

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A RequestHeader is the header of a request (RequestHeader.json, versions 1 and 2).
type RequestHeader struct {
	Key, Version  int16
	CorrelationID int32
	// ClientID is nil if the client sent null. It does not alias the frame.
	ClientID *string
}

// Flexible reports whether the request, and so its answer, uses the flexible encoding (KIP-482).
// The key must be in the table.
func (h RequestHeader) Flexible() bool {
	s := schemaFor(h.Key)
	return s != nil && s.flexible.has(h.Version)
}

// ErrTruncated reports a frame that ends before its message does.
var ErrTruncated = errors.New("the frame ends before its message does")

// An UnsupportedError reports a request that no listener serves. Its connection is closed, as
// Apache does.
type UnsupportedError struct {
	Key, Version int16
}

func (e *UnsupportedError) Error() string {
	if a, ok := Lookup(e.Key); ok {
		return fmt.Sprintf("%s version %d is not supported, only %d to %d", a.Name, e.Version, a.Min, a.Max)
	}
	return fmt.Sprintf("API key %d is unknown", e.Key)
}

// ParseRequestHeader splits a frame, without its size, into header and body. The body aliases
// frame. If the client id equals *lastClientID, that pointer is used again. So a connection that
// passes in its last client id parses headers without allocating. lastClientID may be nil.
//
// With an *UnsupportedError, h has all that could be read, for the log. ApiVersions passes at
// every version, even a negative one. The caller must check [API.Supports], and else answer
// [UnsupportedApiVersions].
func ParseRequestHeader(frame []byte, lastClientID *string) (h RequestHeader, body []byte, err error) {
	const fixed = 8
	if len(frame) < fixed {
		return h, nil, fmt.Errorf("request header of %d bytes: %w", len(frame), ErrTruncated)
	}
	h.Key = int16(binary.BigEndian.Uint16(frame))
	h.Version = int16(binary.BigEndian.Uint16(frame[2:]))
	h.CorrelationID = int32(binary.BigEndian.Uint32(frame[4:]))
	w := walker{rest: frame[fixed:]}
	id, err := w.span(int(int16(w.uint16())), true)
	if err == nil {
		h.ClientID = clientID(id, lastClientID)
	}
	if a, ok := Lookup(h.Key); !ok || h.Key != apiVersionsKey && !a.Supports(h.Version) {
		return h, nil, &UnsupportedError{h.Key, h.Version}
	}
	if err != nil {
		return h, nil, fmt.Errorf("client id: %w", err)
	}
	if h.Flexible() {
		if err := w.tags(nil, h.Version); err != nil {
			return h, nil, fmt.Errorf("request header: %w", err)
		}
	}
	return h, w.rest, w.err
}

func clientID(id []byte, last *string) *string {
	if id == nil {
		return nil
	}
	if last != nil && *last == string(id) {
		return last
	}
	return new(string(id))
}

// AppendRequestHeader appends the header of req. A nil clientID is sent as null.
func AppendRequestHeader(dst []byte, req kmsg.Request, correlationID int32, clientID *string) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(req.Key()))
	dst = binary.BigEndian.AppendUint16(dst, uint16(req.GetVersion()))
	dst = binary.BigEndian.AppendUint32(dst, uint32(correlationID))
	if clientID == nil {
		dst = append(dst, 0xff, 0xff)
	} else {
		dst = binary.BigEndian.AppendUint16(dst, uint16(len(*clientID)))
		dst = append(dst, *clientID...)
	}
	if req.IsFlexible() {
		dst = append(dst, 0) // no tagged fields
	}
	return dst
}

// AppendResponseHeader appends the header of a response. For ApiVersions it has version 0
// even if the body is flexible, because the client does not know yet which versions the
// broker has (KIP-511).
func AppendResponseHeader(dst []byte, key int16, flexible bool, correlationID int32) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(correlationID))
	if flexible && key != apiVersionsKey {
		dst = append(dst, 0) // no tagged fields
	}
	return dst
}

// AppendRequest appends a whole request frame with its size, after it has called [Gate]. It
// returns nil if a string is too long for the protocol.
func AppendRequest(dst []byte, req kmsg.Request, correlationID int32, clientID *string) []byte {
	Gate(req)
	start := len(dst)
	dst = AppendRequestHeader(append(dst, 0, 0, 0, 0), req, correlationID, clientID)
	if dst = req.AppendTo(dst); dst == nil {
		return nil
	}
	return putSize(dst, start)
}

// AppendResponse appends a whole response frame with its size, after it has called [Gate].
func AppendResponse(dst []byte, resp kmsg.Response, correlationID int32) []byte {
	Gate(resp)
	start := len(dst)
	dst = AppendResponseHeader(append(dst, 0, 0, 0, 0), resp.Key(), resp.IsFlexible(), correlationID)
	return putSize(AppendResponseBody(dst, resp), start)
}

// putSize writes the size of the frame that starts at start into its first four bytes. The size
// does not count these.
func putSize(frame []byte, start int) []byte {
	binary.BigEndian.PutUint32(frame[start:], uint32(len(frame)-start-4))
	return frame
}

// ParseResponse decodes a response frame, without its size, into the response that belongs to req.
// It also returns the correlation id. Byte fields alias frame; strings do not. It may allocate a
// small multiple of the frame's length, even if the sender is malicious.
func ParseResponse(frame []byte, req kmsg.Request) (correlationID int32, resp kmsg.Response, err error) {
	if len(frame) < 4 {
		return 0, nil, fmt.Errorf("response header of %d bytes: %w", len(frame), ErrTruncated)
	}
	correlationID = int32(binary.BigEndian.Uint32(frame))
	w := walker{rest: frame[4:]}
	resp = req.ResponseKind()
	if resp.IsFlexible() && resp.Key() != apiVersionsKey {
		if err := w.tags(nil, resp.GetVersion()); err != nil {
			return correlationID, nil, fmt.Errorf("response header: %w", err)
		}
	}
	if err := resp.ReadFrom(w.rest); err != nil {
		return correlationID, nil, fmt.Errorf("%s response, version %d, of %d bytes: %w", apiName(req.Key()), req.GetVersion(), len(w.rest), err)
	}
	return correlationID, resp, nil
}
