package storage

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/sleep"
	"ottla/internal/storage/journal"
)

const (
	// A sweep takes sweepTime, or less if the commits meanwhile take sweepShare of the room that
	// the journal had at its start. The journal holds the commits of two sweeps at most, so under a
	// steady load each takes a third of it, and the last third is left for a sweep that is late.
	// Linux writes dirty pages back after 30 s, so a longer sweep would save few writes.
	sweepTime  = 30 * time.Second
	sweepShare = 0.5
	// sweepStep is how often a sweep syncs the logs that have become due.
	sweepStep = 50 * time.Millisecond
	// logsPerThread is how many due logs a step syncs one after the other, before it takes a second
	// thread.
	logsPerThread = 16
	// cacheFull is the load of the cache of open segments at which a sweep does not wait: a segment
	// that is not synced cannot be closed.
	cacheFull = 0.9
)

// A sweeper checkpoints the journal. It syncs the segment files of all logs that have entries in
// it, and then releases these. One sweep follows the other. Each spreads its syncs evenly over its
// time, so that they do not delay commits.
type sweeper struct {
	d    *Dir
	wake chan struct{} // one slot: dirty has logs
	full atomic.Bool   // a commit has found no room since the last release
	// released is the mark of the last sweep. Only run uses it.
	released journal.Mark
	mu       struct {
		sync.Mutex
		dirty map[*Log]struct{} // have had entries since the last sweep began
	}
}

func (s *sweeper) init(d *Dir) {
	s.d, s.wake, s.mu.dirty = d, make(chan struct{}, 1), map[*Log]struct{}{}
}

// add has logs synced by the next sweep. The caller holds their flush slots.
func (s *sweeper) add(logs []*Log) {
	s.mu.Lock()
	first := len(s.mu.dirty) == 0
	for _, l := range logs {
		s.mu.dirty[l] = struct{}{}
	}
	s.mu.Unlock()
	if first {
		nudge(s.wake)
	}
}

// run sweeps until ctx ends or the directory fails.
func (s *sweeper) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		}
		if err := s.sweep(ctx, s.d.committer.journal.Load()); err != nil {
			return
		}
	}
}

// sweep releases what has been committed so far.
//
// The mark is taken before the logs, and a log is added before its commit. So the logs of all
// commits before the mark are among those of this sweep or an earlier one. A commit that is in
// flight holds the flush slots of its logs, so the sweep syncs its bytes too.
func (s *sweeper) sweep(ctx context.Context, j *journal.Journal) error {
	mark, began := j.Mark(), time.Now()
	budget := sweepShare * (1 - j.UsedSince(s.released))
	s.mu.Lock()
	left := slices.Collect(maps.Keys(s.mu.dirty))
	clear(s.mu.dirty)
	s.mu.Unlock()
	for all := len(left); len(left) > 0; {
		if err := sleep.For(ctx, sweepStep); err != nil {
			return err
		}
		progress := max(float64(time.Since(began))/float64(sweepTime), j.UsedSince(mark)/budget)
		if budget <= 0 || s.full.Load() || s.d.cache.Load() > cacheFull && s.pending(len(left)) >= s.d.cache.Share()/4 {
			progress = 1
		}
		due := max(0, len(left)-int(math.Ceil(float64(all)*max(0, 1-progress))))
		left = append(left[due:], s.flush(left[:due])...)
		if err := s.d.health.err(); err != nil {
			return err
		}
	}
	if j.Mark() != mark {
		nudge(s.wake) // also if no log is dirty: the commit that was in flight is not released yet
	}
	s.full.Store(false)
	s.released = mark
	if err := j.Release(mark); err != nil && !errors.Is(err, journal.ErrFull) { // then a later sweep does it
		return s.d.health.fail(err)
	}
	return nil
}

// pending returns how many logs wait for a sweep, given those of the present one.
func (s *sweeper) pending(present int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return present + len(s.mu.dirty)
}

// flush syncs logs, and returns those that have to be tried again.
func (s *sweeper) flush(logs []*Log) (again []*Log) {
	synced := make([]bool, len(logs))
	concurrently(min(s.d.o.FlushThreads, 1+len(logs)/logsPerThread), len(logs), func(i int) {
		// The holder of the slot may be waiting until other logs are synced and can be closed.
		timeout := time.NewTimer(sweepStep)
		defer timeout.Stop()
		select {
		case logs[i].flushing <- struct{}{}:
			err := logs[i].flush(logs[i].End().Offset)
			synced[i] = err == nil || errors.Is(err, ErrClosed) // it was synced then, or deleted
		case <-timeout.C:
		}
	})
	for i, l := range logs {
		if !synced[i] {
			again = append(again, l)
		}
	}
	return again
}
