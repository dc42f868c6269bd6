package state

import (
	"slices"
	"testing"
)

// With min.insync.replicas=1 a leader commits alone only after the metadata has emptied the ELR.
func TestRelease(t *testing.T) {
	env := &Env{Now: 100_000, LagMax: 30_000, MinISR: 1, Disks: EveryoneWaits, Eligible: func(int32, int64) bool { return false }}
	held := Registration{Replicas: []int32{1, 2, 3}, ISR: []int32{1}, Leader: 1, HasELR: true}
	busy, idle := New(1, 0, 0), New(1, 0, 0)
	busy.Become(held, 0, 0, env)
	idle.Become(held, 0, 0, env)
	busy.Appended(1, env)
	busy.Synced(1, env)
	if q := busy.Release(env); q == nil || !slices.Equal(q.ISR, held.ISR) || busy.Release(env) != nil {
		t.Errorf("a leader with a record proposes %+v; want its ISR, once", q)
	}
	released := held
	released.PartitionEpoch, released.HasELR = 1, false
	if busy.Committed(released, env); busy.HighWatermark() != 0 {
		t.Error("the record is committed before the metadata has the release")
	}
	if busy.Become(released, 1, 1, env); busy.HighWatermark() != 1 {
		t.Error("the record is not committed after the release")
	}

	if env.Now += env.LagMax; idle.Release(env) != nil {
		t.Error("an idle leader releases within replica.lag.time.max.ms")
	}
	if env.Now++; idle.Release(env) == nil {
		t.Error("an idle leader does not release after replica.lag.time.max.ms")
	}
}

// A corrupt follower truncates when a leader epoch begins, so its earlier fetch says nothing.
func TestRejoinNeedsAFetchInThisEpoch(t *testing.T) {
	env := &Env{Now: 100_000, LagMax: 30_000, MinISR: 1, Eligible: func(int32, int64) bool { return true }}
	p, r := New(1, 0, 5), Registration{Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Leader: 1}
	p.Become(r, 5, 5, env)
	if _, _, err := p.Fetched(Fetch{Replica: 2, Offset: 5, SyncedOffset: 5}, 5, env); err != nil {
		t.Fatal(err)
	}
	r.LeaderEpoch, r.PartitionEpoch = 1, 1
	p.Become(r, 5, 5, env)
	r.ISR, r.PartitionEpoch = []int32{1}, 2
	p.Become(r, 5, 5, env)
	if q := p.Expand(env); q != nil {
		t.Errorf("the leader proposes %v", q.ISR)
	}
}
