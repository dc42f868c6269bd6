package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/segment"
)

// The suffixes of partition directories that are no longer, or not yet, in use, behind a dot and 32
// hex digits.
const (
	deleteDirSuffix = "-delete"
	strayDirSuffix  = "-stray"
	futureDirSuffix = "-future"
)

// metadataDir is the directory of the metadata log, which is the quorum's to open.
const metadataDir = "__cluster_metadata-0"

// DirOptions say how [OpenDir] opens a log directory. Durations that are 0 take the default named.
type DirOptions struct {
	FS     vfs.FS // default vfs.OS
	Path   string
	NodeID int32
	// RecoveryThreads is num.recovery.threads.per.data.dir: how many logs are opened at once;
	// default, one for each CPU.
	RecoveryThreads int
	// LogConfig gives the settings of a topic's logs when they are loaded. They should be the
	// topic's own: recovery builds indexes by them. It is called by many goroutines. Default:
	// Kafka's defaults.
	LogConfig func(topic string) LogConfig
	// FlushInterval is how long an appended record may wait for its fsync when flush.messages and
	// flush.ms do not ask for more; default 1 s. Negative leaves it to the kernel, as Apache does.
	FlushInterval      time.Duration
	JournalBytes       int64         // ottla.log.journal.max.bytes; default 512 MiB
	FlushThreads       int           // concurrent syncs of a log, or of a group of them; default 8
	CheckpointInterval time.Duration // of the three offset checkpoints; default 5 s
	RetentionInterval  time.Duration // log.retention.check.interval.ms; default 5 min
	// MaxProducers is how many producers the logs remember together, a producer counting once for
	// each log that it wrote to; 0 is no bound. Beyond it those are forgotten that have written
	// nothing for longest.
	MaxProducers int64
	// ScrubRate is how many bytes a second are read of segments that nobody reads, to find what
	// rots there; default 10 MiB. Negative: they are not read.
	ScrubRate     int64
	ScrubInterval time.Duration // in which each segment is read once, if the rate allows; default two days
	// Compaction gives the settings of compaction; nil: logs are not compacted. It is called before
	// each look for something to compact.
	Compaction func() CompactionConfig
	// CompressJournal reports whether every release that may open the directory reads compressed
	// commits; nil: no.
	CompressJournal func() bool
	// Space says what to do when the disk gets full; nil: nothing, and no room is kept. It is
	// called every second.
	Space func() SpaceConfig
	// Quarantine bounds what truncations have removed; nil: DefaultQuarantineConfig. It is called
	// every few seconds.
	Quarantine func() QuarantineConfig
	// Confirmer confirms what retention, compaction and a full disk delete; nil: the logs belong to
	// no cluster, and their settings are always current.
	Confirmer *Confirmer
	// Disk is the scheduler of the directory's disk, which other directories may share; nil makes
	// one of the Dir's own.
	Disk *iosched.Scheduler
	// Segments are the node's open segments, which all its directories share; nil makes some of the
	// Dir's own.
	Segments   *segment.Cache
	Registerer prometheus.Registerer
	Logger     *slog.Logger
	// OnFailure is told, once, that the directory is offline. It is called by whoever met the
	// failure: it must not call back into the Dir.
	OnFailure func(error)
}

func (o *DirOptions) defaults() {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Registerer == nil {
		o.Registerer = prometheus.NewRegistry()
	}
	if o.Segments == nil {
		o.Segments = segment.NewCache(0, o.Logger)
	}
	if o.Disk == nil {
		o.Disk = iosched.New()
	}
	o.FS = o.Segments.FS(cmp.Or(o.FS, vfs.OS))
	o.RecoveryThreads = cmp.Or(o.RecoveryThreads, min(runtime.GOMAXPROCS(0), runtime.NumCPU()))
	o.FlushInterval = cmp.Or(o.FlushInterval, time.Second)
	o.JournalBytes = cmp.Or(o.JournalBytes, 512<<20)
	o.FlushThreads = cmp.Or(o.FlushThreads, 8)
	o.CheckpointInterval = cmp.Or(o.CheckpointInterval, 5*time.Second)
	o.RetentionInterval = cmp.Or(o.RetentionInterval, 5*time.Minute)
	o.ScrubRate = cmp.Or(o.ScrubRate, defaultScrubRate)
	o.ScrubInterval = cmp.Or(o.ScrubInterval, defaultScrubInterval)
	o.Confirmer = cmp.Or(o.Confirmer, standalone)
	if o.Space == nil {
		o.Space = func() SpaceConfig { return SpaceConfig{} }
	}
	if o.CompressJournal == nil {
		o.CompressJournal = func() bool { return false }
	}
	if o.Quarantine == nil {
		o.Quarantine = DefaultQuarantineConfig
	}
	if o.LogConfig == nil {
		o.LogConfig = func(string) LogConfig { return DefaultLogConfig() }
	}
}

