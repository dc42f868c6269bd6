package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/config"
	"ottla/internal/protocol"
	"ottla/internal/storage"
	"ottla/internal/storage/segment"
)

// openDirs takes the log directories, and checks that they belong to this node.
func (s *start) openDirs(ctx context.Context) error {
	c := s.static
	s.segments = segment.NewCache(0, s.loggers.named("storage"))
	s.maxRanges = s.segments.Share()
	s.fs = s.segments.FS(s.fs) // also for the metadata's files: they get a descriptor before idle segments keep one
	s.confirmer = s.newConfirmer()
	for _, path := range s.paths() {
		o := storage.DirOptions{
			FS: s.fs, Segments: s.segments, Path: path, NodeID: s.nodeID, RecoveryThreads: c.Int("num.recovery.threads.per.data.dir"),
			MaxProducers:  maxProducers(c, len(s.paths())),
			ScrubRate:     cmp.Or(c.Bytes("ottla.log.scrub.bytes.per.second"), -1),
			JournalBytes:  c.Bytes("ottla.log.journal.max.bytes"),
			FlushInterval: flushInterval(c), CheckpointInterval: checkpointInterval(c),
			RetentionInterval: c.Duration("log.retention.check.interval.ms"), Registerer: s.registerer, Logger: s.loggers.named("storage"),
			OnFailure: func(err error) { s.dirFailed(path, err) }, Compaction: s.compaction(), Space: s.spaceConfig, Confirmer: s.confirmer,
			LogConfig: func(topic string) storage.LogConfig { return s.stored(topic) }, Quarantine: s.quarantineConfig,
		}
		d, err := storage.OpenDir(ctx, o)
		if failed := new(storage.DirFailedError); errors.As(err, &failed) && s.canLack(path) {
			d, err = storage.OfflineDir(o, failed.Err), nil
		}
		if err != nil {
			return err
		}
		s.dirs = append(s.dirs, d)
		s.undo = append(s.undo, func() error { return s.closeDir(d) })
	}
	return s.checkDeclaredNew()
}

func (n *Node) spaceConfig() storage.SpaceConfig {
	c := n.config()
	return storage.SpaceConfig{Reserve: c.Long("ottla.disk.reserve.bytes"), Emergency: c.Bool("ottla.disk.emergency.retention")}
}

// compaction returns what gives the log directories their settings of compaction, nil if there is
// to be none.
func (n *Node) compaction() func() storage.CompactionConfig {
	if !n.static.Bool("log.cleaner.enable") {
		return nil
	}
	return func() storage.CompactionConfig {
		c := n.config()
		return storage.CompactionConfig{
			Backoff: max(c.Duration("log.cleaner.backoff.ms"), 10*time.Millisecond), // 0 would keep a processor busy
			Memory:  c.Long("log.cleaner.dedupe.buffer.size") / int64(len(n.paths())),
			Rate:    c.Double("log.cleaner.io.max.bytes.per.second") / float64(len(n.paths())),
		}
	}
}

// flushInterval is how long records wait for the background flush; negative, for ever.
func flushInterval(c *config.Config) time.Duration {
	return cmp.Or(c.Duration("ottla.log.flush.background.ms"), -1) // to package storage 0 is its default
}

// checkpointInterval is the shortest time that one of the files may go without being written: a log
// directory writes recovery points, log start offsets and high watermarks together.
func checkpointInterval(c *config.Config) time.Duration {
	shortest := min(c.Duration("log.flush.offset.checkpoint.interval.ms"), c.Duration("log.flush.start.offset.checkpoint.interval.ms"),
		c.Duration("replica.high.watermark.checkpoint.interval.ms"))
	return max(shortest, 0) // of which package storage makes its default
}

// maxProducers is how many producers each of so many log directories may remember. Together they
// take a sixteenth of the memory, unless ottla.max.producer.ids is set.
func maxProducers(c *config.Config, dirs int) int64 {
	const entry = 200 // bytes, of package storage for each
	all := c.Bytes("ottla.max.producer.ids")
	if all == 0 {
		all = memoryLimit(c.Bytes("ottla.memory.limit")) / 16 / entry
	}
	return max(1, all/int64(dirs))
}

// paths are the log directories and that of the metadata log, each once.
func (n *Node) paths() []string {
	paths := n.static.LogDirs()
	for _, p := range paths {
		if p == n.static.MetadataLogDir() {
			return paths
		}
	}
	return append(paths, n.static.MetadataLogDir())
}

