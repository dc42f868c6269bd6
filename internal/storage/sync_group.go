package storage

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/segment"
)

// Large appends are synced in their segments. Such a file has grown, so its fsync also commits the
// file system's metadata. One commit serves all files whose bytes have reached the disk by then.
// So logs that are due together are synced as a group: the bytes of all are written out first, and
// then each file is synced. Durability rests on these fsyncs alone.
//
// The wait for a group's place is what collects the next group, as in a group commit. On ext4 it
// also keeps most writes out of a running commit, which would split each into two requests.

const (
	// syncGroups is how many groups are synced at a time. One writes while the other commits.
	syncGroups = 2
	// mostGroupedLogs bounds a group, since each of its fsyncs takes a thread.
	mostGroupedLogs = 16
	// mostGroupedBytes bounds the unwritten bytes of a log in a group. A log with more gains little
	// from sharing a commit, and would delay the others.
	mostGroupedBytes = 512 << 10
	// groupTimeout is how long a group keeps its place, and waits for its writes. So a file that
	// hangs holds up no other log for longer.
	groupTimeout = 100 * time.Millisecond
)

// A syncQueue has the due logs that the journal does not take, in the order of their arrival. The
// flusher's mutex guards it.
type syncQueue struct {
	single, grouped []*Log
	groups          int  // that have a place
	lastWasGroup    bool // the two lists take turns
}

// A syncJob is a group of logs, which may have one member, or else a single log.
type syncJob struct {
	logs    []*Log
	isGroup bool
}

// joinsGroup reports whether the next sync of the log is that of a large append, and no more. A
// sync of few bytes goes first at the disk, and so waits for no group.
func (l *Log) joinsGroup() bool {
	a := l.segments.active()
	return a != nil && a.Unsynced() >= bypassBytes && a.Unwritten() <= min(l.segments.disk.Piece(), mostGroupedBytes) &&
		!l.segments.awaitsSeal()
}

func (q *syncQueue) add(l *Log) {
	if l.joinsGroup() {
		q.grouped = append(q.grouped, l)
	} else {
		q.single = append(q.single, l)
	}
}

func (q *syncQueue) hasGroup() bool { return len(q.grouped) > 0 && q.groups < syncGroups }

// hasJob reports whether take would return logs.
func (q *syncQueue) hasJob() bool { return q.hasGroup() || len(q.single) > 0 }

// take takes out the next job; it has no logs if there is none. A group holds one of the places.
func (q *syncQueue) take() (job syncJob) {
	list, n := &q.single, min(len(q.single), 1)
	if job.isGroup = q.hasGroup() && (n == 0 || !q.lastWasGroup); job.isGroup {
		list, n = &q.grouped, groupSize(q.grouped)
		q.groups++
	}
	q.lastWasGroup = job.isGroup
	job.logs = slices.Clone((*list)[:n])
	clear((*list)[:n])
	*list = (*list)[n:]
	for _, l := range job.logs {
		l.queued.by.Store(beingSynced)
	}
	return job
}

// groupSize returns how many of the first logs make a group: those that fit into a piece, and at
// least one.
func groupSize(logs []*Log) int {
	logs = logs[:min(len(logs), mostGroupedLogs)]
	left := logs[0].segments.disk.Piece()
	for i, l := range logs {
		if left -= l.unwritten.activeBytes(); left < 0 {
			return max(i, 1)
		}
	}
	return len(logs)
}

// syncGroup syncs a group, and frees its place.
func (f *flusher) syncGroup(logs []*Log) {
	var begun atomic.Bool
	syncAll := func() {
		if begun.Swap(true) {
			return
		}
		var others sync.WaitGroup
		for _, l := range logs[1:] {
			others.Go(func() { f.syncAwaited(l) })
		}
		f.syncAwaited(logs[0])
		others.Wait()
	}
	overdueEnded := make(chan struct{})
	overdue := time.AfterFunc(groupTimeout, func() {
		defer close(overdueEnded)
		f.freePlace()
		sleep.Wake(f.changed)
		syncAll()
	})
	if len(logs) > 1 {
		writeOutTogether(logs)
	}
	syncAll()
	if overdue.Stop() {
		f.freePlace()
	} else {
		<-overdueEnded
	}
}

func (f *flusher) freePlace() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.awaited.groups--
}

// writeOutTogether writes out the active segments of logs, with one permit for their disk. An error
// fails the directory, so that no sync follows.
func writeOutTogether(logs []*Log) {
	disk := logs[0].segments.disk
	piece, bytes := disk.Piece(), int64(0)
	for _, l := range logs {
		bytes += l.unwritten.activeBytes()
	}
	permit := disk.Begin(iosched.Append, min(bytes, piece))
	writes, written := make([]segment.Write, len(logs)), int64(0)
	for i, l := range logs {
		if a := l.segments.active(); a != nil && l.dir.usable() == nil {
			writes[i] = a.StartWriteOut(2*piece - written) // the logs may have grown during the wait
			written += writes[i].Bytes
		}
	}
	for i, l := range logs {
		l.unwritten.noteError(writes[i].Wait())
	}
	permit.End(written)
}
