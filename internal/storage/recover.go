package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/leaderepoch"
	"ottla/internal/storage/segment"
)

// The suffixes of Kafka's files beside those of package segment, behind a segment's base offset or
// its other suffix.
const (
	snapshotSuffix = segment.SnapshotSuffix
	deletedSuffix  = ".deleted" // renamed, to be removed after file.delete.delay.ms
)

// OpenLog opens the log in o.Path, recovering it from whatever a crash, a disk or another broker
// left there, or makes an empty one. What it does for each kind of damage is the table of
// TestRecovery; the principles: bytes that were never whole are quarantined; bad batches
// with good ones behind are taken out into a .torn file; what can be derived from the log (indexes,
// producer state, leader epochs) is; whole segments that do not belong are quarantined too. An
// error means that the disk itself failed, or has no room.
func OpenLog(o LogOptions) (*Log, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.home == nil {
		o.home = &home{cache: segment.NewCache(0, o.Logger), scans: newScans(), exporting: make(chan struct{}, 1), disk: o.Disk, flushClass: iosched.Metadata}
		o.home.fs = o.home.cache.FS(o.FS)
		if !o.keepQuarantine {
			o.home.quarantineRetention = cmp.Or(o.QuarantineRetention, DefaultQuarantineConfig().Retention)
		}
		o.home.health.path, o.home.health.onFailure = o.Path, o.OnFailure
		o.home.janitor.fs, o.home.janitor.logger = o.home.fs, o.Logger
		o.home.parent.init(o.home.fs, filepath.Dir(o.Path))
	}
	l := &Log{
		home: o.home, path: o.Path, name: filepath.Base(o.Path), tp: topicpartition.ByName{Topic: o.Topic, Partition: o.Partition},
		flushing: make(chan struct{}, 1), identifying: make(chan struct{}, 1),
		logger: o.Logger.With("topic", o.Topic, "partition", o.Partition),
	}
	l.initParts()
	l.config.Store(&o.Config)
	l.durable.Store(Position{Pos: -1})
	l.compaction.compactedTo.Store(o.CleanedTo)
	made, err := l.parent.makeChild(l.fs, l.path)
	if err != nil {
		return nil, fmt.Errorf("make log directory: %w", err)
	}
	if made || !o.Clean && o.RecoveryPoint == 0 { // what was never flushed need not have a durable identity
		l.dir.unsynced.Store(unsyncedIdentity)
	}
	r := &recovery{l: l, clean: o.Clean, point: o.RecoveryPoint, recorded: o.RecoveryPoint, lastBatch: record.Header{BaseOffset: -1},
		cleaned: o.CleanedTo, start: o.StartOffset, checkpointed: o.StartOffset, trusted: math.MaxInt64}
	if r.thorough = o.thorough; o.Clean || r.thorough {
		r.point = math.MaxInt64
	}
	began := time.Now()
	if err := r.run(&o); err != nil {
		for _, s := range r.segments {
			s.Drop()
		}
		l.producers.release()
		return nil, fmt.Errorf("recover %s in %s: %w", l.tp, o.Path, err)
	}
	r.finishEpochs(o.journaledTo)
	l.recovered = min(l.End().Offset, l.DoubtedFrom())
	l.foundFlushed = l.flushedTo()
	l.compaction.load(o.CleanedTo)
	r.listQuarantine(began, o.highWatermark)
	return l, nil
}

// makeChild makes a log's directory if it is not there. It is durable once the log's identity is.
func (p *parentDir) makeChild(fsys vfs.FS, path string) (made bool, err error) {
	if _, err := fsys.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		p.made.Add(1) // by an earlier process, which need not have synced it
		return false, err
	}
	err = fsys.MkdirAll(path, 0o755)
	p.made.Add(1)
	return true, err
}