// canLack reports whether the node can do its work without a log directory, as far as is known.
func (s *start) canLack(path string) bool {
	return path != s.static.MetadataLogDir() && slices.ContainsFunc(s.static.LogDirs(), func(other string) bool {
		return other != path && !slices.ContainsFunc(s.dirs, func(d *storage.Dir) bool { return d.Path() == other && d.Err() != nil })
	})
}

// metadataDir is the directory that holds the metadata log.
func (n *Node) metadataDir() *storage.Dir {
	for _, d := range n.dirs {
		if d.Path() == n.static.MetadataLogDir() {
			return d
		}
	}
	panic("broker: the directory of the metadata log was not opened: " + n.static.MetadataLogDir())
}

// dirFailed reacts to a log directory whose disk failed: its partitions are out of service, and the
// next heartbeat tells the controller, which elects others. A node that has no directory left, or
// lost that of the metadata, cannot go on. Neither can one whose cluster is at a metadata.version
// that knows of no log directories: the controller would leave the partitions to it.
func (n *Node) dirFailed(path string, err error) {
	n.logger.Error("a log directory is out of service", "dir", path, "error", err)
	if path == n.static.MetadataLogDir() {
		n.fail(fmt.Errorf("log directory %s, which holds the metadata log, failed: %w", path, err))
		return
	}
	if n.replicas == nil {
		return // the start fails, or the replicas' own
	}
	n.replicas.DirFailed(path, err)
	if !slices.ContainsFunc(n.dataDirs(), func(d *storage.Dir) bool { return d.Err() == nil }) {
		n.fail(fmt.Errorf("no log directory is left, the last was %s: %w", path, err))
	}
	if v := n.image().MetadataVersion(); v > 0 && v < protocol.DirectoriesSince {
		n.fail(fmt.Errorf("log directory %s failed, and at metadata.version %s others take over only from a broker that has ended (see: ottla cluster upgrade): %w", path, v, err))
	}
}

// dataDirs are the log directories, that of the metadata log only if it is one of them.
func (n *Node) dataDirs() (out []*storage.Dir) {
	for _, path := range n.static.LogDirs() {
		for _, d := range n.dirs {
			if d.Path() == path {
				out = append(out, d)
			}
		}
	}
	return out
}

// failedDirs are the ids of the log directories that are out of service, as far as they are known.
func (n *Node) failedDirs() (ids []uuid.UUID) {
	for _, d := range n.dirs {
		if d.Err() != nil && !d.ID().IsZero() {
			ids = append(ids, d.ID())
		}
	}
	return ids
}

// serves reports whether one of the log directories has that id and is in service.
func (n *Node) serves(dir uuid.UUID) bool {
	return slices.ContainsFunc(n.dirs, func(d *storage.Dir) bool { return d.ID() == dir && d.Err() == nil })
}

// cordoned reports whether a log directory is to get no new replicas (cordoned.log.dirs).
func (n *Node) cordoned(path string) bool {
	list := n.config().List("cordoned.log.dirs")
	return slices.Contains(list, "*") || slices.Contains(list, path)
}

// cordonedDirs are the ids of the log directories that are to get no new replicas.
func (n *Node) cordonedDirs() (ids []uuid.UUID) {
	for _, d := range n.dirs {
		if n.cordoned(d.Path()) && !d.ID().IsZero() {
			ids = append(ids, d.ID())
		}
	}
	return ids
}

// closeDir leaves a log directory: as cleanly shut if its logs were opened, else as it was found. A
// broker that never registered took nothing in: what the last one lost or kept is still what
// counts.
func (n *Node) closeDir(d *storage.Dir) error {
	clean, epoch := d.Clean(), d.CleanShutdownEpoch()
	if n.recovered {
		clean = true
		if registered := n.lifecycle.epoch.Load(); registered >= 0 {
			epoch = registered
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), dirCloseWait)
	defer cancel()
	if n.quorumEnded == nil || d != n.metadataDir() {
		return d.Close(ctx, epoch, clean)
	}
	closed := make(chan error, 1)
	go func() {
		<-n.quorumEnded // or another process might take the directory while the metadata log is still written to
		closed <- d.Close(ctx, epoch, clean)
	}()
	select {
	case err := <-closed:
		return err
	case <-ctx.Done():
		return fmt.Errorf("close log directory %s, with the metadata log in it: %w", d.Path(), errHangs)
	}
}
