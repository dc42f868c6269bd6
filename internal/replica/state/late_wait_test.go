package state

import (
	"slices"
	"testing"
)

// TestLateWaitForSilentFollower: a follower has fetched the whole log, has not synced it, and is
// cut off. Only then somebody waits for the disks. The follower has to leave the ISR, although
// nothing is appended.
func TestLateWaitForSilentFollower(t *testing.T) {
	env := &Env{Now: 1, LagMax: 1000, MinISR: 1, Disks: AcksAllWaits, Eligible: func(int32, int64) bool { return true }}
	p := New(1, 0, 0)
	reg := Registration{Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Leader: 1}
	p.Become(reg, 0, 0, env)
	p.Appended(5, env)
	if _, _, err := p.Fetched(Fetch{Replica: 2, Offset: 5}, 5, env); err != nil {
		t.Fatal(err)
	}
	shrinkAfter := func(ms int64) *Proposal {
		env.Now += ms
		return p.Shrink(env)
	}
	if shrinkAfter(10*env.LagMax) != nil {
		t.Fatal("the follower leaves the ISR while nobody waits for it")
	}
	p.Want(5)
	p.Synced(5, env)
	if shrinkAfter(1) != nil || shrinkAfter(env.LagMax-1) != nil {
		t.Fatal("the follower gets no time to sync")
	}
	if change := shrinkAfter(2); change == nil || !slices.Equal(change.ISR, []int32{1}) {
		t.Fatalf("the proposal is %+v, want the ISR [1]", change)
	}
	reg.ISR, reg.PartitionEpoch = []int32{1}, 1
	if p.Become(reg, 5, 5, env); p.DurableOffset() != 5 {
		t.Errorf("the durable offset is %d, want 5", p.DurableOffset())
	}
}