// A Dir is one log directory (an entry of log.dirs). It holds the directory's lock, opens and makes
// the logs of its partitions, and runs their background work from Load to Close: flushing,
// retention, checkpoints, removing what was deleted. It may be used by many goroutines.
type Dir struct {
	home       // what its logs share
	o          DirOptions
	lock       io.Closer // nil if the directory could not be opened
	meta       metaProperties
	formatted  bool
	clean      bool  // the last shutdown was
	cleanEpoch int64 // broker epoch in the clean-shutdown marker, -1 none
	metrics    metrics
	full       atomic.Bool // see Full
	crowded    atomic.Bool // see Crowded
	// See BeginFirstStart: whether the directory has the mark, and what it says.
	firstStart        bool
	firstStartCluster string

	stop    context.CancelFunc
	workers sync.WaitGroup
	tasks   dirTasks

	mu struct {
		sync.Mutex
		logs           map[topicpartition.ByName]*Log
		list           []*Log                  // what logs holds; nil: not made since that changed
		setAside       []string                // names of directories; see SetAside
		ignored        []topicpartition.ByName // see Ignored
		unretired      map[topicpartition.ByName]failedRetirement
		unfinished     map[topicpartition.ByName]bool         // see Unfinished
		missing        map[topicpartition.ByName]int64        // see Missing
		coming         map[topicpartition.ByName]*Log         // see expect
		interrupted    map[topicpartition.ByName]string       // see Interrupted
		highWatermarks func() map[topicpartition.ByName]int64 // see SetHighWatermarks
	}
	checkpointing chan struct{}           // one slot: who writes checkpoints, and what was written last
	written       map[string]savedOffsets // what the checkpoints hold, by their names
}

// OpenDir makes the directory if it is not there, locks it, reads meta.properties and takes the
// clean-shutdown marker. A directory without meta.properties is not formatted: see [Dir.Format].
// One of another node or cluster is an error, as is one that another process holds (vfs.ErrLocked).
// If the disk fails the error is a *DirFailedError: see [OfflineDir].
func OpenDir(ctx context.Context, o DirOptions) (*Dir, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	d := newDir(o)
	err := d.open()
	if err == nil {
		return d, nil
	}
	d.o.Registerer.Unregister(d.metrics.all)
	if d.lock != nil {
		err = errors.Join(err, d.lock.Close())
	}
	if failed := new(fs.PathError); errors.As(err, &failed) && !errors.Is(err, vfs.ErrLocked) && !segment.Exhausted(err) {
		err = &DirFailedError{Path: o.Path, Err: err}
	}
	return nil, err
}

// OfflineDir returns a log directory that is offline from the start, for err. Its id is not known.
// The caller closes it like any other.
func OfflineDir(o DirOptions, err error) *Dir {
	d := newDir(o)
	d.TakeOffline(err)
	return d
}

func newDir(o DirOptions) *Dir {
	o.defaults()
	d := &Dir{o: o, checkpointing: make(chan struct{}, 1), written: map[string]savedOffsets{}, cleanEpoch: -1}
	d.metrics = newMetrics(o.Path, o.Disk)
	o.Registerer.MustRegister(d.metrics.all)
	d.home.init(d)
	d.mu.logs, d.mu.unretired = map[topicpartition.ByName]*Log{}, map[topicpartition.ByName]failedRetirement{}
	d.mu.unfinished = map[topicpartition.ByName]bool{}
	d.mu.coming = map[topicpartition.ByName]*Log{}
	return d
}

// init prepares what the logs of d share.
func (h *home) init(d *Dir) {
	h.fs, h.cache, h.scans, h.exporting = d.o.FS, d.o.Segments, newScans(), make(chan struct{}, 1)
	h.health.path, h.health.onFailure, h.health.metrics = d.o.Path, d.o.OnFailure, &d.metrics
	h.parent.init(h.fs, d.o.Path)
	h.budget.max, h.listsSegments = d.o.MaxProducers, true
	h.janitor.fs, h.janitor.logger, h.janitor.wake = h.fs, d.o.Logger, make(chan struct{}, 1)
	h.committer, h.requested = newCommitter(d), make(chan struct{}, 1)
	h.retract, h.saveStart, h.checkpoint = d.retract, d.saveStart, d.checkpoint
	h.disk, h.flushClass, h.writeback.wake = d.o.Disk, iosched.Append, make(chan struct{}, writebackWorkers)
	h.flusher.interval, h.flusher.threads = d.o.FlushInterval, d.o.FlushThreads
	h.flusher.began, h.flusher.changed = time.Now(), make(chan struct{}, 1)
}

