package replica

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/metadata"
	"ottla/internal/storage"
)

// A leader cannot compare its log with one that has neither records nor a leader epoch. Without
// durable acks, or in an earlier release, a power failure may have kept a trim on one replica and
// taken the trimmed records on all. The leader has then given their offsets to other records, which
// that replica's log start would delete.
//
// So such a follower first probes: it fetches from offset 0, which claims nothing, and learns the
// leader's log start offset. Mostly that is its own, as in a topic whose records have all expired.

// mustProbe reports whether a replica begins the leader epoch of target with a probe. A member of a
// leader recovery does not: nothing was committed without it, and the partition may depend on its
// log end. Neither does a tiered log, whose start is the same for all replicas.
func (p *Partition) mustProbe(log *storage.Log, target *metadata.Partition) bool {
	start := log.StartOffset()
	return start > 0 && start == log.End().Offset && log.Epochs().Latest() == storage.UnknownEpoch && !log.Remote().IsTiered() &&
		!p.isMember(target)
}

// endProbe handles the response to a probe. It returns errFetchAgain if that has succeeded.
func (g *following) endProbe(ctx context.Context, rp *kmsg.FetchResponseTopicPartition) (err error) {
	start := FoundOffset{Offset: rp.LogStartOffset}
	if start.Offset < 0 { // Apache Kafka sends none with OFFSET_OUT_OF_RANGE
		if start, err = g.listOffset(ctx, EarliestTimestamp); err != nil {
			return err
		}
	}
	if err := g.p.resetEmptyLog(g.epoch, start.Offset); err != nil {
		return err
	}
	return errFetchAgain
}

// resetEmptyLog ends a probe. The log starts again at the leader's log start if that is lower.
func (p *Partition) resetEmptyLog(epoch int32, leaderStart int64) error {
	p.following <- struct{}{}
	defer func() { <-p.following }()
	log, err := p.follower(epoch)
	if err != nil || !p.probing.Load() {
		return err
	}
	if 0 <= leaderStart && leaderStart < log.StartOffset() {
		if err := p.watermarks.truncateLog(log, truncation{reason: startMoved, offset: leaderStart, restart: true}); err != nil {
			return err
		}
	}
	p.probing.Store(false)
	return nil
}
