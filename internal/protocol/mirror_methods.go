package protocol

// The methods that make the messages of mirror.go requests and responses.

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
