//go:build slow

package system

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"ottla/internal/observe/health"
)

// The oracle knows what clients were told and what administrators have allowed. It knows nothing of
// segments, epochs or stores. Every reading, from whichever replica, has to show each acknowledged
// record at its offset, once, unaltered, and hidden exactly if its transaction was aborted. A
// record may be missing only if
//
//   - it lies below the log start, and a later DeleteRecords or a retention in force allowed that;
//   - or its topic was compacted at some time, and it is aborted, superseded or an old tombstone.
//
// A mirrored partition has copies of its source's entries, and is judged like any other. What its
// source may have removed, it may lack too. See mirrored_test.go.

// Bounds of the bytes that a record takes in a log, with its share of batch headers and markers.
const smallestRecord, largestRecord = 40, 400

// A violation is a broken invariant.
type violation struct{ kind, detail string }

func violationf(kind, format string, a ...any) *violation {
	return &violation{kind, fmt.Sprintf(format, a...)}
}

// judge returns the first violation in the history, or nil. All clients have ended.
func (h *history) judge() *violation {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, line := range h.warnings {
		if h.isFalseAlarm(line) {
			return violationf("false-alarm", "no disk was damaged, but a node logs: %s", line)
		}
	}
	// A transaction spans partitions, so all outcomes are learned before any is checked.
	for _, check := range []func(*partition, reading) *violation{h.learn, checkOffsets, checkLogStart, checkNoneMissing, checkLastValues, checkMirroredEnd} {
		for _, p := range h.partitions {
			for _, r := range p.readings {
				if !r.began.After(h.lastVolatileLoss) || p.unclean || p.deleted {
					continue
				}
				if v := check(p, r); v != nil && !h.excuses(p, v) {
					v.detail = fmt.Sprintf("node %d as leader of %v: %s", r.leader, p, v.detail)
					return v
				}
			}
		}
	}
	for _, p := range h.partitions {
		if v := cmp.Or(h.checkAgreement(p), h.checkSameBatches(p)); v != nil {
			return v
		}
	}
	for _, t := range h.tables {
		if v := t.judge(); v != nil {
			return v
		}
	}
	return nil
}

// corruptionWords are in each report of corrupt records, and of a corrupt file that is repaired.
var corruptionWords = regexp.MustCompile(`foundBy=|\(check the disk\)`)

// isFalseAlarm reports whether a line of a node's log reports corruption that nothing explains. A
// disk that fails is unreadable indeed. The history is locked.
func (h *history) isFalseAlarm(line string) bool {
	explained := h.damaged || strings.Contains(line, syscall.EIO.Error()) || h.deletesInPlace && strings.Contains(line, "segment is missing")
	return corruptionWords.MatchString(line) && !explained
}

// excuses reports whether damage beyond the budget explains a violation in a partition.
func (h *history) excuses(p *partition, v *violation) bool {
	if !slices.Contains(h.overdrawn, wholeDisk) && (p.index > 0 || !slices.Contains(h.overdrawn, p.topicName)) {
		return false
	}
	if v.kind == "lost" && !h.undetectable && !h.reportsLoss(p) && !h.removesDamagedReplica(p) {
		v.kind = "unreported-loss"
		return false
	}
	return true
}

// reportsLoss reports whether the health of a node has said that a partition lacks records. A log
// line is not a report. Health names only the first few partitions of a problem.
func (h *history) reportsLoss(p *partition) bool {
	named := regexp.MustCompile(`\b` + regexp.QuoteMeta(p.String()) + `\b| and \d+ more`)
	return slices.ContainsFunc(h.lossReports, named.MatchString)
}

// removesDamagedReplica reports whether a reassignment of a partition has left out a node whose
// disk was damaged. The report of a loss is deleted with the replica that has found it.
func (h *history) removesDamagedReplica(p *partition) bool {
	return slices.ContainsFunc(h.reassignments, func(s step) bool {
		isLeftOut := func(id int32) bool { return !slices.Contains(s.ids("replicas"), id) }
		return s.text("topic") == p.topicName && slices.ContainsFunc(h.damagedNodes, isLeftOut)
	})
}

