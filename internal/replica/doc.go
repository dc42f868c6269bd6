// Package replica has this broker's replicas. It appends records as a leader, limits what
// consumers read, moves the high watermark, and wakes requests that wait for it. The broker's
// handlers call it, and it uses [storage.Log]. Package state has the decisions; this package adds
// locks, waiters and disks.
//
// # Reading order
//
// A [Partition] takes the requests and the metadata, and orders the work of its parts:
//
//	append     partition.go; wait.go has the wait for acks=all
//	read       read.go; feed.go serves a follower that keeps up
//	metadata   [Set.Apply] in set.go, then become.go
//
// Each part owns its fields, and states its rule in the comment of its type. The parts share a
// partitionCore (core.go), and call no method of the Partition: newPartition shows what each is
// given.
//
//	watermarks  watermarks.go  the published offsets and their waiters; truncation.go lowers them
//	readers     readers.go     the syncs that consumers start and wait for
//	progress    progress.go    a leader's followers, its ISR and its lineage (lineage.go)
//	follower    follower.go    the copy of the leader's log; following.go brings it the responses,
//	                           and rebuild.go finds a log that cannot be continued
//	preparer    preparer.go    what a log needs before a new leader epoch
//
// # Guarantees
//
// invariants.go has the rules for offsets, roles and truncations. These things always hold too:
//
//   - Appends to and reads from one partition share no lock with another partition.
//   - A leader appends nothing after the metadata has replaced it. Its epoch is checked once more
//     while the log's append lock is held.
//   - Functions that wake requests are called without Partition.mu. They must not block, since the
//     caller may hold Partition.following or the log's flush lock.
//   - The goroutine that applies metadata never waits for a disk.
//
// # Locks
//
// A partition's locks are taken in this order:
//
//  1. Partition.following, to append as a follower, truncate, change the role or finish a move. It
//     is held across file calls, but not across requests to other brokers. A leader's append does
//     not take it.
//  2. The locks of the log that span file calls, see package storage.
//  3. Partition.mu, which guards memory only. Under it, only methods of the log that do no I/O are
//     called.
package replica