// ID returns directory.id, Zero while the directory is not formatted.
func (d *Dir) ID() uuid.UUID { return d.meta.directory }

// Path returns the directory's path.
func (d *Dir) Path() string { return d.o.Path }

// Disk returns the scheduler of the directory's disk.
func (d *Dir) Disk() *iosched.Scheduler { return d.disk }

// ClusterID returns cluster.id, empty while the directory is not formatted.
func (d *Dir) ClusterID() string { return d.meta.clusterID }

// CleanShutdownEpoch returns the broker epoch that the last process here had if it shut down
// cleanly, else -1. After Load it is also -1 if a partition, or a part of one, has vanished since:
// the replicas here can no longer vouch for what they acknowledged.
func (d *Dir) CleanShutdownEpoch() int64 { return d.cleanEpoch }

// Clean reports whether the last shutdown was clean.
func (d *Dir) Clean() bool { return d.clean }

// TakeOffline has the directory take nothing more, as if its disk had failed with err.
func (d *Dir) TakeOffline(err error) { _ = d.health.fail(err) }

// Err returns a *DirFailedError once the directory is offline.
func (d *Dir) Err() error { return d.health.err() }

// Load replays the journal, and opens the logs of all partition directories, recovering several at
// a time, and starts the background work. It leaves alone what is no partition's directory. It is
// to be called once. The logs come sorted by topic and partition. A log that can not be opened,
// because the disk fails, fails the whole directory. Left out are partitions that never had a
// segment, if there is no room for the first. A log that has lost its tail is marked as incomplete.
func (d *Dir) Load(ctx context.Context) ([]*Log, error) {
	if err := d.health.err(); err != nil {
		return nil, err
	}
	for _, name := range offsetFiles {
		d.written[name] = d.loadCheckpoint(name)
	}
	points, marks := maps.Clone(d.written[recoveryPointFile].offsets), d.written[highWatermarkFile].offsets
	d.SetHighWatermarks(func() map[topicpartition.ByName]int64 { return maps.Clone(marks) })
	journaled, err := d.replayJournal(d.clean) // a clean stop leaves nothing to replay
	var found []topicpartition.ByName
	if err == nil {
		found, err = d.partitions(journaled)
	}
	if err == nil && !d.clean {
		err = d.syncFoundNames()
	}
	if err != nil {
		return nil, d.health.judge(err)
	}
	begun := time.Now()
	logs, err := d.openAll(ctx, found, maps.Clone(d.written), journaled)
	if err != nil {
		return nil, err
	}
	d.o.Logger.Info("loaded log directory", "path", d.o.Path, "logs", len(logs), "clean", d.clean, "duration", time.Since(begun).String())
	d.mu.Lock()
	for _, l := range logs {
		d.mu.logs[l.tp] = l
		l.scheduleSync()
		delete(points, l.tp)
		if l.Integrity().HasShrunk(l.End().Offset) {
			d.cleanEpoch = -1
		}
	}
	for tp, point := range points {
		points[tp] = max(point, journaled[tp])
	}
	if d.mu.missing = points; len(points) > 0 {
		d.cleanEpoch = -1
	}
	d.mu.Unlock()
	if err := d.startWithEvidence(journaled); err != nil {
		return nil, err
	}
	return logs, nil
}

// syncFoundNames makes durable what a killed process has renamed in the directory, unless the disk
// is full. This process acts on it: it deletes the old place of a partition that it finds moved.
func (d *Dir) syncFoundNames() error {
	d.parent.made.Add(1)
	if err := d.parent.sync(); !segment.Exhausted(err) {
		return err
	}
	return nil
}