// noteLossReports keeps what the health of the nodes says about lost records, once a disk was
// damaged. A report ends when retention has deleted the offsets, so each reading calls this.
func (r *run) noteLossReports() {
	if !get(r.history, func() bool { return r.history.damaged }) {
		return
	}
	for _, m := range r.machines {
		for _, p := range m.problems() {
			isLoss := p.Kind == health.IncompleteLeader || p.Kind == health.Truncated || p.Kind == health.CorruptRecords
			r.history.update(func() {
				if isLoss && !slices.Contains(r.history.lossReports, p.Means) {
					r.history.lossReports = append(r.history.lossReports, p.Means)
				}
			})
		}
	}
}

// learn takes from a reading the offsets and outcomes that producers were not told.
func (h *history) learn(_ *partition, r reading) *violation {
	for _, s := range r.sightings {
		if s.offset < 0 {
			s.offset, s.placed = s.at, r.ended
		}
		switch {
		case s.refused:
			return violationf("error-code", "%v is read, but the response said that it is not stored", s.entry)
		case s.hidden:
		case s.outcome() == aborted:
			return violationf("aborted-read", "%v is read as committed, but no commit was sent", s.entry)
		case s.outcome() == undecided:
			s.txn.outcome = committed
		}
	}
	return nil
}

// checkOffsets finds records that moved, were written twice, or are hidden though committed.
func checkOffsets(p *partition, r reading) *violation {
	for _, s := range r.sightings {
		// A partition may forget a producer whose records were deleted, and append a retry again.
		if s.at != s.offset && s.idempotent && min(s.at, s.offset) >= p.highestLogStart() {
			return violationf("duplicate", "%v is also at offset %d", s.entry, s.at)
		}
		if s.hidden && s.outcome() == committed {
			return violationf("committed-hidden", "%v is committed, but listed as aborted", s.entry)
		}
	}
	return nil
}

// checkLogStart finds records that are below the log start without permission.
func checkLogStart(p *partition, r reading) *violation {
	for _, e := range slices.Backward(p.entries) {
		if e.isPlacedBy(r.began) && e.offset < r.logStart && !e.mayBeDeleted(r.ended) && !e.mayBeCompacted(r.ended) {
			return violationf("deleted", "the log starts at %d, but nothing allowed %v to be deleted", r.logStart, e)
		}
	}
	return nil
}

// checkNoneMissing finds gaps in a reading, and a log that ends too early.
func checkNoneMissing(p *partition, r reading) *violation {
	for _, e := range p.entries {
		if !e.isPlacedBy(r.began) || e.offset < r.from || e.offset >= r.to && !r.whole {
			continue
		}
		switch s, ok := r.at(e.offset); {
		case ok && s.entry != e:
			return violationf("lost", "%v was replaced by record %d", e, s.id)
		case !ok && !e.mayBeCompacted(r.ended) && !e.mayBeBeyondRepair(r.ended):
			return violationf("lost", "%v is missing from offsets %d to %d", e, r.from, r.to)
		}
	}
	return nil
}

// mayBeBeyondRepair reports whether a replica may skip a record as corrupt that the others were
// allowed to delete.
func (e *entry) mayBeBeyondRepair(now time.Time) bool {
	h := e.partition.topic.history
	return h.damaged && e.mayBeDeleted(now) && h.reportsLoss(e.partition)
}

// checkLastValues finds keys whose last value in the log is one that was replaced or deleted. As in
// Kafka, only a reader that takes less than delete.retention.ms is sure to see all tombstones.
func checkLastValues(p *partition, r reading) *violation {
	if !r.whole || r.ended.Sub(r.began) >= p.topic.deleteRetention() {
		return nil
	}
	last := map[string]sighting{}
	for _, s := range r.sightings {
		if !s.hidden {
			last[s.key] = s
		}
	}
	for _, e := range p.entries {
		if s, ok := last[e.key]; ok && !s.tombstone && e.isPlacedBy(r.began) && e.offset > s.at && e.outcome() == committed && !e.mayBeCompactedAtSource(r.ended) {
			return violationf("resurrected", "%v is the last of its key, but %v came later", s.entry, e)
		}
	}
	return nil
}

