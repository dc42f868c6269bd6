// Package tiered is tiered storage (KIP-405): it copies sealed segments to an object store, and
// reads, compacts and deletes them there. Objects are named as by Aiven's plugin for Apache Kafka,
// so that either broker can continue with what the other stored. Their formats are in
// docs/reference/format/object-store.md.
//
// A partition's leader copies a segment, and records that in __remote_log_metadata. All brokers
// read that topic, and each replica may then delete its local segment. A read of such an offset
// fetches about 8 MiB into a cache on the disk; meanwhile the request waits as for new records.
//
// The files in reading order:
//
//   - which segments exist: segment.go, catalog.go, ledger.go
//   - copying: tier.go, with claim.go, which checks that the store is this cluster's
//   - reading: reader.go, with contents.go, extent.go and the cache in shelf.go
//   - deleting: pass.go and delete.go; expire.go (retention), withdraw.go (tiered storage is
//     disabled) and sweep.go (deleted topics) choose what
//   - compacted topics: compact.go
//   - a partition whose replicas are all lost: recover.go
//
// # Invariants
//
//   - Only sealed segments below the last stable offset are copied.
//   - A failed copy is removed only if it cannot have been recorded as copied. Other replicas may
//     have read that record, and have deleted their local segments.
//   - A copied segment is deleted only if the log starts after it, compaction has replaced it,
//     tiered storage is disabled, or its topic is deleted. A barrier first confirms that the choice
//     rested on current metadata, see [storage.Confirmer].
//   - Nothing is copied to or deleted from a store that this cluster has not claimed.
//   - The records between a log's start offset and its first local segment are in the store. A
//     missing local segment does not show that they were deleted.
//   - A tombstone stays, locally and in the store, while a remote segment may have a value that it
//     deletes.
//
// # Locks
//
// Tier.compacting is held for a whole round of remote compaction, across the barrier and the calls
// to the store. It is only ever taken with TryLock, and before any other lock. One goroutine at a
// time copies or deletes a partition's segments (Tier.begin); a pass skips a busy partition. The
// mutexes named mu guard memory only, and span no file or network call.
package tiered