// partitions lists the partition directories, sorted, and has those removed that were deleted.
// journaled is the result of the journal's replay.
func (d *Dir) partitions(journaled map[topicpartition.ByName]int64) ([]topicpartition.ByName, error) {
	entries, err := d.o.FS.ReadDir(d.o.Path)
	if err != nil {
		return nil, fmt.Errorf("list log directory: %w", err)
	}
	var found, ignored []topicpartition.ByName
	var strays []string
	interrupted := map[topicpartition.ByName]string{}
	for _, e := range entries {
		name := e.Name()
		tp, ok := parsePartitionDir(name)
		_, deleted := parseRetiredName(name, deleteDirSuffix)
		coming, future := parseRetiredName(name, futureDirSuffix)
		switch {
		case !e.IsDir():
			d.expireQuarantinedJournal(name)
		case name == metadataDir || name == RemoteCacheDir:
		case deleted:
			d.janitor.removeAfter(0, filepath.Join(d.o.Path, name))
		case strings.HasSuffix(name, strayDirSuffix):
			strays = append(strays, name)
		case future && (len(name) == maxFileName || interrupted[coming] != ""): // the topic's name may have been cut short
			d.ForgetMove(filepath.Join(d.o.Path, name))
		case future:
			interrupted[coming] = filepath.Join(d.o.Path, name)
		case !ok || d.isForeign(tp, journaled):
			if ok {
				ignored = append(ignored, tp)
			}
			d.o.Logger.Warn("ignoring a directory that is not a partition directory", "path", filepath.Join(d.o.Path, name))
		default:
			found = append(found, tp)
		}
	}
	d.mu.Lock()
	d.mu.setAside, d.mu.interrupted, d.mu.ignored = strays, interrupted, ignored
	d.mu.Unlock()
	if len(strays) > 0 {
		d.o.Logger.Warn("stray partitions are kept and not served (see: ottla log adopt, ottla log discard)", "path", d.o.Path, "directories", len(strays))
	}
	slices.SortFunc(found, func(a, b topicpartition.ByName) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return found, nil
}

// openAll opens the logs that were found.
func (d *Dir) openAll(ctx context.Context, found []topicpartition.ByName, saved map[string]savedOffsets, journaled map[topicpartition.ByName]int64) ([]*Log, error) {
	logs := make([]*Log, len(found))
	errs := make([]error, len(found))
	var reported atomic.Int64 // when progress last was, ns since 1970
	reported.Store(time.Now().UnixNano())
	concurrently(d.o.RecoveryThreads, len(found), func(i int) {
		if ctx.Err() != nil {
			return
		}
		tp := found[i]
		o := d.logOptions(tp, uuid.Zero, d.o.LogConfig(tp.Topic), saved[recoveryPointFile].offsets[tp], 0)
		saved[logStartFile].setStart(&o)
		o.highWatermark, o.journaledTo = saved[highWatermarkFile].offsets[tp], journaled[tp]
		o.CleanedTo = saved[cleanerFile].offsets[tp]
		logs[i], errs[i] = OpenLog(o)
		if segment.Exhausted(errs[i]) && o.RecoveryPoint == 0 && saved[logStartFile].offsets[tp] == 0 {
			// If the partition was only about to be made, Create does that once there is room.
			if has, err := hasSegment(d.o.FS, o.Path); err == nil && !has {
				errs[i] = nil
				d.noteLeftOut(tp)
			}
		}
		if now, last := time.Now().UnixNano(), reported.Load(); now-last > int64(10*time.Second) && reported.CompareAndSwap(last, now) {
			d.o.Logger.Info("loading logs", "path", d.o.Path, "done", i, "of", len(found))
		}
	})
	err := d.health.judge(errors.Join(errs...))
	if err = cmp.Or(err, ctx.Err()); err == nil {
		return slices.DeleteFunc(logs, func(l *Log) bool { return l == nil }), nil
	}
	for _, l := range logs {
		if l != nil {
			l.abandon()
		}
	}
	return nil, err
}

func (d *Dir) logOptions(tp topicpartition.ByName, id uuid.UUID, c LogConfig, point, start int64) LogOptions {
	return LogOptions{
		FS: d.o.FS, Path: filepath.Join(d.o.Path, tp.String()), Topic: tp.Topic, Partition: tp.Partition, TopicID: id,
		Config: c, Clean: d.clean, RecoveryPoint: point, StartOffset: start, Logger: d.o.Logger, home: &d.home,
	}
}

// Missing returns the partitions that had a directory here when the recovery points were last
// written and have none now, with their recovery points. Those that [Dir.Create] makes anew, and
// those that [Dir.ForgetMissing] names, are missing no longer. The map is the caller's.
func (d *Dir) Missing() map[topicpartition.ByName]int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return maps.Clone(d.mu.missing)
}

