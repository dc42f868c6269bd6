package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// mirrorSourceTag is the number of the tagged fields by which an ottla source tells a mirror what
// Kafka's fields do not show. Apache's brokers ignore them.
const mirrorSourceTag = 10_041

// AskCompaction has a consumer's request ask for the [FetchCompaction] of each partition. That
// needs version 12 or later.
func AskCompaction(req *kmsg.FetchRequest) { req.UnknownTags.Set(mirrorSourceTag, []byte{1}) }

// AsksCompaction reports whether AskCompaction was called.
func AsksCompaction(req *kmsg.FetchRequest) bool {
	return len(FindTag(&req.UnknownTags, mirrorSourceTag)) > 0
}

// An Upstream says how well a mirror's source follows its own source, if it is a mirror too. The
// zero value stands for a partition that is not a copy, or lacks nothing.
type Upstream struct {
	// LagMs is [MirrorPartition.LagMs], and Lag the same in offsets. Each is -1 if it is unknown.
	LagMs, Lag int64
	// Stale is the state [Paused] or a [MirrorProblem]; empty if the copying works.
	Stale string
}

// AskUpstream has a request ask for the [Upstream] of each partition. That needs version 6 or
// later.
func AskUpstream(req *kmsg.ListOffsetsRequest) { req.UnknownTags.Set(mirrorSourceTag, []byte{1}) }

// AsksUpstream reports whether AskUpstream was called.
func AsksUpstream(req *kmsg.ListOffsetsRequest) bool {
	return len(FindTag(&req.UnknownTags, mirrorSourceTag)) > 0
}

// SetUpstream says that a partition is a mirror's copy.
func SetUpstream(p *kmsg.ListOffsetsResponseTopicPartition, u Upstream) {
	p.UnknownTags.Set(mirrorSourceTag, append(appendInt64(appendInt64(nil, u.LagMs), u.Lag), u.Stale...))
}

// UpstreamOf returns what SetUpstream has said. isCopy is false if that was not called.
func UpstreamOf(p *kmsg.ListOffsetsResponseTopicPartition) (u Upstream, isCopy bool) {
	const lagBytes, maxStaleBytes = 16, 64
	b := FindTag(&p.UnknownTags, mirrorSourceTag)
	if len(b) < lagBytes {
		return u, false
	}
	stale := b[lagBytes:min(len(b), lagBytes+maxStaleBytes)]
	return Upstream{LagMs: Offsets(b).At(0, -1), Lag: Offsets(b).At(1, -1), Stale: string(stale)}, true
}