// A recovery is one run of OpenLog. Nobody else has the log yet, so it takes no lock.
type recovery struct {
	l     *Log
	clean bool
	point int64 // recovery point; math.MaxInt64 if the log was closed
	// recorded is the recovery point as the checkpoint has it.
	recorded int64
	rewrite  int64 // see rewriteFrom
	// cleaned is the offset up to which a cleaner has compacted the log. Below it the recovery
	// point may be missing, and gaps are still no loss.
	cleaned int64

	thorough bool // see LogOptions

	found    []foundSegment
	segments []*segment.Segment
	producerFiles
	trusted       int64             // producer snapshots behind this offset are void: a marker may be lost there
	checkpointed  int64             // the log start offset that the checkpoint's guard vouches for
	start         int64             // that, or the segment list's if it is higher
	ranges        []integrity.Range // that this start has found, or an earlier one
	lost          []integrity.Span  // those among them that are lost segments, found by this start
	savedEpochs   leaderepoch.Cache // as the leader-epoch checkpoint has them
	epochsTrust   trust             // of that checkpoint
	lastBatch     record.Header     // the last one that was read; its base offset is -1 if none was
	tooHigh       *record.Header    // the last batch of the segment before, if its epoch was above the next one's
	lostTo        int64             // the end of whole last batches that were truncated as corrupt; 0 if none were
	deriveEpochs  bool              // from all batches
	rewriteEpochs bool              // their checkpoint is corrupt, or lacks its guard
	wrongEpochs   bool              // a batch is of an older epoch than the checkpoint says
}

// A foundSegment is a .log file in the log's directory.
type foundSegment struct {
	segment.Files
	size     int64
	modified int64 // ms since 1970
	hasTxns  bool  // a transaction index is beside it
}

func (r *recovery) run(o *LogOptions) error {
	if err := r.topicID(o.TopicID); err != nil {
		return err
	}
	if err := r.files(); err != nil {
		return err
	}
	if err := r.epochs(); err != nil {
		return err
	}
	r.verifyStart(o)
	r.trustCheckpoint()
	r.rewrite = r.rewriteFrom(o)
	end, err := r.openSegments()
	if err == nil && r.wrongEpochs {
		err = r.rebuildEpochs()
	}
	if err != nil {
		return err
	}
	if end >= o.StartOffset {
		return r.finish(o, end)
	}
	r.l.logger.Warn("log ends below its start, quarantining its segments", "logEndOffset", end, "logStartOffset", o.StartOffset)
	for _, s := range r.segments {
		if err := r.quarantineSegment(s.Files); err != nil {
			return err
		}
		s.Drop()
	}
	r.segments = nil
	if err := r.finish(o, o.StartOffset); err != nil {
		return err
	}
	return r.l.dir.syncNames() // from now on only the new segment's name says where the log begins
}

// topicID reads the topic's id, or takes the one the caller knows where there is none to be read.
func (r *recovery) topicID(known uuid.UUID) error {
	id, trust, err := readGuardedTopicID(r.l.fs, r.l.path)
	if c, ok := errors.AsType[*CorruptError](err); ok {
		r.l.logger.Warn("partition.metadata is corrupt", "reason", c.Reason)
	} else if err != nil {
		return err
	}
	r.l.topicID = id
	if trust == unverified { // until AdoptTopicID confirms it
		r.l.integrity.update((*integrity.State).MarkTopicIDUnverified)
	} else if r.needsGuard(partitionMetadataFile, trust) {
		r.l.dir.unsynced.Or(unsyncedIdentity | unsyncedTopicID)
	}
	if id.IsZero() {
		r.l.topicID = known
		r.l.dir.unsynced.Or(unsyncedTopicID)
		if !known.IsZero() {
			r.l.dir.unsynced.Or(unsyncedIdentity)
		}
	}
	return nil
}

