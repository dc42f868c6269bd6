package storage

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/invariant"
	"ottla/internal/base/seqlock"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/producerstate"
	"ottla/internal/storage/segment"
)

// LogOptions say what [OpenLog] opens.
type LogOptions struct {
	FS        vfs.FS
	Path      string // the partition's directory; made if it is not there
	Topic     string
	Partition int32
	// TopicID is written to partition.metadata of a new log; Zero writes none. The id of a log that
	// has one stands.
	TopicID uuid.UUID
	Config  LogConfig
	// Clean says that the log was closed by Close: only what follows the last index entry is
	// checked. Otherwise everything from RecoveryPoint on is read and checked again.
	Clean         bool
	RecoveryPoint int64 // everything below was synced; 0 if not known
	StartOffset   int64 // log start offset known from outside; 0 if none
	CleanedTo     int64 // below it compaction may have removed records, as Apache's cleaner noted; 0 if not known
	// LocalOnly says that the log cannot be tiered, and so begins with its first segment. Otherwise
	// the records before that may be in remote storage, until [Log.BeginLocally] rules that out.
	LocalOnly bool
	Logger    *slog.Logger
	// Disk is the scheduler of the disk, for a log without a Dir; nil: none. Its syncs go first, as
	// those of the metadata log.
	Disk *iosched.Scheduler
	// OnFailure, if set, is told of the first write or fsync that failed. It may be called by any
	// goroutine that appends or flushes, which holds no lock but the log's own.
	OnFailure func(error)
	// QuarantineRetention is how long a log without a Dir keeps quarantined files; 0: the default.
	QuarantineRetention time.Duration

	home     *home // of the Dir; nil: the log is on its own
	thorough bool  // all batches are read again, and were on the disk; see Repair
	// claimedStart is the log start offset in the checkpoint, of which StartOffset is the verified
	// part. startUnverified says that the checkpoint has no guard.
	claimedStart    int64
	startUnverified bool
	journaledTo     int64 // the offset up to which the journal has made the log durable; 0 if not known
	highWatermark   int64 // of the checkpoint; recovery reports a truncation below it
	keepQuarantine  bool  // a log on its own is not to bound its quarantine
	reopened        bool  // this process has had the log open, and would know of a failed fsync
}

// A home is what the logs of a directory share.
type home struct {
	fs         vfs.FS
	cache      *segment.Cache
	health     health
	parent     parentDir
	space      space
	budget     producerBudget
	disk       *iosched.Scheduler // nil: none
	flushClass iosched.Class      // of the syncs that somebody waits for
	flusher    flusher
	writeback  writeback
	committer  *committer // nil: the log is on its own, and has no journal
	janitor    janitor
	// scans has a slot for each reader that scans a log: to find a timestamp, for which a whole
	// batch is decompressed, or to check what was not read since the start. Many of them at once
	// would take memory and the processors from others.
	scans chan struct{}
	// exporting is a slot for the export whose batches are being checked; see Log.fill.
	exporting chan struct{}
	// requested wakes the Dir's compaction for a compactionRequest. One slot; nil without a Dir.
	requested chan struct{}
	// quarantineRetention is what a log applies itself, for lack of a Dir; 0: it deletes nothing.
	quarantineRetention time.Duration
	// listsSegments: the logs keep a segment list. A log on its own does not, and removes one.
	listsSegments bool
	// Of the Dir; nil without one.
	retract    func(tp topicpartition.ByName, offset int64) error
	saveStart  func(*Log) error
	checkpoint func() error
}

