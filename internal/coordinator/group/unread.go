package group

import (
	"cmp"
	"slices"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/capacity"
)

// A consumer that has lost its offset begins at the end by default, and skips what it had not
// read. So unless offsets.retention.minutes is set, a group keeps its expired offsets while it has
// unread records. Such groups are the first to go when memory is scarce.

// MeasureLogs is the task to find the ranges of these partitions. Its result is [LogRanges].
type MeasureLogs map[topicpartition.ByName]bool

// LogRanges is the operation that has the result of [MeasureLogs]. It is not nil, and lacks the
// partitions whose leader has not responded.
type LogRanges map[topicpartition.ByName]LogRange

// A LogRange has the offsets that consumers can read: from the log start offset to below the high
// watermark.
type LogRange struct{ Start, End int64 }

// ReportEvicted is the task to log that these groups have lost their offsets for lack of memory,
// although they may have unread records.
type ReportEvicted struct{ Groups []string }

// An expiryPass is the state of one pass of [Machine.expire].
type expiryPass struct {
	logs    LogRanges
	unknown MeasureLogs // the partitions that were needed, and that logs lacks
	kept    []keptGroup
}

// A keptGroup has outlived offsets.retention.minutes.
type keptGroup struct {
	id       string
	commitMs int64 // of its latest expired offset
}

// keepUnread reports whether a group keeps its expired offsets, and notes that in the pass. It
// keeps all or none: a partition that was read to its end may get records before the group returns.
func (m *Machine) keepUnread(pass *expiryPass, due []offsetKey) (keep bool) {
	if !m.settings.KeepsUnreadOffsets {
		return false
	}
	kept := keptGroup{id: due[0].group}
	_, isReplay := m.image.ReplayedGroup(kept.id)
	for _, k := range due {
		o, _ := m.offsets.get(k)
		kept.commitMs = max(kept.commitMs, o.commitMs)
		// A commit that names its own retention gets it. A missing partition has no records.
		if t := m.image.TopicByName(k.topic); o.expireMs >= 0 || t == nil || int(k.partition) >= t.PartitionCount() {
			continue
		}
		at := topicpartition.ByName{Topic: k.topic, Partition: k.partition}
		log, known := pass.logs[at]
		if !known {
			pass.unknown[at] = true
		}
		// An offset outside the log is worth nothing, since its consumer resets in any case.
		hasUnread := log.Start <= o.offset && o.offset < log.End
		// A replay without its offset begins at the log start, and would repeat jobs.
		hasReplayed := isReplay && log.Start < o.offset
		keep = keep || !known || hasUnread || hasReplayed
	}
	if keep {
		pass.kept = append(pass.kept, kept)
	}
	return keep
}

// scarcityInterval is how often a machine with kept groups looks whether memory is scarce. The
// tracker is the node's, so the groups of another machine may have filled it.
const scarcityInterval = 5 * time.Second

// setKept replaces the kept groups with those of a pass.
func (m *Machine) setKept(kept []keptGroup) {
	slices.SortStableFunc(kept, func(a, b keptGroup) int { return cmp.Compare(a.commitMs, b.commitMs) })
	if m.kept = kept; len(kept) > 0 {
		m.timers.Set(timer{kind: scarcityTimer}, m.now)
	}
}

// evictKept expires kept groups, the oldest first, while the memory for groups is scarce. Health
// warns from there on, and claims are refused only later. So kept groups cause neither.
func (m *Machine) evictKept() {
	var evicted []string
	next := scarcityInterval
	for len(m.kept) > 0 && m.charges.account.IsScarce(capacity.Groups) {
		if len(m.out.Records) >= sweepPart {
			next = time.Millisecond // after these records are appended
			break
		}
		id := m.kept[0].id
		m.kept = m.kept[1:]
		// A group that has returned since the last pass has no offset that is due.
		m.expireGroup(id, func([]offsetKey) bool {
			evicted = append(evicted, id)
			return false
		})
		m.chargeTouched(true)
	}
	if len(evicted) > 0 {
		m.out.Tasks = append(m.out.Tasks, ReportEvicted{evicted})
	}
	if len(m.kept) > 0 {
		m.timers.Set(timer{kind: scarcityTimer}, m.now.Add(next))
	}
}
