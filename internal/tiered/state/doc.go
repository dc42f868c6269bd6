// Package state has the decisions of tiered storage. It does no I/O, reads no clock and takes no
// lock. Package tiered is its driver.
//
// A [Partition] is a state machine that each broker replays from __remote_log_metadata with
// [Partition.Apply]. It knows the partition's log start offset, its remote segments, and the leader
// epoch that may change them. [Partition.Next] says what a replica is to do.
//
//	            Floor            Start                    log end
//	───deleted────┼───condemned────┼───────readable──────────┤
//
// Retention, DeleteRecords and disabling tiered storage move Start, and nothing else. That hides
// records from clients, and [Partition.Undelete] takes it back. Floor follows Start after a grace
// time. Only then are the records deleted, on the disks and in the store.
//
// # Invariants
//
//   - The rule of deletion: the objects of a segment that was Copied are removed only after its
//     records have been below Start, or replaced by compaction, or those of a deleted topic, for
//     the grace time.
//   - A leader writes a Lead record and reads it back before any other. From then on a record of an
//     older leader epoch makes no segment readable or unreadable, and moves no bound.
//   - Floor ≤ Start. Neither applies to records of a later leader epoch than the one that set it.
//   - Only sealed segments below the last stable offset are copied. A leader that is elected
//     without some of them continues after the store's end, see [Partition.IsAheadOf].
//   - A gap between the store and the disk is reported, and moves no bound.
//   - While segments are copied, only the store is compacted. Otherwise only the disks are.
//
// Apache Kafka knows neither the bounds nor fencing. While one of its brokers is
// registered, records about segments carry no epoch, so that all brokers see the same segments, and
// there is no grace time.
package state
