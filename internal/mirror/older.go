package mirror

import (
	"context"
	"fmt"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
	"ottla/internal/replica"
)

// A log start never moves back here, and a tiered ottla source can undelete records. So a copy that
// began while they were deleted lacks them, as does one whose retention has deleted them too. A
// failover would lose them, and a promotion is refused.
//
// That the source starts earlier proves nothing, since each side deletes whole segments of its own.
// The copy lacks a record only if its retention would keep it. So the source is asked for the first
// record that is young enough.

// olderRecords is the result of that question for one partition.
type olderRecords struct {
	olderQuestion
	at   time.Time // of the response
	from int64     // the first offset that the copy lacks; -1 if it lacks none
	// failed says that the source has responded with an error.
	failed bool
}

// An olderQuestion is all that the result depends on, except the time.
type olderQuestion struct {
	sourceStart, start int64
	retention          time.Duration // of the copy; negative for no limit
}

// olderInterval is the least time between two questions about a partition. Each may make the source
// read its object store.
const olderInterval = time.Minute

// questionFor returns what to ask the source about a partition. due is false if there is nothing
// new to ask, or if the copy's size may explain its start. A final question is never put off.
func (w *watcher) questionFor(p *partition, found *survey, final bool) (q olderQuestion, due bool) {
	state := p.state.Load()
	_, sp, surveyErr := found.find(p.topic, p.key.Partition, state.Mirrored)
	leader, replicaErr := p.leader(w.o.Replicas)
	if surveyErr != nil || replicaErr != nil || !state.Mirrored.In(protocol.PhaseMirroring) {
		return q, false
	}
	log, _, leads := leader.Leadership()
	if !leads {
		return q, false
	}
	c := log.Config()
	q = olderQuestion{sourceStart: sp.start, start: leader.LogStartOffset(), retention: c.Retention}
	// Retention by size leaves at least that size, until compaction or tiered storage reduces it.
	atSizeLimit := c.RetentionBytes >= 0 && (c.CleanupCompact || c.Remote || log.Size() >= c.RetentionBytes)
	if q.sourceStart >= q.start || !c.CleanupDelete || atSizeLimit {
		p.older.Store(nil)
		return q, false
	}
	last := p.older.Load()
	return q, final || last == nil || time.Since(last.at) >= olderInterval && (last.olderQuestion != q || last.from >= 0 || last.failed)
}

// findOlder notes which of some partitions lack records that the source has before their start.
func (w *watcher) findOlder(ctx context.Context, partitions map[topicpartition.ByID]*partition, found *survey, final bool) {
	questions, byRetention := map[*partition]olderQuestion{}, map[time.Duration]map[topicpartition.ByID]*partition{}
	for key, p := range partitions {
		q, due := w.questionFor(p, found, final)
		if !due {
			continue
		}
		if byRetention[q.retention] == nil {
			byRetention[q.retention] = map[topicpartition.ByID]*partition{}
		}
		questions[p], byRetention[q.retention][key] = q, p
	}
	for retention, asked := range byRetention {
		kept, _, err := w.surveyOf(ctx, asked, firstKept(retention), logEnd)
		if err != nil { // the next look tries again
			return
		}
		for _, p := range asked {
			older := olderRecords{olderQuestion: questions[p], at: time.Now(), from: -1}
			switch _, sp, err := kept.find(p.topic, p.key.Partition, p.state.Load().Mirrored); {
			case err != nil: // the last result stands until the next attempt
				older.failed = true
				if last := p.older.Load(); last != nil {
					older.from = last.from
				}
			case sp.start < older.start:
				older.from = sp.start
			}
			p.older.Store(&older)
		}
	}
}

// firstKept is the first offset that a retention keeps now, in place of the log start offset.
func firstKept(retention time.Duration) bound {
	if retention < 0 {
		return logStart
	}
	return bound{max(time.Now().Add(-retention).UnixMilli(), 0), replica.ReadUncommitted, logStart.field}
}

// describeOlder adds a problem to a row if the copy lacks older records.
func (p *partition) describeOlder(row *protocol.MirrorPartition) {
	if older := p.older.Load(); older != nil && older.from >= 0 {
		row.Problem, row.Message = protocol.OlderAtSource, fmt.Sprintf("The source has the offsets %d to %d, which this copy lacks although its retention "+
			"would keep them, as after `ottla tier undelete` there. A failover loses them. Delete the topic here to copy it again.", older.from, older.start-1)
	}
}
