// Package tiered is tiered storage (KIP-405): it copies sealed segments to an object store, and
// reads, compacts and deletes them there. Objects are named as by Aiven's plugin for Apache Kafka,
// so that either broker can continue with what the other stored. Their formats are in
// docs/reference/format/object-store.md.
//
// A partition's leader copies a segment, and records that in __remote_log_metadata. All brokers
// read that topic, and each replica may then delete its local segment. A read of such an offset
// fetches about 8 MiB into a cache; meanwhile the request waits as for new records.
//
// Package state makes the decisions, and lists their invariants. Read it first, and then:
//
//   - the records: codec.go, remote_metadata.go, cursor.go, catalog.go, writer.go
//   - deleting obsolete records: snapshot.go and snapshot_codec.go
//   - a pass: tier.go and replica.go; then copy.go, delete.go and compact.go. claim.go checks that
//     the store is this cluster's, and pass.go confirms the settings
//   - DeleteRecords and its undoing: start.go
//   - reading: reader.go, with contents.go and extent.go. shelf.go and trail.go decide which
//     extents stay cached, and cache.go with cache_*.go where
//   - a leader that lacks records, or lost remote metadata: recover.go, rescan.go
//
// # Invariants
//
//   - A writer acts on a record only after it has read it back, and has seen it take effect.
//   - Records of __remote_log_metadata are deleted only below a complete snapshot.
//   - A deletion that rests on settings follows a barrier, see [storage.Confirmer].
//   - Nothing is copied to or deleted from a store that this cluster has not claimed.
//   - The cache costs no write, and no trouble of its disks fails a read or a start.
//
// # Locks
//
// The slot of Tier.compacting is held for a whole round of remote compaction, across the barrier
// and the calls to the store. It is taken before any lock. One goroutine at a time copies or
// deletes a partition's segments (Tier.begin); a pass skips a busy partition. The mutexes named mu
// guard memory only, and span no file or network call. That of RemoteMetadata comes before the
// Catalog's, and a shelf's before the cache's. A download holds cache.allocating while it waits for
// space. A cacheDir's slot tidying is held over one call to its disk.
package tiered