// A Log is one partition's replica on disk: segments of record batches with rising offsets. It may
// be used by many goroutines and starts none. Appends and truncations exclude each other; reads
// take no lock.
type Log struct {
	*home
	path    string
	name    string // of its directory
	tp      topicpartition.ByName
	topicID uuid.UUID
	movedTo uuid.UUID // see MovedTo
	logger  *slog.Logger
	config  atomic.Pointer[LogConfig]

	// flushing is the flush lock. The append lock is dir.appending, and is taken first: an append
	// may wait for other logs to be flushed, and a flush waits for no append.
	flushing chan struct{}
	// identifying is held by whoever syncs the log's identity.
	identifying chan struct{}
	// swapping is held for a compaction or a repair. It is only ever taken with TryLock.
	swapping sync.Mutex

	// The parts. None of them knows the Log.
	dir        partitionDir
	segments   segmentSet
	list       segmentList
	unwritten  logWriteback
	binding    binding
	epochs     Epochs
	remote     RemoteState
	compaction CompactionState
	quarantine logQuarantine
	integrity  IntegrityKeeper
	producers  Producers

	start atomic.Int64 // log start offset
	// durable changes in advanceDurable, and recoveryPoint under the flush lock. Only a truncation
	// lowers them.
	durable       seqlock.Value[Position] // see DurableOffset; Pos is -1 if the journal cannot continue there
	recoveryPoint atomic.Int64            // see RecoveryPoint
	recovered     int64                   // see syncRecovered; guarded by the flush slot
	// awaited is up to where somebody waits for the disk. What lies below is synced at once.
	awaited  atomic.Int64
	retiring atomic.Bool // see ExpectRetirement
	queued   queuedFlush
	flushErr duty.LastError // of the flusher's last sync

	heldBack [cleanups]atomic.Pointer[HeldBack] // see HeldBack
	request  compactionRequest

	// foundFlushed is flushedTo as recovery has found it. The invariants of a flush hold from there
	// on, since files below it may have been missing or corrupt. The flush lock guards it.
	foundFlushed int64

	mu struct {
		sync.Mutex
		onDurable func()
	}
}

// initParts gives each part what it needs of the log.
func (l *Log) initParts() {
	records := extent{&l.segments.Pointer, &l.start, &l.segments.end}
	l.dir = partitionDir{fs: l.fs, path: l.path, tp: l.tp, logger: l.logger, health: &l.health, janitor: &l.janitor, appending: make(chan struct{}, 1)}
	l.segments = segmentSet{dir: &l.dir, config: &l.config, cache: l.cache, disk: l.disk, epochs: &l.epochs}
	l.segments.arrivals.dir = &l.dir
	l.list = segmentList{dir: &l.dir, enabled: l.listsSegments}
	l.unwritten = logWriteback{queue: &l.writeback, dir: &l.dir, segments: &l.segments, durable: &l.durable, recoveryPoint: &l.recoveryPoint}
	l.epochs = Epochs{dir: &l.dir, durable: &l.durable}
	l.epochs.set(nil)
	l.remote = RemoteState{dir: &l.dir, config: &l.config, extent: records}
	l.compaction = CompactionState{dir: &l.dir, extent: records, truncations: &l.segments.truncations}
	l.quarantine = logQuarantine{dir: &l.dir, segments: &l.segments}
	l.integrity.init(&l.dir, records, l.listsSegments)
	l.producers = Producers{dir: &l.dir, extent: records, epochs: &l.epochs, integrity: &l.integrity, budget: &l.budget}
	l.producers.replaceLocked(producerstate.New())
}

// These are what signatures here need of package segment, for those who import only this one.
type (
	Position     = segment.Position
	CorruptError = segment.CorruptError
	AbortedTxn   = segment.AbortedTxn
)

// Topic returns the topic's name.
func (l *Log) Topic() string { return l.tp.Topic }

// Partition returns the partition's number.
func (l *Log) Partition() int32 { return l.tp.Partition }

// TopicPartition returns both.
func (l *Log) TopicPartition() topicpartition.ByName { return l.tp }

// TopicID returns the id of the log's topic, which is or will be in partition.metadata; Zero if it
// is not known.
func (l *Log) TopicID() uuid.UUID { return l.topicID }

// AdoptTopicID gives the id to a log that has none: one that was made just before a crash, or by a
// broker older than topic ids. It also confirms an id that has no checksum yet. The id is in
// partition.metadata, with a checksum, before the next append. Nobody may ask for the topic id
// meanwhile.
func (l *Log) AdoptTopicID(id uuid.UUID) error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	l.identifying <- struct{}{}
	defer func() { <-l.identifying }()
	if !id.IsZero() && (l.topicID.IsZero() || l.topicID == id && l.Integrity().Unverified.TopicID) {
		l.topicID = id
		l.integrity.update((*integrity.State).ConfirmTopicID)
		l.dir.unsynced.Or(unsyncedIdentity | unsyncedTopicID)
		l.scheduleSync()
	}
	return nil
}

