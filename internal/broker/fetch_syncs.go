package broker

import (
	"slices"
	"time"
	"unsafe"

	"ottla/internal/replica"
)

// fetchSyncs are the syncs that a consumer's fetch waits for, even beyond its maximum wait time.
// Clients take the high watermark in a response for the end of the partition. So the response must
// have the records that acks=1 had acknowledged when the request arrived.
//
// That concerns only partitions that are new to the fetch session. A consumer that follows a
// partition gets each record as soon as it is durable.
type fetchSyncs struct {
	pending []replica.PendingSync
	last    time.Time // the latest of their deadlines
	// closed is set once the fetch has waited. Records that were appended since do not hold it.
	closed bool
}

func (s *fetchSyncs) add(sync replica.PendingSync) {
	s.pending = append(s.pending, sync)
	if sync.Deadline.After(s.last) {
		s.last = sync.Deadline
	}
}

// prune forgets the syncs that have ended. It is called before the partitions are read again, and
// reports whether the fetch is at the deadline of its syncs.
func (s *fetchSyncs) prune(now time.Time) (expired bool) {
	expired = len(s.pending) > 0 && !now.Before(s.last)
	s.pending = slices.DeleteFunc(s.pending, func(sync replica.PendingSync) bool { return sync.HasEnded(now) })
	s.closed = true
	return expired
}

// deadline returns when the fetch responds at the latest. own is the end of its maximum wait time.
func (s *fetchSyncs) deadline(own time.Time) time.Time {
	if len(s.pending) > 0 {
		return s.last
	}
	return own
}

// bytes returns the memory that the syncs take.
func (s *fetchSyncs) bytes() int64 {
	return int64(cap(s.pending)) * int64(unsafe.Sizeof(replica.PendingSync{}))
}

// pendingSync returns the sync that the fetch may have to wait for in a partition that it is about
// to read. ok is false if there is none.
func (f *fetching) pendingSync(r *fetchResult) (sync replica.PendingSync, ok bool) {
	if f.replica >= 0 || f.syncs.closed || f.overQuota || r.sentHighWatermark >= 0 {
		return sync, false
	}
	sync = r.from.PendingSync()
	return sync, !sync.HasEnded(f.now)
}

// reachesEnd reports whether the consumer may take the result for the rest of the partition.
func (r *fetchResult) reachesEnd() bool {
	return !r.read.Older && !r.read.More && r.read.Slice.Size() < int(r.want.maxBytes)
}

// awaitsSyncs reports whether the results that were just read have to wait.
func (f *fetching) awaitsSyncs() bool {
	if len(f.syncs.pending) == 0 || slices.ContainsFunc(f.results, func(r fetchResult) bool { return r.err != nil }) {
		return false
	}
	// A sync that has ended since prune may have found its subscription disarmed.
	if slices.ContainsFunc(f.syncs.pending, func(sync replica.PendingSync) bool { return sync.HasEnded(f.now) }) {
		f.waiter.wake()
	}
	return true
}
