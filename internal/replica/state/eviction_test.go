package state

import (
	"slices"
	"testing"
	"time"

	"ottla/internal/replica/outlier"
)

// leadThree returns an empty partition that broker 1 leads, and in which brokers 2 and 3 have
// fetched.
func leadThree(minISR int, evicted int32, isr ...int32) (*Partition, *Env) {
	env := &Env{Now: 100_000, LagMax: 30_000, MinISR: minISR, Disks: AcksAllWaits, Eligible: func(int32, int64) bool { return true }}
	env.Eviction = &outlier.Eviction{Broker: evicted}
	p := New(1, 0, 0)
	p.Become(Registration{Replicas: []int32{1, 2, 3}, ISR: isr, Leader: 1}, 0, 0, env)
	_, _, _ = p.Fetched(Fetch{Replica: 3}, 0, env)
	if slices.Contains(isr, 2) {
		_, _, _ = p.Fetched(Fetch{Replica: 2}, 0, env)
	}
	return p, env
}

func TestEvictionKeepsEnoughReplicas(t *testing.T) {
	for _, test := range []struct {
		minISR    int
		isr, want []int32
	}{
		{1, []int32{1, 2, 3}, []int32{1, 2}},
		{2, []int32{1, 2, 3}, []int32{1, 2}},
		{3, []int32{1, 2, 3}, nil},
		{1, []int32{1, 3}, nil},
		{2, []int32{1, 2}, nil},
		{3, []int32{1, 2}, []int32{1, 2, 3}},
		{1, []int32{1}, []int32{1, 3}},
	} {
		var got []int32
		if p, _ := leadThree(test.minISR, 3, test.isr...); p.Proposed() != nil {
			got = p.Proposed().ISR
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("ISR %v, min.insync.replicas=%d, broker 3 evicted: proposed %v; want %v", test.isr, test.minISR, got, test.want)
		}
	}
}

func TestEvictedFollowerHoldsUpUntilCommitted(t *testing.T) {
	p, env := leadThree(2, 3, 1, 2, 3)
	p.Want(5)
	p.Appended(5, env)
	p.Synced(5, env)
	env.Now += 7
	_, _, _ = p.Fetched(Fetch{Replica: 2, Offset: 5, SyncedOffset: 5}, 5, env)
	env.Now += 600
	observed := map[int32]outlier.Observation{}
	p.Observe(observed, env)
	if observed[2].Total != 7*time.Millisecond || observed[2].Waiting != 0 || observed[3].Waiting != 607*time.Millisecond {
		t.Errorf("observed %+v; want 7 ms taken by broker 2, and 607 ms of waiting for broker 3", observed)
	}
	if p.HighWatermark() != 0 {
		t.Errorf("the high watermark is %d while broker 3 can be elected", p.HighWatermark())
	}
	p.Become(Registration{Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2}, Leader: 1, PartitionEpoch: 1}, 5, 5, env)
	if p.DurableOffset() != 5 {
		t.Errorf("the durable offset is %d without broker 3; want 5", p.DurableOffset())
	}
}

func TestFullFollowerStaysWhereItKeepsUp(t *testing.T) {
	p, env := leadThree(2, -1, 1, 2, 3)
	env.Eviction = &outlier.Eviction{Broker: 3, Cause: outlier.DiskFull}
	env.Now += 1000
	p.Appended(5, env)
	if got := p.Evict(env); got != nil {
		t.Fatalf("before an append has waited, the leader proposes %v", got.ISR)
	}
	env.Now += fullPatience.Milliseconds()
	if got := p.Evict(env); got == nil || !slices.Equal(got.ISR, []int32{1, 2}) {
		t.Errorf("after that it proposes %+v; want the ISR [1 2]", got)
	}
}

