package mirror

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/replica"
)

// A partition is a mirrored partition for as long as this broker leads it.
type partition struct {
	topic  string
	key    topicpartition.ByID // in this cluster
	logger *slog.Logger
	state  atomic.Pointer[metadata.Partition]
	copier atomic.Pointer[copier]       // nil if it has none; only the link's goroutine changes it
	older  atomic.Pointer[olderRecords] // nil unless the source starts earlier; the watcher sets it
	unsent atomic.Pointer[unsentRange]  // the latest, which may be outdated; its lane sets it
	// copying, of one slot, is held while a copier reads or changes the log's end. A copier that
	// was replaced may still be appending in another lane.
	copying chan struct{}
	// steppedIn is the leader epoch in which the controller has taken a step, goneSince when the
	// source began to lack the partition, and phaseSince when this broker learned of its phase.
	// Only the link's goroutine uses them.
	steppedIn             int32
	goneSince, phaseSince time.Time

	mu struct {
		sync.Mutex
		lag     lagMeter
		failure failure
		failsIn protocol.MirrorPhase
		// problem says why the source's log cannot be copied. It is found again after a restart.
		problem protocol.MirrorProblem
		message string
		// diverged says that the logs have differed, and have not been found equal since. The link
		// has the controller store that, since the source may delete the evidence.
		diverged bool
		// flaws are stored by the controller too, when the link finds that they differ.
		flaws protocol.MirrorFlaws
		// upstreamLagMs is [protocol.Upstream.LagMs] as of the last survey.
		upstreamLagMs int64
		// batchEpoch is that of a batch which waits for a later leader epoch here.
		batchEpoch int32
		// began is the source's log start at which the log has begun, if that was within a batch.
		began int64
	}
}

func newPartition(topic string, key topicpartition.ByID, logger *slog.Logger) *partition {
	p := &partition{topic: topic, key: key, logger: logger, copying: make(chan struct{}, 1), steppedIn: -1}
	p.mu.lag.sourceEnd, p.mu.batchEpoch = -1, -1
	return p
}

// follow takes in the partition's state in newer metadata.
func (p *partition) follow(state *metadata.Partition) {
	was := p.state.Swap(state)
	if was == nil || was.Mirrored.Epoch != state.Mirrored.Epoch {
		p.phaseSince = time.Now()
	}
	p.followFlaws(was, state)
	if state.Mirrored.Diverged && (was == nil || !was.Mirrored.Diverged) && !p.hasDiverged() {
		p.halt(protocol.SourceTruncated, "An earlier leader has found that the source's log was truncated or recreated. %s", recopyRemedy)
	}
}

// leader returns the replica, in the leader epoch of the partition's state.
func (p *partition) leader(replicas *replica.Set) (replica.MirrorLeader, error) {
	r, err := replicas.Get(p.key.TopicID, p.key.Partition)
	return replica.MirrorLeader{Partition: r, Epoch: p.state.Load().LeaderEpoch}, err
}

// stopCopying removes the partition from its lane, if it is in one.
func (p *partition) stopCopying() {
	if c := p.copier.Swap(nil); c != nil {
		c.lane.remove(c)
	}
}

// fail notes an error that may pass.
func (p *partition) fail(err error) {
	phase := p.state.Load().Mirrored.Phase
	p.mu.Lock()
	if p.mu.failsIn != phase {
		p.mu.failure, p.mu.failsIn = failure{}, phase
	}
	var log bool
	p.mu.failure, log = p.mu.failure.next(err)
	p.mu.Unlock()
	if log {
		p.logger.Warn("a mirrored partition is blocked", "topic", p.topic, "partition", p.key.Partition, "phase", string(phase), "error", err.Error())
	}
}

func (p *partition) forgetFailure() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.failure = failure{}
}

// halt notes why the source's log cannot be copied.
func (p *partition) halt(problem protocol.MirrorProblem, format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	p.mu.Lock()
	was := p.mu.problem
	p.mu.problem, p.mu.message = problem, message
	p.mu.diverged = p.mu.diverged || problem == protocol.SourceTruncated
	p.mu.Unlock()
	if was != problem {
		p.logger.Error("a mirrored partition has stopped copying", "topic", p.topic, "partition", p.key.Partition, "problem", string(problem), "reason", message)
	}
}

// isHalted reports whether the partition has a problem that stops its copying.
func (p *partition) isHalted() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.problem != ""
}

func (p *partition) hasDiverged() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.diverged
}

// progress notes that the log continues the source's, and now ends at end. timestamp is that of
// the last batch that was copied, ms; -1 if none was.
func (p *partition) progress(end, sourceEnd, timestamp int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.failure, p.mu.problem, p.mu.diverged = failure{}, "", false
	p.mu.lag.observe(time.Now(), end, sourceEnd)
	p.mu.lag.copied(timestamp)
}

// observe notes the source's high watermark at a time, and the log's end.
func (p *partition) observe(at time.Time, end, sourceEnd int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.problem != "" && p.mu.problem != protocol.SourceDeleted {
		end = -1 // the logs differ, so a shorter source is no sign of having caught up
	}
	p.mu.lag.observe(at, end, sourceEnd)
}

// sourceEnd returns the source's high watermark as it was last seen, or -1.
func (p *partition) sourceEnd() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.lag.sourceEnd
}

// behindSince returns when the source was seen to have records that the log still lacks. It is zero
// if there are none, or if an error or a problem is the cause.
func (p *partition) behindSince() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.lag.mark == 0 || p.mu.failure.Err != nil || p.mu.problem != "" {
		return time.Time{}
	}
	return p.mu.lag.markedAt
}

// A lagMeter knows the last time at which the source had no record that the log lacks now. A
// failover loses what was written since.
type lagMeter struct {
	sourceEnd int64     // -1 if it was never seen
	seenAt    time.Time // when it was
	asOf      time.Time // zero if it is not known
	// While the log is behind, the source ended at mark at the time markedAt. Else mark is 0.
	mark     int64
	markedAt time.Time
}

// observe takes in that the source ended at sourceEnd at a time, and that the log ends at end.
func (m *lagMeter) observe(at time.Time, end, sourceEnd int64) {
	if at.Before(m.seenAt) {
		return
	}
	m.sourceEnd, m.seenAt = sourceEnd, at
	if m.mark > 0 && end >= m.mark {
		m.asOf, m.mark = m.markedAt, 0
	}
	switch {
	case end >= sourceEnd:
		m.asOf, m.mark = at, 0
	case m.mark == 0:
		m.mark, m.markedAt = sourceEnd, at
	}
}

// copied refines the estimate by the timestamp of a batch that was copied, ms. A producer may have
// chosen that, so it only counts between what was observed.
func (m *lagMeter) copied(timestamp int64) {
	if written := time.UnixMilli(timestamp); timestamp >= 0 && m.mark > 0 && written.After(m.asOf) && written.Before(m.markedAt) {
		m.asOf = written
	}
}
