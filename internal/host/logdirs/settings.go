package logdirs

import (
	"cmp"
	"time"

	"ottla/internal/capacity"
	"ottla/internal/config"
	"ottla/internal/host/view"
	"ottla/internal/storage"
)

// recoveryThreads returns how many logs of a directory are recovered at a time. Recovery mostly
// waits for the disk, so many threads help. But each may hold the largest batch.
func (s *Set) recoveryThreads() int {
	const key, most, bytesPerThread = "num.recovery.threads.per.data.dir", 16, 128 << 20
	threads := s.view.Static.Int(key)
	if s.view.Static.IsSet(key) {
		return threads
	}
	return max(threads, min(most, int(s.view.MemoryLimit()/bytesPerThread)/len(s.Paths())))
}

// dirOptions returns the options of the directory at path.
func (s *Set) dirOptions(path string) storage.DirOptions {
	c := s.view.Static
	return storage.DirOptions{
		FS: s.Files(path), Segments: s.Segments, Path: path, NodeID: s.view.NodeID, RecoveryThreads: s.recoveryThreads(),
		MaxProducers:  maxProducers(s.view, len(s.Paths())),
		ScrubRate:     cmp.Or(c.Bytes("ottla.log.scrub.bytes.per.second"), -1),
		JournalBytes:  c.Bytes("ottla.log.journal.max.bytes"),
		FlushInterval: flushInterval(c), CheckpointInterval: checkpointInterval(c),
		RetentionInterval: c.Duration("log.retention.check.interval.ms"), Registerer: s.o.Registerer, Logger: s.o.Logger,
		OnFailure: func(err error) { s.o.OnFailure(path, err) }, Compaction: s.compaction(), Space: s.SpaceConfig, Confirmer: &s.Confirmer,
		LogConfig: func(topic string) storage.LogConfig { return s.StoredConfig(topic) }, Quarantine: s.quarantineConfig,
		Disk: s.schedulerOf(path), CompressJournal: func() bool { return s.view.Image().AtLatestLevel() },
	}
}

// SpaceConfig returns the settings for a disk that fills up.
func (s *Set) SpaceConfig() storage.SpaceConfig {
	c := s.view.Config()
	return storage.SpaceConfig{Reserve: c.Long("ottla.disk.reserve.bytes"), Emergency: c.Bool("ottla.disk.emergency.retention")}
}

// compaction returns what gives the log directories their settings of compaction, nil if there is
// to be none.
func (s *Set) compaction() func() storage.CompactionConfig {
	if !s.view.Static.Bool("log.cleaner.enable") {
		return nil
	}
	return func() storage.CompactionConfig {
		c := s.view.Config()
		return storage.CompactionConfig{
			Backoff: max(c.Duration("log.cleaner.backoff.ms"), 10*time.Millisecond), // 0 would keep a processor busy
			Memory:  c.Long("log.cleaner.dedupe.buffer.size") / int64(len(s.Paths())),
			Rate:    c.Double("log.cleaner.io.max.bytes.per.second") / float64(len(s.Paths())),

			ForgetEpochs: s.view.Image().AllOttla(),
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
func maxProducers(v *view.View, dirs int) int64 {
	const entry = 200 // bytes, of package storage for each
	all := v.Static.Bytes("ottla.max.producer.ids")
	if all == 0 {
		all = capacity.Producers.Share(v.MemoryLimit()) / entry
	}
	return max(1, all/int64(dirs))
}

func (s *Set) quarantineConfig() storage.QuarantineConfig {
	c := s.view.Config()
	return storage.QuarantineConfig{Retention: c.Duration("ottla.quarantine.retention.ms"), Bytes: c.Long("ottla.quarantine.retention.bytes")}
}
