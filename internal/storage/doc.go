// Package storage keeps partitions' record batches on disk, in Apache Kafka's own file layout, and
// gives them back by offset. Read [Log], then [Log.AppendAsLeader], [Log.Read], [Log.Flush],
// [OpenLog] (recovery) and [Dir], which owns the logs of one log directory, its checkpoints and its
// background work. A log is made of segments, which package segment keeps.
//
// # What a log does
//
// A Log orders the work of its parts under its locks. Read these files in this order:
//
//	append    append.go
//	read      read.go, slice.go, stream.go; batch_check.go verifies, export.go serves uploads
//	flush     flush.go; flusher.go decides when, and commit.go and sweep.go use the journal instead;
//	          sync_group.go syncs large appends together
//	          commit_group.go has one commit take the appends of a request
//	truncate  truncate.go, remote_start.go
//	retain    retain.go, logstart.go, remote.go; compact.go and segment_repair.go rewrite segments
//	recover   recover.go, recover_epochs.go, missing_segments.go, journal_replay.go
//
// invariants.go states what all of these maintain.
//
// # Its parts
//
// Each owns its fields, its files and the order in which those change. None knows the Log:
// Log.initParts shows what each is given. Pure rules are in the packages below this one.
//
//	partitionDir       partition_dir.go     whether the log may be written; unsynced names
//	segmentSet         segment_set.go       the segments and their end, see [segment]
//	segmentList        segment_list.go      the file that shows a lost segment
//	segmentSwap        swap.go              one replacement of segments
//	logWriteback       writeback.go         writes ahead of a sync
//	binding            binding.go           which journal entries count; commit_gate.go admits them
//	[Epochs]           epochs.go            leader epochs, see [leaderepoch]
//	[Producers]        producers.go         producer state and snapshots, see [producerstate]
//	[IntegrityKeeper]  integrity.go         what is missing, corrupt or unverified, see [integrity]
//	[RemoteState]      remote_state.go      what tiered storage has and allows
//	[CompactionState]  compaction_marks.go  marks and followers' leases, see [compaction]
//	logQuarantine      quarantine.go        truncated bytes
//
// A Dir is dir.go, with create.go, identity.go, offsets.go, background.go, room.go, setaside.go and
// move.go. What needs no broker is in inspect.go, verify.go, offline_repair.go, losses.go and
// stopped_dir.go.
//
// # Guarantees
//
// Replicas append and read through a Log, the quorum keeps the metadata log and raft's entries in
// one of its own, and the command line dumps and verifies with [DumpSegment] and [VerifyPath]. The
// package knows no leader, follower or request: it is told what to stamp and up to where to read.
//
// What always holds: offsets in a log rise and are never handed out twice; a reader never blocks
// the appender nor the reverse, and keeps what it pinned although the segment is deleted; a write
// or fsync that failed is not tried again, the directory takes nothing more; recovery yields a
// prefix of what was appended, except where damage lies below what was known to be on the disk: it
// reports that ([Log.Integrity]) and keeps the rest. What any truncation removes is quarantined.
//
// # Segments
//
//   - The first flush after a roll seals the old segment, and only then the recovery point passes
//     its end. So recovery trusts a segment that lies wholly below the recovery point, and finishes
//     the seals that a crash interrupted.
//   - A segment whose records stay in remote storage leaves the disk only after that flush, which
//     has saved its leader epochs and its producers.
//   - Compaction and repair write a new segment beside the old ones, and swap it in (swap.go).
//     Both stay below the high watermark, and compaction also below open transactions. Batches
//     move, so a read finds its bound in such a segment by the offset.
//   - The log start offset is not the first offset on the disk: remote storage may have the records
//     between them. Only the committed metadata says whether a topic uses it, so a start never
//     infers a deletion from a missing segment (see remote.go and logstart.go).
//   - What comes from the disk is verified before it is served (slice.go), and all sealed segments
//     are checked periodically (scrub.go). Package replica/repair repairs what is found.
//   - An idle log has no open file, and its memory grows only with what is written to it.
//
// # Locks
//
// These locks of a log are held across file calls, and are taken in this order:
//
//  1. Log.swapping, for a whole compaction or repair. A repair also holds it while it fetches
//     from another replica. It is only ever taken with TryLock. An export holds its directory's
//     lock home.exporting at this level, while it checks a segment.
//  2. The append lock, partitionDir.appending, to append, roll or truncate. Its holder may wait
//     until other logs are flushed and their files can be closed.
//  3. The flush lock, Log.flushing, to sync, seal or remove segments.
//  4. A permit of the disk's scheduler, see package iosched.
//  5. The closed commitGate of a log, which waits for its commits of the journal. They take none of
//     the locks above, except a permit before they enter.
//  6. Log.identifying, IntegrityKeeper.saving, Dir.checkpointing or the journal's locks, each for
//     its own files.
//
// A lock that is waited for and held across file calls is a channel of one slot. A goroutine that
// waits for a sync.Mutex would stop the clock of a testing/synctest bubble. The mutexes named mu
// guard memory only, and come last.
package storage
