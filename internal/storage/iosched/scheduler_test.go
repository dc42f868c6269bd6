package iosched

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Background work waits for the window, and a commit does not.
func TestSchedulerWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New()
		first := s.Begin(Scrub, mostWindow)
		var begun atomic.Bool
		go func() {
			permit := s.Begin(Read, s.Piece())
			begun.Store(true)
			permit.End(7)
		}()
		synctest.Wait()
		s.Begin(Commit, 100).End(100)
		if synctest.Wait(); begun.Load() {
			t.Error("a read has begun although the window is full")
		}
		first.Cancel()
		synctest.Wait()
		if classes := s.Stats().Classes; classes[Read].Bytes != 7 || classes[Commit].Bytes != 100 || classes[Scrub].Operations != 0 {
			t.Errorf("the totals are %+v", classes)
		}
	})
}

func TestHungReadHoldsUpOthersForASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := New(), time.Now()
		hung := s.Begin(Read, s.Piece())
		for range 100 {
			s.Begin(Append, s.Piece()).End(s.Piece())
		}
		if waited := time.Since(began); waited != time.Second {
			t.Errorf("the appends have waited for %v, want 1s", waited)
		}
		hung.End(0)

		began = time.Now() // the read has left the window only once
		defer s.Begin(Read, mostWindow).End(0)
		s.Begin(Append, mostWindow).End(0)
		if waited := time.Since(began); waited != time.Second {
			t.Errorf("after the read has returned, a full window holds work back for %v, want 1s", waited)
		}
	})
}