// files sorts out what lies in the directory: it ends what a crash interrupted, and lists segments
// and snapshots.
func (r *recovery) files() error {
	entries, err := r.l.fs.ReadDir(r.l.path)
	if err != nil {
		return fmt.Errorf("list log directory: %w", err)
	}
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return isSegmentList(e.Name()) }) {
		if err := r.loadSegmentList(); err != nil {
			return err
		}
	}
	changed, err := r.interrupted(entries)
	if err == nil && changed {
		entries, err = r.l.fs.ReadDir(r.l.path)
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		if base, suffix, ok := segment.ParseName(e.Name()); ok && suffix == segment.LogSuffix && !e.IsDir() {
			info, err := e.Info()
			if err != nil {
				return fmt.Errorf("stat %s: %w", e.Name(), err)
			}
			r.found = append(r.found, foundSegment{Files: r.l.segments.files(base), size: info.Size(), modified: info.ModTime().UnixMilli()})
		}
	}
	if r.l.binding.token.Store(findBinding(entries)); r.l.committer != nil && r.l.binding.token.Load() == 0 {
		r.l.dir.unsynced.Or(unsyncedIdentity)
	}
	if err := r.l.integrity.load(entries, r.clean); err != nil {
		return err
	}
	r.ranges = slices.Clone(r.l.Integrity().Ranges)
	r.l.remote.marked.Store(slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == remoteFile }))
	if err := r.findLostSegments(); err != nil {
		return err
	}
	for _, e := range entries {
		path := filepath.Join(r.l.path, e.Name())
		r.producerFiles.note(e.Name())
		switch base, suffix, _ := segment.ParseName(e.Name()); suffix {
		case segment.IndexSuffix, segment.TimeIndexSuffix, segment.TxnIndexSuffix, segment.TxnChecksumSuffix, segment.AnchorSuffix:
			i, ok := slices.BinarySearchFunc(r.found, base, func(f foundSegment, base int64) int { return cmp.Compare(f.Base, base) })
			if ok {
				r.found[i].hasTxns = r.found[i].hasTxns || suffix == segment.TxnIndexSuffix || suffix == segment.TxnChecksumSuffix
			} else if err := r.l.fs.Remove(path); err != nil {
				return fmt.Errorf("remove index without a segment: %w", err)
			}
		default:
			if e.Name() == movedFile {
				b, err := vfs.ReadFile(r.l.fs, path)
				if err != nil {
					return fmt.Errorf("read where %s was moved to: %w", r.l.tp, err)
				}
				if r.l.movedTo, err = uuid.Parse(strings.TrimSpace(string(b))); err != nil {
					r.l.logger.Warn("cannot read which log directory the partition was moved to", "path", path, "error", err.Error())
					r.l.movedTo = uuid.Random() // to none that is here
				}
			}
		}
	}
	return nil
}

// rewriteFrom returns an offset below which no failed fsync has left records in the page cache
// only, apart from the recovery point.
//
// A producer snapshot is written after the records below it are synced, and is all that a broker's
// metadata log has to go by. A replay has synced the journaled records, unless the journal had
// gaps.
func (r *recovery) rewriteFrom(o *LogOptions) (offset int64) {
	if o.reopened {
		return math.MaxInt64
	}
	if n := len(r.snapshots); n > 0 {
		offset = r.snapshots[n-1]
	}
	if r.l.Integrity().Incomplete {
		return offset
	}
	return max(offset, o.journaledTo)
}

// openSegments opens the segments in order, and returns the log end offset. Those that were sealed
// are taken as they are. What follows is checked from the recovery point on, and is sealed later.
func (r *recovery) openSegments() (end int64, err error) {
	sealed := r.sealed()
	for i, f := range r.found {
		if i > 0 {
			keep, err := r.join(f, end)
			if err != nil {
				return 0, err
			}
			if !keep {
				continue
			}
		}
		if i < sealed {
			end, err = r.openSegment(i, true)
			if last := len(r.segments) - 1; err == nil && r.segments[last].LacksAborted {
				sealed, r.segments = i, r.segments[:last] // only an active segment's index can be completed
			}
		}
		if i >= sealed {
			end, err = r.openSegment(i, false)
		}
		if err != nil {
			return 0, err
		}
	}
	return end, nil
}

// sealed returns how many of the segments are known to have been sealed. A flush seals those before
// the one in which the recovery point then lies. Up to the very base of that one it may have been
// the flush before the roll.
//
// An empty segment proves nothing: it may be what a failed roll left, and the one before it took
// the appends behind its base.
func (r *recovery) sealed() int {
	if r.thorough {
		return 0
	}
	for i, f := range slices.Backward(r.found) {
		if f.Base < r.point && (f.size > 0 || r.clean) {
			return i
		}
	}
	return 0
}

