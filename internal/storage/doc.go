// Package storage keeps partitions' record batches on disk, in Apache Kafka's own file layout, and
// gives them back by offset. Read [Log], then [Log.AppendAsLeader], [Log.Read], [Log.Flush],
// [OpenLog] (recovery) and [Dir], which owns the logs of one log directory, its checkpoints and its
// background work. A log is made of segments, which package segment keeps.
//
// The files in order: log.go, append.go with joining.go, read.go, flush.go with flusher.go,
// the journal (commit.go, sweep.go, binding.go, journal_replay.go, journal_evidence.go),
// retain.go, truncate.go; what a start does, recover.go with epochs.go, producer.go and
// snapshot.go; then dir.go with create.go, identity.go, checkpoint.go, background.go, room.go,
// scrub.go, setaside.go, move.go, and compact.go and mend.go with exchange.go; export.go, past.go
// and remote.go for what goes to remote storage and comes back; last what needs no broker,
// inspect.go, verify.go and repair.go. The rules of compaction are in the package of that name.
//
// Replicas append and read through a Log, the quorum keeps the metadata log and raft's entries in
// one of its own, and the command line dumps and verifies with [DumpSegment] and [VerifyPath]. The
// package knows no leader, follower or request: it is told what to stamp and up to where to read.
//
// What always holds: offsets in a log rise and are never handed out twice; a reader never blocks
// the appender nor the reverse, and keeps what it pinned although the segment is deleted; a write
// or fsync that failed is not tried again, the directory takes nothing more; recovery yields a
// prefix of what was appended, except where damage lies below what was known to be on the disk: it
// reports that ([Log.Damage]) and keeps the rest. What any truncation removes is quarantined.
//
// # Segments
//
//   - The first flush after a roll seals the old segment, and only then the recovery point passes
//     its end. So recovery trusts a segment that lies wholly below the recovery point, and finishes
//     the seals that a crash interrupted.
//   - Compaction and repair write a new segment beside the old ones, and swap it in (exchange.go).
//     Both stay below open transactions and the high watermark, so the byte positions of those
//     offsets do not move.
//   - The log start offset is not the first offset on the disk: remote storage may have the records
//     between them. Only the committed metadata says whether a topic uses it, so a start never
//     infers a deletion from a missing segment (see remote.go and logstart.go).
//   - What was on the disk at a start is checked for corruption at its first read, and all sealed
//     segments are checked periodically (scrub.go). Package replica repairs what is found.
//   - An idle log has no open file, and its memory grows only with what is written to it.
//
// # Locks
//
// These locks of a log are held across file calls, and are taken in this order:
//
//  1. Log.exchanging, for a whole compaction or repair. A repair also holds it while it fetches
//     from another replica. It is only ever taken with TryLock.
//  2. Log.appending, to append, roll or truncate. Its holder may wait until other logs are flushed
//     and their files can be closed.
//  3. Log.flushing, to sync, seal or remove segments. A group commit holds it for many logs, and so
//     skips a log whose lock is taken.
//  4. Log.identifying, Dir.checkpointing or the journal's lock, each for its own files.
//
// A lock that is waited for and held across file calls is a channel of one slot. A goroutine that
// waits for a sync.Mutex would stop the clock of a testing/synctest bubble. The mutexes named mu
// guard memory only, and come last.
package storage