func TestFollowerIsTimedBeforeItsFirstFetch(t *testing.T) {
	env := &Env{Now: 100_000, LagMax: 30_000, MinISR: 2, Disks: AcksAllWaits, Eligible: func(int32, int64) bool { return true }}
	p := New(1, 0, 0)
	p.Become(Registration{Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2, 3}, Leader: 1}, 0, 0, env)
	after := func(d time.Duration) map[int32]outlier.Observation {
		env.Now += d.Milliseconds()
		observed := map[int32]outlier.Observation{}
		p.Observe(observed, env)
		return observed
	}
	if observed := after(10 * time.Second); p.IsTiming() || observed[3].Waiting != 0 {
		t.Fatalf("observed %+v before any append", observed)
	}
	p.Appended(5, env)
	if observed := after(openPatience); !p.IsTiming() || observed[3].Waiting != 0 {
		t.Fatalf("observed %+v while the followers may open their logs; want timing without a wait", observed)
	}
	env.Now += 100
	_, _, _ = p.Fetched(Fetch{Replica: 2, Offset: 5, SyncedOffset: 5}, 5, env)
	if observed := after(500 * time.Millisecond); observed[2] != (outlier.Observation{}) || observed[3].Waiting != 600*time.Millisecond {
		t.Errorf("observed %+v; want nothing of broker 2, and 600 ms of waiting for broker 3", observed)
	}
	env.Eviction = &outlier.Eviction{Broker: 3}
	if got := p.Evict(env); got == nil || !slices.Equal(got.ISR, []int32{1, 2}) {
		t.Errorf("the leader proposes %+v; want the ISR [1 2]", got)
	}
}

// Broker 3 fetches an offset every 100 ms, as fast as the producers write, and stays 30 behind.
func TestBacklogIsNoSickness(t *testing.T) {
	const step, backlog = 100 * time.Millisecond, 30
	p, env := leadThree(2, -1, 1, 2, 3)
	for offset := int64(1); offset <= 1000; offset++ {
		leo := offset + backlog
		p.Appended(leo, env)
		env.Now += step.Milliseconds()
		_, _, _ = p.Fetched(Fetch{Replica: 2, Offset: leo, SyncedOffset: leo}, leo, env)
		_, _, _ = p.Fetched(Fetch{Replica: 3, Offset: offset, SyncedOffset: offset}, leo, env)
		observed := map[int32]outlier.Observation{}
		if p.Observe(observed, env); observed[3].Longest != step {
			t.Fatalf("at offset %d broker 3 takes %+v; want %v", offset, observed[3], step)
		}
		if got := p.Shrink(env); got != nil {
			t.Fatalf("at offset %d the leader proposes the ISR %v", offset, got.ISR)
		}
	}
	env.Now += env.LagMax
	if got := p.Shrink(env); got == nil || !slices.Equal(got.ISR, []int32{1, 2}) {
		t.Errorf("after broker 3 has stopped, the leader proposes %+v; want the ISR [1 2]", got)
	}
}

// A follower outside the ISR has copied the whole log, and its disk takes a while to sync it.
func TestSyncOfCatchUpCountsOnlyIfAppendsWait(t *testing.T) {
	env := &Env{Now: 100_000, LagMax: 30_000, MinISR: 2, Disks: EveryoneWaits, Eligible: func(int32, int64) bool { return true }}
	p := New(1, 0, 0)
	p.Become(Registration{Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2}, Leader: 1}, 0, 0, env)
	for _, step := range []struct {
		leo  int64
		want time.Duration
	}{{5, 0}, {6, 600 * time.Millisecond}} {
		p.Want(step.leo)
		p.Appended(step.leo, env)
		p.Synced(step.leo, env)
		_, _, _ = p.Fetched(Fetch{Replica: 2, Offset: step.leo, SyncedOffset: step.leo}, step.leo, env)
		_, _, _ = p.Fetched(Fetch{Replica: 3, Offset: step.leo}, step.leo, env)
		env.Now += 600
		observed := map[int32]outlier.Observation{}
		if p.Observe(observed, env); observed[3].Waiting != step.want || p.HighWatermark() != 5 {
			t.Errorf("log end %d, high watermark %d: broker 3 is awaited for %v, want %v", step.leo, p.HighWatermark(), observed[3].Waiting, step.want)
		}
	}
}
