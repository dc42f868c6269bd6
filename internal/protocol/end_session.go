package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// An EndSessionRequest tells the controller that a user has signed out of the console, so that all
// nodes refuse the session's cookie. It may be repeated.
type EndSessionRequest struct {
	own
	SessionID  string
	BeganMs    int64 // since 1970
	LifetimeMs int64 // of all sessions; older ones need no record
}

// An EndSessionResponse says whether the end of the session is committed.
type EndSessionResponse struct {
	own
	ErrorCode int16
}

// Key implements [kmsg.Request].
func (*EndSessionRequest) Key() int16 { return EndSessionKey }

// ResponseKind implements [kmsg.Request].
func (*EndSessionRequest) ResponseKind() kmsg.Response { return new(EndSessionResponse) }

// AppendTo implements [kmsg.Request].
func (m *EndSessionRequest) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Request].
func (m *EndSessionRequest) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Response].
func (*EndSessionResponse) Key() int16 { return EndSessionKey }

// RequestKind implements [kmsg.Response].
func (*EndSessionResponse) RequestKind() kmsg.Request { return new(EndSessionRequest) }

// AppendTo implements [kmsg.Response].
func (m *EndSessionResponse) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Response].
func (m *EndSessionResponse) ReadFrom(src []byte) error { return readOwn(src, m) }
