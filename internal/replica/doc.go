// Package replica has this broker's replicas. It appends records as a leader, limits what
// consumers read, moves the high watermark, and wakes requests that wait for it. The broker's
// handlers call it, and it uses [storage.Log]. Package state has the decisions; this package adds
// locks, waiters and disks.
//
// Read [Partition.Append], [Partition.Read], then [Set.Apply].
//
// invariants.go has the rules for offsets, roles and truncations. These things always hold too:
//
//   - Appends to and reads from one partition share no lock with another partition.
//   - A leader appends nothing after the metadata has replaced it. Its epoch is checked once more
//     while the log's append slot is held.
//   - Functions that wake requests are called without Partition.mu. They must not block, since the
//     caller may hold Partition.following or the log's flush lock.
//   - The goroutine that applies metadata never waits for a disk.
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