// Epochs returns the log's leader epochs.
func (l *Log) Epochs() *Epochs { return &l.epochs }

// Remote returns what the log knows of tiered storage.
func (l *Log) Remote() *RemoteState { return &l.remote }

// Compaction returns how far the log is compacted.
func (l *Log) Compaction() *CompactionState { return &l.compaction }

// Path returns the log's directory.
func (l *Log) Path() string { return l.path }

// Config returns the settings in force; they are not to be changed.
func (l *Log) Config() *LogConfig { return l.config.Load() }

// SetConfig replaces the settings, from the next append on. Equal settings change nothing, so that
// a [Basis] holds.
func (l *Log) SetConfig(c LogConfig) {
	if c == *l.Config() {
		return
	}
	l.remote.setConfig(&c)
	if l.End().Offset > l.DurableOffset() { // its records may have less time now
		l.scheduleSync()
	}
}

// StartOffset returns the log start offset, the first that is kept and replicated. For clients see
// [Log.ReadableStart].
func (l *Log) StartOffset() int64 { return l.start.Load() }

// LocalStart returns the first offset whose record is on this disk. What is between the log start
// and that is in remote storage only.
func (l *Log) LocalStart() int64 { return max(l.StartOffset(), (*l.segments.Load())[0].Base) }

// SizeFrom returns the bytes of the segments that begin at offset or behind it.
func (l *Log) SizeFrom(offset int64) (n int64) {
	for _, s := range *l.segments.Load() {
		if s.Base >= offset {
			n += s.Size()
		}
	}
	return n
}

// End returns the log end offset, the one the next record gets, and where.
func (l *Log) End() Position { return l.segments.end.Load().Position }

// DurableOffset returns the offset below which all records survive a power failure, in their
// segment files or in the journal. They may be acknowledged.
func (l *Log) DurableOffset() int64 { return l.durable.Load().Offset }

// DurableEnd returns DurableOffset with its position, if that is known.
func (l *Log) DurableEnd() Position { return l.durable.Load() }

// RecoveryPoint returns the offset below which the log's own files are synced. It is at most
// DurableOffset.
func (l *Log) RecoveryPoint() int64 { return l.recoveryPoint.Load() }

// SyncTo has the log synced up to offset at once, because somebody waits for that. It does not wait
// itself: see [Log.OnDurable]. The log need not reach that far yet.
func (l *Log) SyncTo(offset int64) {
	l.await(offset)
	l.scheduleSync()
}

func (l *Log) await(offset int64) {
	for was := l.awaited.Load(); was < offset && !l.awaited.CompareAndSwap(was, offset); {
		was = l.awaited.Load()
	}
}

// OnDurable sets the one function that is called each time DurableOffset has advanced, from the
// goroutine that flushed, with no lock of the log held but the flush's. Calls may overlap.
func (l *Log) OnDurable(f func()) {
	l.mu.Lock()
	l.mu.onDurable = f
	l.mu.Unlock()
}

// Size returns the bytes of all .log files.
func (l *Log) Size() int64 { return l.SizeFrom(0) }

// lock takes the append lock, if the log can be written to. Unlike a part, the log checks all its
// invariants when it releases a lock.
func (l *Log) lock() error { return l.dir.lock() }

func (l *Log) unlock() {
	if invariant.Enabled() {
		l.checkAppendInvariants()
	}
	l.dir.unlock()
}

func (l *Log) unlockFlush() {
	if invariant.Enabled() {
		l.checkFlushInvariants()
	}
	<-l.flushing
}

// lockBoth takes both slots and closes the commitGate, if the log can be written to.
func (l *Log) lockBoth() error {
	err := l.lock()
	if err == nil {
		l.flushing <- struct{}{}
		l.dir.gate.close()
	}
	return err
}

// tryLockFlush takes the flush slot if it is free.
func (l *Log) tryLockFlush() bool {
	select {
	case l.flushing <- struct{}{}:
		return true
	default:
		return false
	}
}

func (l *Log) unlockBoth() {
	l.dir.gate.open()
	l.unlockFlush()
	l.unlock()
}

// SegmentCount returns the number of the log's local segments. It never waits.
func (l *Log) SegmentCount() int { return len(*l.segments.Load()) }