// join compares a segment with the end of the log before it, and reports whether it belongs to the
// log. Else it was quarantined.
func (r *recovery) join(f foundSegment, end int64) (keep bool, err error) {
	reason := ""
	switch gap := f.Base - end; {
	case gap < 0:
		reason = "it overlaps the one before"
	case gap == 0 || gap > math.MaxInt32 || f.Base <= r.cleaned: // the last two are what a roll and compaction leave
		return true, nil
	case r.knownMissing(end, f.Base):
		return true, nil
	case end >= r.point:
		reason = "records before it were not durable yet, and are lost"
	case r.mayBeCompacted(end, f.Base):
		return true, nil
	default:
		r.noteLost(r.segments[len(r.segments)-1].Base, end, f.Base)
		return true, nil
	}
	r.l.logger.Warn("quarantining a segment", "segment", f.Path(segment.LogSuffix), "logEndOffset", end, "reason", reason)
	return false, r.quarantineSegment(f.Files)
}

// openSealed takes a segment whose records are known to be on the disk without reading it again,
// except for the last stretch, to see whether it reaches the next segment at offset next.
func (r *recovery) openSealed(f foundSegment, next int64) (end int64, err error) {
	s, err := segment.Open(f.Files, r.l.cache, f.size, next, f.hasTxns)
	if err != nil {
		return 0, err
	}
	r.segments = append(r.segments, s)
	if f.size == 0 {
		return hiddenEnd(f, nil, next)
	}
	p, err := s.Pin()
	if err != nil {
		return 0, err
	}
	defer s.Drop() // a log may have many, and nobody reads them yet
	defer p.Release()
	if r.deriveEpochs {
		r.readEpochs(p)
	}
	if end, ok := p.End(); ok {
		return end, nil
	}
	return hiddenEnd(f, p, next)
}

// openActive opens the segment with index i in r.found, which may end anywhere.
func (r *recovery) openActive(i int) (end int64, err error) {
	f := r.found[i]
	o := segment.Recovery{
		Files: f.Files, Cache: r.l.cache, Interval: r.l.Config().IndexInterval, Size: f.size,
		From: r.point, Durable: r.point, RewriteFrom: r.rewrite, Batch: r.noteEpoch,
	}
	if r.deriveEpochs || r.thorough {
		o.From = 0
	}
	o.Before, r.tooHigh = r.tooHigh, nil
	if before := r.lastBatch; o.Before == nil && before.BaseOffset >= 0 && before.BaseOffset < f.Base {
		o.Before = &before
	}
	if i == len(r.found)-1 { // the recovery point tells whether the last one has lost its end
		o.Next, o.Missing, o.Lost = r.recorded, r.knownMissing, func(to int64) { r.lostTo = to }
		o.TrustsGap = func(due int64, h *record.Header) bool {
			return h.NextOffset() <= r.recorded || r.knownMissing(due, h.BaseOffset)
		}
	} else { // a crash may have taken its end too, and it then becomes the last one
		next := r.found[i+1]
		o.Next = next.Base
		o.TrustsGap = func(due int64, h *record.Header) bool {
			return h.NextOffset() <= max(r.point, r.cleaned) || r.knownMissing(due, h.BaseOffset) || r.mayBeCompacted(due, h.BaseOffset)
		}
		if o.After, err = next.FirstHeader(next.size); err != nil {
			return 0, fmt.Errorf("read the first batch of a segment: %w", err)
		}
	}
	a, end, damage, err := segment.Recover(o)
	if err != nil {
		return 0, err
	}
	a.Drop() // a log may have many
	if a.LacksAborted {
		// The producers are followed from the snapshot at the segment's base on: so the aborted
		// transactions are found again.
		r.l.logger.Warn("transaction index is corrupt, building it from the log", "segment", f.Path(segment.LogSuffix))
		r.snapshots = slices.DeleteFunc(r.snapshots, func(offset int64) bool { return offset > f.Base })
	}
	r.segments = append(r.segments, a.Segment)
	for _, d := range damage {
		if d.LeaderEpoch > 0 { // the next segment's first batch is checked against it
			r.tooHigh = &record.Header{LeaderEpoch: d.LeaderEpoch}
		}
		found := r.l.integrity.rangeOf(f.Base, d, integrity.Recovery)
		if r.ranges = append(r.ranges, found); r.l.integrity.mayHideMarker(found) { // the replay has to see which transactions were open there
			r.trusted = min(r.trusted, d.From)
		}
	}
	return end, nil
}

