//go:build slow

package sim

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
	"ottla/internal/tiered"
	"ottla/test/testenv"
)

// A steppedStore stops at one of its calls until who made it is dead. The call has had its effect
// by then, or will never have it.
type steppedStore struct {
	objstore.Store
	at      int // 0: nowhere
	after   bool
	reached chan struct{}
	dead    chan struct{}

	mu    sync.Mutex
	steps int
}

func (s *steppedStore) step(do func() error) error {
	s.mu.Lock()
	s.steps++
	last := s.steps == s.at
	s.mu.Unlock()
	if !last {
		return do()
	}
	if s.after {
		do()
	}
	close(s.reached)
	<-s.dead
	return errStore
}

func (s *steppedStore) Put(ctx context.Context, name string, data io.ReaderAt, size int64) error {
	return s.step(func() error { return s.Store.Put(ctx, name, data, size) })
}

func (s *steppedStore) Get(ctx context.Context, name string, off, n int64) (r io.ReadCloser, err error) {
	err = s.step(func() (err error) { r, err = s.Store.Get(ctx, name, off, n); return err })
	return r, err
}

func (s *steppedStore) Delete(ctx context.Context, name string) error {
	return s.step(func() error { return s.Store.Delete(ctx, name) })
}

// TestKilledAtEachStepOfRemoteStorage: a topic is copied to remote storage, read from there, cut at
// its beginning and deleted. The broker is killed at each call of the store in turn, or at three
// for each seed. No record is lost, and in the end the store has nothing that nobody needs.
func TestKilledAtEachStepOfRemoteStorage(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	steps := 0
	synctest.Test(t, func(t *testing.T) { steps = liveInRemoteStorage(t, 0, false) })
	if steps < 30 {
		t.Fatalf("the store was called %d times", steps)
	}
	kills := min(steps, 3*int(*seedsFlag))
	for i := range kills {
		at := 1 + i*steps/kills
		for _, after := range []bool{false, true} {
			t.Run(fmt.Sprintf("step=%d,after=%v", at, after), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { liveInRemoteStorage(t, at, after) })
			})
		}
	}
}