// at returns the record that a reading has at an offset.
func (r reading) at(offset int64) (sighting, bool) {
	i, ok := slices.BinarySearchFunc(r.sightings, offset, func(s sighting, offset int64) int { return cmp.Compare(s.at, offset) })
	if !ok {
		return sighting{}, false
	}
	return r.sightings[i], true
}

func (p *partition) highestLogStart() (start int64) {
	for _, r := range p.readings {
		start = max(start, r.logStart)
	}
	return start
}

func (e *entry) isPlacedBy(t time.Time) bool { return e.offset >= 0 && !e.placed.After(t) }

// mayBeDeleted reports whether anything has allowed the log start to pass a record by now.
func (e *entry) mayBeDeleted(now time.Time) bool {
	p, settings := e.partition, e.partition.topic.settings
	trims := func(t *trimRequest) bool { return e.offset < t.offset && !e.sent.After(t.sent) }
	if slices.ContainsFunc(p.trims, trims) || e.mayBeDeletedAtSource(now) {
		return true
	}
	// Switching tiered storage off deletes whatever only the store has.
	for _, a := range settings["remote.storage.enable"].values[1:] {
		if a.value == "false" && !e.sent.After(a.lastInForce(now)) {
			return true
		}
	}
	if !p.topic.everHadPolicy("delete") {
		return false
	}
	for _, a := range settings["retention.ms"].values {
		if limit := number(a.value); limit >= 0 && a.lastInForce(now).Sub(e.retainedSince()).Milliseconds() >= limit {
			return true
		}
	}
	for _, a := range settings["retention.bytes"].values {
		if limit := number(a.value); limit >= 0 && e.mostBytesAfter(a.lastInForce(now)) >= limit {
			return true
		}
	}
	return false
}

// mostBytesAfter returns an upper bound of the bytes that followed a record in its log at a time.
func (e *entry) mostBytesAfter(t time.Time) (bytes int64) {
	for _, other := range e.partition.entries {
		if !other.sent.After(t) && (other.offset < 0 || other.offset > e.offset) {
			bytes += largestRecord + int64(other.valueBytes)
		}
	}
	return bytes
}

// mayBeCompacted reports whether compaction may have removed a record by now.
func (e *entry) mayBeCompacted(now time.Time) bool {
	if e.mayBeCompactedAtSource(now) {
		return true
	}
	if !e.partition.topic.everHadPolicy("compact") {
		return false
	}
	if e.outcome() != committed || e.tombstone && now.Sub(e.sent) >= e.partition.topic.deleteRetention() {
		return true
	}
	return slices.ContainsFunc(e.partition.entries, func(later *entry) bool {
		mayFollow := later.offset > e.offset || later.offset < 0 || !later.idempotent
		return later.key == e.key && (mayFollow || later.isRepeatedAfter(e.offset)) && later.outcome() != aborted && !later.sent.After(now)
	})
}

// isRepeatedAfter reports whether a trimmed record was read again beyond an offset. As in
// checkOffsets, the partition may have forgotten its producer and appended a retry.
func (e *entry) isRepeatedAfter(offset int64) bool {
	return e.offset < e.partition.trimmedTo() && slices.ContainsFunc(e.partition.readings, func(r reading) bool {
		return slices.ContainsFunc(r.sightings, func(s sighting) bool { return s.entry == e && s.at > offset })
	})
}

// deleteRetention returns the topic's delete.retention.ms, which no step changes.
func (t *topic) deleteRetention() time.Duration {
	return cmp.Or(time.Duration(t.spec.int("delete.retention.ms"))*time.Millisecond, tombstonesStay)
}

func (t *topic) everHadPolicy(policy string) bool {
	return slices.ContainsFunc(t.settings["cleanup.policy"].values, func(a *assignment) bool { return strings.Contains(a.value, policy) })
}

func number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	must(err)
	return n
}
