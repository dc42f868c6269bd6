package replica

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
)

// TestHandOver: a leader that stops takes no more records from clients. It waits until the other
// replicas have what it took, and tells those who wait who leads next.
func TestHandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, vfs.NewMem(), nil, "/d")
		p := f.lead([]int32{1, 2}, []int32{1, 2})
		f.append(p, "x")
		began := time.Now()
		handedOver := make(chan time.Duration, 1)
		go func() {
			f.set.HandOver(context.Background())
			handedOver <- time.Since(began)
		}()
		time.Sleep(time.Second)
		b, h := batch(1, "y")
		if _, err := p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: 1}); !errors.Is(err, ErrHandingOver) {
			t.Errorf("an append while the leadership is handed over: %v", err)
		}
		if _, err := p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: -1, Coordinator: true}); err != nil {
			t.Errorf("a coordinator's append, which waits for the others anyway: %v", err)
		}
		f.fetch(p, 2, 1, 0)
		if took := <-handedOver; took != time.Second {
			t.Errorf("handed over after %s, but the follower had everything after 1s", took)
		}
		told := make(chan error, 1)
		go func() {
			_ = p.Ready(context.Background())
			_, err := p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: 1})
			told <- err
		}()
		synctest.Wait()
		f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader, r.ISR = 2, []int32{2} }))
		var e *NotLeaderError
		if err := <-told; !errors.As(err, &e) || e.Leader != 2 {
			t.Errorf("a producer that waited was told %v", err)
		}
	})
}

// TestHandOverOfNewLeaderships: a broker that stops may be made the leader once more, because
// another one stops at the same moment. It takes no records there either: nobody waits until others
// have them.
func TestHandOverOfNewLeaderships(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, vfs.NewMem(), nil, "/d")
		p := f.lead([]int32{1, 2}, []int32{1, 2})
		f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader = 2 }))
		synctest.Wait()
		f.set.HandOver(t.Context())
		f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader = 1 }))
		synctest.Wait()
		b, h := batch(1, "x")
		if _, err := p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: 1}); !errors.Is(err, ErrHandingOver) {
			t.Errorf("an append to a partition that came after the hand-over: %v", err)
		}
	})
}

// TestHandOverWaitsNotForEver: a follower that does not fetch, and partitions that nobody else has,
// hold up no stop.
func TestHandOverWaitsNotForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, vfs.NewMem(), nil, "/d")
		alone := f.lead([]int32{1, 2}, []int32{1})
		f.set.HandOver(t.Context())
		f.append(alone, "a partition without another replica in sync takes records on")

		f = newFixture(t, vfs.NewMem(), nil, "/d")
		f.append(f.lead([]int32{1, 2}, []int32{1, 2}), "x")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		f.set.HandOver(ctx)
		if took := time.Since(began); took != time.Second {
			t.Errorf("waited for %s, want 1s", took)
		}
	})
}