// liveInRemoteStorage takes a topic through its life, and returns how often the store was called.
func liveInRemoteStorage(t *testing.T, at int, after bool) int {
	s := &steppedStore{Store: objstore.NewDirectory(vfs.NewMem(), "/cold"), at: at, after: after, reached: make(chan struct{}), dead: make(chan struct{})}
	w := newRemoteWorld(t, 1, 1, s)
	for _, n := range w.nodes { // hours will pass
		n.settings["remote.log.manager.task.interval.ms"], n.settings["log.retention.check.interval.ms"] = "20000", "20000"
		n.settings["metadata.max.idle.interval.ms"] = "60000"
	}
	w.startAll()
	defer w.stopAll()
	// The first calls of the store race with the response, which is not retried. So the broker is
	// killed only after it.
	w.createReplicated("r", 1, 1, remoteTopic...)
	over, killer := make(chan struct{}), sync.WaitGroup{}
	defer killer.Wait()
	defer close(over)
	killer.Go(func() {
		select {
		case <-s.reached:
			n := w.brokers()[0]
			n.kill()
			close(s.dead)
			if err := n.start(context.Background()); err != nil {
				t.Error(err)
			}
		case <-over:
		}
	})

	cl := w.client(kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer cl.Close()
	admin := kadm.NewClient(cl)
	const records, kept = 40, 20
	for i := range records {
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "r", Value: fmt.Appendf(nil, "%0200d", i)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(3 * time.Minute)
	w.readNumbered(0, records)

	before := kadm.Offsets{}
	before.AddOffset("r", 0, kept, -1)
	until(t, "delete records", func() error {
		r, err := admin.DeleteRecords(t.Context(), before)
		if err == nil {
			err = r.Error()
		}
		return err
	})
	const most = 3 * (records - kept) / 5                                                                    // three objects for a segment, which has more than five records
	s.await(t, "the second half of the topic", func(n int) bool { return 1 < n && n <= most+1 && n%3 == 1 }) // one has the topic's settings
	w.readNumbered(kept, records)

	until(t, "delete the topic", func() error { _, err := admin.DeleteTopic(t.Context(), "r"); return err })
	s.await(t, "the deleted topic", func(n int) bool { return n == 0 })
	return s.steps
}

// await waits until the number of objects that belong to topics is right. What an interrupted copy
// has left may take an hour to go.
func (s *steppedStore) await(t *testing.T, what string, right func(objects int) bool) {
	t.Helper()
	var names []string
	for range 12 {
		names = nil
		for o, err := range s.List(t.Context(), "") {
			if err != nil {
				t.Fatal(err)
			}
			if !strings.HasPrefix(o.Name, "ottla-clusters/") {
				names = append(names, o.Name)
			}
		}
		if right(len(names)) {
			return
		}
		time.Sleep(10 * time.Minute)
	}
	t.Errorf("of %s there are %d objects:\n%s", what, len(names), strings.Join(names, "\n"))
}

// until calls do until it succeeds.
func until(t *testing.T, what string, do func() error) {
	t.Helper()
	err := do()
	for range 60 {
		if err == nil {
			return
		}
		time.Sleep(time.Second)
		err = do()
	}
	t.Fatalf("%s: %v", what, err)
}

// A slowStore takes long to store what replaces the beginning of a partition.
type slowStore struct {
	objstore.Store
	begun atomic.Int32 // how often the beginning was stored
}

func (s *slowStore) Put(ctx context.Context, name string, data io.ReaderAt, size int64) error {
	if strings.Contains(name, "/00000000000000000000-") && strings.HasSuffix(name, tiered.LogSuffix) && s.begun.Add(1) == 2 {
		time.Sleep(90 * time.Minute)
	}
	return s.Store.Put(ctx, name, data, size)
}

// TestSlowRemoteCompaction: it takes longer to replace a segment in remote storage than after which
// the remains of a copy are given up that was interrupted. The segment is not taken for one.
// Nothing stays of it when the topic is deleted, before that or after.
func TestSlowRemoteCompaction(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, late := range []bool{false, true} {
		t.Run(fmt.Sprintf("deleted late=%v", late), func(t *testing.T) {
			s := &slowStore{Store: memoryStore()}
			withCompactedTopic(t, s, func(c *compactedTopic) {
				for range 2 {
					c.fill()
					time.Sleep(time.Minute)
				}
				if late {
					time.Sleep(2 * time.Hour)
					c.check()
				}
				if s.begun.Load() < 2 {
					c.t.Error("nothing was replaced")
				}
				until(c.t, "delete the topic", func() error { _, err := kadm.NewClient(c.plain).DeleteTopic(c.t.Context(), "r"); return err })
				time.Sleep(2 * time.Hour)
				(&steppedStore{Store: s}).await(c.t, "the deleted topic", func(n int) bool { return n == 0 })
			}, "cleanup.policy=compact", "local.retention.ms=1000")
		})
	}
}

// TestKilledAtEachStepOfRemoteCompaction is TestKilledAtEachStepOfRemoteStorage with a topic that
// is compacted. No value is lost, none that was deleted or aborted rises, and the store keeps
// nothing that nobody needs.
func TestKilledAtEachStepOfRemoteCompaction(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	steps := compactInRemoteStorage(t, 0, false)
	if steps < 50 {
		t.Fatalf("the store was called %d times", steps)
	}
	kills := min(steps, 3*int(*seedsFlag))
	for i := range kills {
		at := 1 + i*steps/kills
		t.Run(fmt.Sprintf("step=%d", at), func(t *testing.T) {
			t.Parallel()
			compactInRemoteStorage(t, at, i%2 == 0)
		})
	}
}

// compactInRemoteStorage takes a compacted topic through its life, and returns how often the store
// was called.
func compactInRemoteStorage(t *testing.T, at int, after bool) (steps int) {
	s := &steppedStore{Store: memoryStore(), after: after}
	withCompactedTopic(t, s, func(c *compactedTopic) {
		over, killer := make(chan struct{}), sync.WaitGroup{}
		defer killer.Wait()
		defer close(over)
		s.mu.Lock()
		s.steps, s.at, s.reached, s.dead = 0, at, make(chan struct{}), make(chan struct{})
		s.mu.Unlock()
		killer.Go(func() {
			select {
			case <-s.reached:
				n := c.w.brokers()[0]
				n.kill()
				close(s.dead)
				if err := n.start(context.Background()); err != nil {
					c.t.Error(err)
				}
			case <-over:
			}
		})
		cl := c.w.teller("teller")
		defer cl.Close()
		for i := range 3 {
			c.put(c.plain, "deleted", "old")
			c.transact(cl, "aborted", "never", kgo.TryAbort)
			c.want["k"] = fmt.Sprint(i)
			c.transact(cl, "k", c.want["k"], kgo.TryCommit)
			c.transact(cl, "deleted", "", kgo.TryCommit)
			c.fill()
			time.Sleep(3 * time.Minute)
			c.check()
		}
		until(c.t, "delete the topic", func() error { _, err := kadm.NewClient(c.plain).DeleteTopic(c.t.Context(), "r"); return err })
		s.await(c.t, "the deleted topic", func(n int) bool { return n == 0 })
	}, "cleanup.policy=compact", "local.retention.ms=1000", "delete.retention.ms=60000")
	return s.steps
}

// TestSweptByTwoBrokers: a broker is slow to delete what two deleted topics have left. Another one
// takes that over, and is done first.
func TestSweptByTwoBrokers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &steppedStore{Store: memoryStore(), reached: make(chan struct{}), dead: make(chan struct{})}
		w := newRemoteWorld(t, 1, 2, s)
		for _, n := range w.nodes {
			n.settings["rlmm.config.remote.log.metadata.topic.num.partitions"] = "1"
			n.settings["rlmm.config.remote.log.metadata.topic.min.isr"] = "1"
			n.settings["remote.log.manager.task.interval.ms"] = "10000"
		}
		w.startAll()
		defer w.stopAll()
		for _, name := range []string{"a", "b"} {
			w.write(name, w.createReplicated(name, 1, 1, remoteTopic...), "a record")
		}
		time.Sleep(35 * time.Second)
		s.mu.Lock()
		s.at = s.steps + 1
		s.mu.Unlock()
		w.deleteTopic("a")
		w.deleteTopic("b")
		<-s.reached
		slow, other := w.leaderAndFollower("__remote_log_metadata")
		w.reassign("__remote_log_metadata", []int32{int32(other.id)})
		s.await(t, "the deleted topics", func(n int) bool { return n == 0 })
		time.Sleep(time.Second)
		close(s.dead)
		time.Sleep(time.Second)
		if err := slow.process.Err(); err != nil {
			t.Error(err)
		}
	})
}
