package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// The methods that make the messages of mirror.go requests and responses.

// Key implements [kmsg.Request].
func (*AlterMirrorRequest) Key() int16 { return AlterMirrorKey }

// ResponseKind implements [kmsg.Request].
func (*AlterMirrorRequest) ResponseKind() kmsg.Response { return new(AlterMirrorResponse) }

// AppendTo implements [kmsg.Request].
func (m *AlterMirrorRequest) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Request].
func (m *AlterMirrorRequest) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Response].
func (*AlterMirrorResponse) Key() int16 { return AlterMirrorKey }

// RequestKind implements [kmsg.Response].
func (*AlterMirrorResponse) RequestKind() kmsg.Request { return new(AlterMirrorRequest) }

// AppendTo implements [kmsg.Response].
func (m *AlterMirrorResponse) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Response].
func (m *AlterMirrorResponse) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Request].
func (*ReportMirrorRequest) Key() int16 { return ReportMirrorKey }

// ResponseKind implements [kmsg.Request].
func (*ReportMirrorRequest) ResponseKind() kmsg.Response { return new(ReportMirrorResponse) }

// AppendTo implements [kmsg.Request].
func (m *ReportMirrorRequest) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Request].
func (m *ReportMirrorRequest) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Response].
func (*ReportMirrorResponse) Key() int16 { return ReportMirrorKey }

// RequestKind implements [kmsg.Response].
func (*ReportMirrorResponse) RequestKind() kmsg.Request { return new(ReportMirrorRequest) }

// AppendTo implements [kmsg.Response].
func (m *ReportMirrorResponse) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Response].
func (m *ReportMirrorResponse) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Request].
func (*DescribeMirrorsRequest) Key() int16 { return DescribeMirrorsKey }

// ResponseKind implements [kmsg.Request].
func (*DescribeMirrorsRequest) ResponseKind() kmsg.Response { return new(DescribeMirrorsResponse) }

// AppendTo implements [kmsg.Request].
func (m *DescribeMirrorsRequest) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Request].
func (m *DescribeMirrorsRequest) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Response].
func (*DescribeMirrorsResponse) Key() int16 { return DescribeMirrorsKey }

// RequestKind implements [kmsg.Response].
func (*DescribeMirrorsResponse) RequestKind() kmsg.Request { return new(DescribeMirrorsRequest) }

// AppendTo implements [kmsg.Response].
func (m *DescribeMirrorsResponse) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Response].
func (m *DescribeMirrorsResponse) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Request].
func (*ProbeMirrorRequest) Key() int16 { return ProbeMirrorKey }

// ResponseKind implements [kmsg.Request].
func (*ProbeMirrorRequest) ResponseKind() kmsg.Response { return new(ProbeMirrorResponse) }

// AppendTo implements [kmsg.Request].
func (m *ProbeMirrorRequest) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Request].
func (m *ProbeMirrorRequest) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Response].
func (*ProbeMirrorResponse) Key() int16 { return ProbeMirrorKey }

// RequestKind implements [kmsg.Response].
func (*ProbeMirrorResponse) RequestKind() kmsg.Request { return new(ProbeMirrorRequest) }

// AppendTo implements [kmsg.Response].
func (m *ProbeMirrorResponse) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Response].
func (m *ProbeMirrorResponse) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Request].
func (*SyncMirrorRequest) Key() int16 { return SyncMirrorKey }

// ResponseKind implements [kmsg.Request].
func (*SyncMirrorRequest) ResponseKind() kmsg.Response { return new(SyncMirrorResponse) }

// AppendTo implements [kmsg.Request].
func (m *SyncMirrorRequest) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Request].
func (m *SyncMirrorRequest) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Response].
func (*SyncMirrorResponse) Key() int16 { return SyncMirrorKey }

// RequestKind implements [kmsg.Response].
func (*SyncMirrorResponse) RequestKind() kmsg.Request { return new(SyncMirrorRequest) }

// AppendTo implements [kmsg.Response].
func (m *SyncMirrorResponse) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Response].
func (m *SyncMirrorResponse) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Request].
func (*FetchMirrorSourceRequest) Key() int16 { return FetchMirrorSourceKey }

// ResponseKind implements [kmsg.Request].
func (*FetchMirrorSourceRequest) ResponseKind() kmsg.Response { return new(FetchMirrorSourceResponse) }

// AppendTo implements [kmsg.Request].
func (m *FetchMirrorSourceRequest) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Request].
func (m *FetchMirrorSourceRequest) ReadFrom(src []byte) error { return readOwn(src, m) }

// Key implements [kmsg.Response].
func (*FetchMirrorSourceResponse) Key() int16 { return FetchMirrorSourceKey }

// RequestKind implements [kmsg.Response].
func (*FetchMirrorSourceResponse) RequestKind() kmsg.Request { return new(FetchMirrorSourceRequest) }

// AppendTo implements [kmsg.Response].
func (m *FetchMirrorSourceResponse) AppendTo(dst []byte) []byte { return appendOwn(dst, m) }

// ReadFrom implements [kmsg.Response].
func (m *FetchMirrorSourceResponse) ReadFrom(src []byte) error { return readOwn(src, m) }

// Timeout implements [kmsg.TimeoutRequest], so that a client waits for the source too.
func (*AlterMirrorRequest) Timeout() int32 { return MirrorTimeoutMs }

// Timeout implements [kmsg.TimeoutRequest], so that a client waits for the source too.
func (*ProbeMirrorRequest) Timeout() int32 { return MirrorTimeoutMs }

// Timeout implements [kmsg.TimeoutRequest], so that a client waits for the source too.
func (*SyncMirrorRequest) Timeout() int32 { return MirrorTimeoutMs }

// Timeout implements [kmsg.TimeoutRequest], so that a client waits for the source too.
func (*FetchMirrorSourceRequest) Timeout() int32 { return MirrorTimeoutMs }

// CommittedEnd returns End, also for a row from a leader of release 0.10.0. That release counts
// records in memory there, and has the durable offset in Durable. The result is -1 if unknown.
func (p *MirrorPartition) CommittedEnd() int64 {
	switch {
	case p.Durable < 0 || p.Durable == p.End:
		return p.End
	case p.Durable <= p.Start: // its followers have not reported yet
		return -1
	}
	return p.Durable
}