// MissingTo returns the recovery point of a partition that is missing, else 0.
func (d *Dir) MissingTo(tp topicpartition.ByName) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.missing[tp]
}

// ForgetMissing says that nobody needs a partition that is missing.
func (d *Dir) ForgetMissing(tp topicpartition.ByName) {
	d.mu.Lock()
	delete(d.mu.missing, tp)
	d.mu.Unlock()
}

// Log returns the log of a partition, nil if the directory does not hold it.
func (d *Dir) Log(tp topicpartition.ByName) *Log {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.logs[tp]
}

// Logs returns all logs, in no order. It must not be changed.
func (d *Dir) Logs() []*Log {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.list == nil {
		d.mu.list = slices.Collect(maps.Values(d.mu.logs))
	}
	return d.mu.list
}

// HighWatermarks returns what the function given to [Dir.SetHighWatermarks] says; before there is
// one, the high watermarks that the last process checkpointed. The map is the caller's.
func (d *Dir) HighWatermarks() map[topicpartition.ByName]int64 {
	d.mu.Lock()
	current := d.mu.highWatermarks
	d.mu.Unlock()
	return current()
}

// SetHighWatermarks sets the function that tells the high watermarks of all logs here, which are
// checkpointed and which retention must not pass. It returns a new map each time. It may be called
// while the checkpoint lock and a log's append and flush locks are held, so it must not wait.
func (d *Dir) SetHighWatermarks(current func() map[topicpartition.ByName]int64) {
	d.mu.Lock()
	d.mu.highWatermarks = current
	d.mu.Unlock()
}

// Size returns the bytes of all segments.
func (d *Dir) Size() int64 {
	var n int64
	for _, l := range d.Logs() {
		n += l.Size()
	}
	return n
}

// Space returns the size of the file system and what of it is free, in bytes.
func (d *Dir) Space() (total, free uint64, err error) { return d.o.FS.Space(d.o.Path) }

// Close ends the background work, closes all logs, several at a time, and gives the lock back. If
// clean is set and all went well it leaves the clean-shutdown marker with the broker's epoch, and
// the next start reads nothing again; without it nothing is written, as if the process had been
// killed. A directory that Load has not recovered stays as it was found: it gets the marker back
// only if it had one, and has not failed.
//
// A disk that hangs holds Close up until ctx ends at most. The lock is then given back when the
// disk answers, or the process ends.
func (d *Dir) Close(ctx context.Context, brokerEpoch int64, clean bool) error {
	if d.stop != nil {
		d.stop()
	}
	closed := make(chan error, 1)
	go func() { closed <- d.close(ctx, brokerEpoch, clean) }()
	var err error
	select {
	case err = <-closed:
	case <-ctx.Done():
		err = fmt.Errorf("close log directory %s: its disk does not respond: %w", d.o.Path, ctx.Err())
	}
	d.o.Registerer.Unregister(d.metrics.all)
	return err
}

func (d *Dir) close(ctx context.Context, brokerEpoch int64, clean bool) error {
	d.workers.Wait()
	loaded := d.stop != nil
	clean = clean && (loaded || d.clean && d.health.err() == nil)
	var err error
	if clean && loaded {
		err = d.closeLogs(ctx)
	}
	for _, l := range d.Logs() { // before the journal, which a log's first append would open again
		l.abandon()
	}
	err = errors.Join(err, d.committer.close(clean && err == nil && d.health.err() == nil))
	if clean && err == nil {
		if err = d.health.err(); err == nil {
			err = writeCleanShutdown(d.o.FS, d.o.Path, brokerEpoch)
		}
	}
	d.cache.CloseIdle() // a reader may have opened a segment again just after its log had dropped it
	if d.lock != nil {
		err = errors.Join(err, d.lock.Close())
	}
	return err
}

// idleDiskThreads is how many logs a start or a stop syncs at a time. No client waits for the disk
// then, and a file system commits the metadata of concurrent syncs in one write.
const idleDiskThreads = 32

// closeLogs closes all logs and checkpoints where they ended.
func (d *Dir) closeLogs(ctx context.Context) error {
	logs := d.Logs()
	errs := make([]error, len(logs))
	concurrently(idleDiskThreads, len(logs), func(i int) {
		if ctx.Err() == nil {
			errs[i] = logs[i].Close()
		}
	})
	if err := cmp.Or(ctx.Err(), errors.Join(errs...)); err != nil {
		return err
	}
	return d.checkpoint()
}