// finish puts the log together once its segments are sound.
func (r *recovery) finish(o *LogOptions, end int64) error {
	l := r.l
	now := time.Now().UnixMilli()
	if len(r.segments) == 0 || r.segments[len(r.segments)-1].Active() == nil {
		s, err := l.segments.create(end, now)
		if err != nil {
			return err
		}
		r.segments = append(r.segments, s.Segment)
	}
	l.segments.Store(&r.segments)
	l.segments.beginActive(now)
	defer l.segments.active().Drop() // many logs are opened, few of them used soon
	if !r.clean {
		l.dir.unsynced.Or(unsyncedNames) // a process that was killed may have made files whose names no crash survives yet
	}
	l.start.Store(o.StartOffset)
	if o.LocalOnly {
		l.beginAtFirstSegment()
	}
	l.segments.publish(l.segments.active(), end, noLastBatch)
	if err := l.segments.arrivals.load(r.found, end); err != nil {
		return err
	}
	r.claimStart(o.claimedStart)
	if l.setSynced(l.End()); r.point < end {
		l.setSynced(Position{Offset: r.point, Pos: -1})
	}
	if durable := max(o.RecoveryPoint, o.journaledTo, r.lostTo); durable > end {
		l.integrity.update(func(s *integrity.State) { s.NoteLostTail(durable) })
		l.logger.Error("log lost its tail: it ends before its recovery point", "logEndOffset", end, "recoveryPoint", durable)
	}
	r.reportRanges()
	r.keepEpochsOfRanges()
	l.epochs.update(l.epochs.get().TruncateEnd(end))
	if err := r.deriveFirstEpochs(end); err != nil {
		return err
	}
	l.epochs.update(l.epochs.get().TruncateStart(l.StartOffset()))
	l.epochs.unsaved.Store(r.rewriteEpochs || !slices.Equal(l.epochs.get(), r.savedEpochs))
	if err := r.interruptAtLostSegments(); err != nil {
		return err
	}
	producers, err := l.rebuildProducers(&r.producerFiles, end, r.trusted)
	if err != nil {
		return err
	}
	l.producers.install(producers)
	l.integrity.logUnresolved()
	l.list.outdated.Store(len(r.segments) > 1)
	return r.saveLostSegments()
}

// reportRanges reports the ranges that the log really has. A marker is no proof: the log may have
// been repaired, truncated or trimmed just before a crash, or by another broker.
func (r *recovery) reportRanges() {
	l := r.l
	// The effects of a range on the producer state return to it when it is reported again.
	l.integrity.update(func(s *integrity.State) { s.MarkReadable(func(integrity.Range) bool { return true }) })
	for _, found := range r.ranges {
		from := max(found.From, l.StartOffset())
		if from >= min(found.To, l.End().Offset) {
			continue
		}
		first := l.probe(from)
		if known, ok := l.Integrity().Find(found.Span); ok && known.Kind == integrity.Corrupt && found.FoundBy == integrity.EarlierStart {
			continue // the read has found its batches again
		}
		if first > from {
			l.integrity.report(nil, found)
		} else if segments := *l.segments.Load(); found.To == found.From+1 && segments[segmentAt(segments, from)].Base == from {
			// It may stand for an unreadable sector anywhere in the segment. An error is reported.
			_ = l.verifySegment(segments, segmentAt(segments, from), integrity.Read, nil)
		}
	}
	r.lost = slices.DeleteFunc(r.lost, func(span integrity.Span) bool { return !l.Integrity().Lacks(span.From, span.To) })
}
