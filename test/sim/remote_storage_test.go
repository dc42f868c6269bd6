//go:build slow

package sim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/objstore"
)

// remoteTopic has the settings of a topic that keeps next to nothing on the brokers' disks.
var remoteTopic = []string{"remote.storage.enable=true", "internal.segment.bytes=2000", "retention.ms=-1", "local.retention.ms=1000"}

// A badStore fails now and then, and answers late, or with half of an object, or with a wrong byte.
type badStore struct {
	objstore.Store
	mu   sync.Mutex
	rng  *rand.Rand
	full atomic.Bool // it takes nothing more
}

var errStore = errors.New("the object store does not feel like it")

func (s *badStore) fails() error {
	s.mu.Lock()
	late, fails := time.Duration(s.rng.IntN(300))*time.Millisecond, s.rng.IntN(10) == 0
	s.mu.Unlock()
	time.Sleep(late)
	if fails {
		return errStore
	}
	return nil
}

// lies reports whether an answer is to be wrong.
func (s *badStore) lies() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rng.IntN(50) == 0
}

func (s *badStore) Put(ctx context.Context, name string, data io.ReaderAt, size int64) error {
	if s.full.Load() {
		return errStore
	}
	if err := s.fails(); err != nil {
		return err
	}
	if err := s.Store.Put(ctx, name, data, size); err != nil {
		return err
	}
	return s.fails() // and has it all the same
}

func (s *badStore) Get(ctx context.Context, name string, off, n int64) (io.ReadCloser, error) {
	if err := s.fails(); err != nil {
		return nil, err
	}
	r, err := s.Store.Get(ctx, name, off, n)
	if err == nil && s.lies() {
		b, err := io.ReadAll(r)
		if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, err
		}
		b[int(n)%len(b)] ^= 1 << (n % 7)
		return io.NopCloser(io.MultiReader(bytes.NewReader(b), errorReader{err})), r.Close()
	}
	if err == nil && s.fails() != nil {
		return struct {
			io.Reader
			io.Closer
		}{io.MultiReader(io.LimitReader(r, n/2), brokenReader{}), r}, nil
	}
	return r, err
}

type brokenReader struct{}

func (brokenReader) Read([]byte) (int, error) { return 0, errStore }

// An errorReader ends with an error, or as usual if that is nil.
type errorReader struct{ err error }

func (r errorReader) Read([]byte) (int, error) { return 0, cmp.Or(r.err, io.EOF) }

func (s *badStore) Delete(ctx context.Context, name string) error {
	if err := s.fails(); err != nil {
		return err
	}
	return s.Store.Delete(ctx, name)
}

// A reachable is the object store as a process sees it, which can change nothing once it is dead.
type reachable struct {
	objstore.Store
	alive func() bool
}

func (s reachable) Put(ctx context.Context, name string, data io.ReaderAt, size int64) error {
	if !s.alive() {
		return errStore
	}
	return s.Store.Put(ctx, name, data, size)
}

func (s reachable) Delete(ctx context.Context, name string) error {
	if !s.alive() {
		return errStore
	}
	return s.Store.Delete(ctx, name)
}

// newRemoteWorld makes a world of one controller and some brokers, with remote storage.
func newRemoteWorld(t *testing.T, seed uint64, brokers int, store objstore.Store) *world {
	w := newWorld(t, seed, 1, brokers)
	w.store = store
	for _, n := range w.nodes {
		n.settings = map[string]string{
			"transaction.state.log.replication.factor": "3", "transaction.state.log.min.isr": "2", "transaction.state.log.num.partitions": "2",
			"remote.log.storage.system.enable": "true", "remote.log.manager.task.interval.ms": "1000", "log.retention.check.interval.ms": "1000",
			"ottla.remote.delete.delay.ms":                         "3000",
			"rlmm.config.remote.log.metadata.topic.num.partitions": "2", "rlmm.config.remote.log.metadata.topic.replication.factor": fmt.Sprint(brokers),
		}
		for _, host := range []string{"client", n.host()} {
			w.net.Delay(host, n.host(), 100*time.Microsecond) // else a client that asks again at once stops the clock
		}
	}
	return w
}

// startRemoteWorld starts a newRemoteWorld whose nodes have these settings, too. It is stopped at
// the end of the test.
func startRemoteWorld(t *testing.T, brokers int, store objstore.Store, settings ...string) *world {
	w := newRemoteWorld(t, 1, brokers, store)
	for _, n := range w.nodes {
		for _, s := range settings {
			key, value, _ := strings.Cut(s, "=")
			n.settings[key] = value
		}
	}
	w.startAll()
	t.Cleanup(w.stopAll)
	return w
}

// startWithMetadataApart starts three brokers with these settings. Two have topic "r", and the
// third has __remote_log_metadata, which so does not depend on them.
func startWithMetadataApart(t *testing.T, store objstore.Store, settings ...string) (w *world, leader, follower, third *node) {
	const prefix = "rlmm.config.remote.log.metadata.topic."
	w = startRemoteWorld(t, 3, store, append(settings, prefix+"replication.factor=1", prefix+"min.isr=1", prefix+"num.partitions=1")...)
	w.createReplicated("r", 2, 1, remoteTopic...)
	time.Sleep(10 * time.Second) // until the brokers have made __remote_log_metadata
	leader, follower = w.leaderAndFollower("r")
	third = w.brokers()[slices.IndexFunc(w.brokers(), func(n *node) bool { return n != leader && n != follower })]
	w.reassign("__remote_log_metadata", []int32{int32(third.id)})
	w.awaitReassigned("__remote_log_metadata")
	return w, leader, follower, third
}

// restoreAfter has a cluster write topic "r" and get lost. damage may change what the store has
// then. It returns a new cluster that has restored the topic.
func restoreAfter(t *testing.T, write func(lost *world), damage func(objstore.Store)) *world {
	lost := startRemoteWorld(t, 3, memoryStore())
	lost.createReplicated("r", 1, 1, "remote.storage.enable=true", "internal.segment.bytes=2000", "retention.ms=-1")
	write(lost)
	time.Sleep(10 * time.Second)
	lost.stopAll()
	damage(lost.store)
	w := newRemoteWorld(t, 2, 1, lost.store)
	w.startAll()
	t.Cleanup(w.stopAll)
	w.restore("r", 1)
	return w
}

// change changes settings of topic "r".
func (w *world) change(settings ...string) {
	w.t.Helper()
	cl := w.client()
	defer cl.Close()
	alter(w.t, cl, settings...)
}

// writer returns a client that writes each record at once, as it is.
func (w *world) writer() *kgo.Client {
	return w.client(kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(100*time.Millisecond))
}

// writeValues writes records with these values to topic "r", one after the other.
func (w *world) writeValues(values []string) {
	w.t.Helper()
	cl := w.writer()
	defer cl.Close()
	for _, v := range values {
		r := &kgo.Record{Topic: "r", Value: []byte(v)}
		until(w.t, "write", func() error { return cl.ProduceSync(w.t.Context(), r).FirstErr() })
	}
}

// writeKeyed is writeValues through a broker, with a key of its own for each record.
func (w *world) writeKeyed(through *node, values []string) {
	w.t.Helper()
	cl := w.writer()
	defer cl.Close()
	if err := cl.UpdateSeedBrokers(through.address()); err != nil {
		w.t.Fatal(err)
	}
	for _, v := range values {
		r := &kgo.Record{Topic: "r", Key: []byte(v[:12]), Value: []byte(v)}
		until(w.t, "write", func() error { return cl.ProduceSync(w.t.Context(), r).FirstErr() })
	}
}

// writeWithin writes a value to topic "r" in a transaction. Others are written before it ends.
func (w *world) writeWithin(cl *kgo.Client, value string, others []string, end kgo.TransactionEndTry) {
	w.t.Helper()
	until(w.t, "begin a transaction", cl.BeginTransaction)
	if err := cl.ProduceSync(w.t.Context(), &kgo.Record{Topic: "r", Value: []byte(value)}).FirstErr(); err != nil {
		w.t.Fatal(err)
	}
	w.writeValues(others)
	if err := cl.EndTransaction(w.t.Context(), end); err != nil {
		w.t.Fatal(err)
	}
}

// valuesOf returns n values that say who has them.
func valuesOf(who string, n int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprintf("%s %d %0200d", who, i, 0))
	}
	return values
}

// TestNewReplicaOfRemoteTopic: a new replica copies only what is not in remote storage alone, and
// can lead all the same. It knows the producers, which Apache Kafka forgets there.
func TestNewReplicaOfRemoteTopic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startRemoteWorld(t, 3, memoryStore())
		w.createReplicated("r", 2, 1, remoteTopic...)
		cl := w.client(kgo.ProducerLinger(0))
		defer cl.Close()
		const records = 100
		for i := range records {
			if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "r", Value: fmt.Appendf(nil, "%0200d", i)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		was := w.partitionOf("r").Replicas
		var added *node
		for _, n := range w.brokers() {
			if !slices.Contains(was, int32(n.id)) {
				added = n
			}
		}
		w.reassign("r", []int32{int32(added.id)})
		w.awaitReassigned("r")
		if leader := w.leaderOf("r"); leader != added {
			t.Fatalf("node %d leads, not %d", leader.id, added.id)
		}
		if start, here := added.offset("r", -2), added.offset("r", -4); start != 0 || here < records/2 {
			t.Errorf("the log of the new replica begins at %d, and here at %d", start, here)
		}
		req := kmsg.NewPtrDescribeProducersRequest()
		topic := kmsg.NewDescribeProducersRequestTopic()
		topic.Topic, topic.Partitions = "r", []int32{0}
		req.Topics = append(req.Topics, topic)
		if known := mustAsk[*kmsg.DescribeProducersResponse](added, req).Topics[0].Partitions[0].ActiveProducers; len(known) != 1 || known[0].LastSequence != records-1 {
			t.Errorf("the new replica knows the producers %+v", known)
		}
		w.readNumbered(0, records)
	})
}

// TestRemoteStorageAfterUncleanElection: the leader copies records that its follower has never
// seen, and is lost. The follower leads, and continues after them.
func TestRemoteStorageAfterUncleanElection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startRemoteWorld(t, 3, memoryStore())
		w.createReplicated("r", 2, 1, remoteTopic...)
		cl := w.writer()
		defer cl.Close()
		var want []string
		write := func(what string, n int) {
			t.Helper()
			for range n {
				r := &kgo.Record{Topic: "r", Value: fmt.Appendf(nil, "%s %0200d", what, len(want))}
				until(t, "write", func() error { return cl.ProduceSync(t.Context(), r).FirstErr() })
				want = append(want[:r.Offset], string(r.Value))
			}
		}
		time.Sleep(10 * time.Second) // until the brokers have made __remote_log_metadata
		write("seen by both", 40)
		leader, follower := w.leaderAndFollower("r")
		follower.isolate(true)
		write("seen by the leader", 20)
		until(t, "copy that", func() error {
			if copied := leader.offset("r", -4); copied <= 45 {
				return fmt.Errorf("only the records up to offset %d are in remote storage alone", copied)
			}
			return nil
		})
		stored := leader.offset("r", -4) - 1
		leader.kill()
		follower.isolate(false)
		until(t, "elect a leader", func() error { return w.tryElectUnclean(follower, "r") })
		write("seen by who was the follower", 50)
		if !strings.HasPrefix(want[stored], "seen by the leader") {
			t.Fatalf("offset %d was in the store, and got a second record", stored)
		}
		w.expect(0, want)
		if err := leader.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.awaitInSync("r", 2)
		time.Sleep(time.Minute)
		w.expect(0, want)
	})
}

// readNumbered reads topic "r" from its beginning, and checks that it has the records with the
// numbers [from, to), each at its offset.
func (w *world) readNumbered(from, to int) {
	w.t.Helper()
	var want []string
	for i := from; i < to; i++ {
		want = append(want, fmt.Sprintf("%0200d", i))
	}
	w.expect(from, want)
}

// expect reads topic "r" from its beginning, and checks that it has these values from an offset on.
func (w *world) expect(from int, want []string) {
	t := w.t
	t.Helper()
	reader := w.client(kgo.ConsumeTopics("r"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer reader.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	for next := from; next < from+len(want); {
		fetches := reader.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("seed %d: no more records from offset %d on", w.seed, next)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Offset != int64(next) || string(r.Value) != want[next-from] {
				t.Fatalf("seed %d: offset %d has %s, want that of %d, %s", w.seed, r.Offset, r.Value, next, want[next-from])
			}
			next++
		})
	}
}

// committedUpTo returns the committed values of topic "r", from its beginning up to a last one.
func (w *world) committedUpTo(last string) (got []string) {
	reader := w.client(kgo.ConsumeTopics("r"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer reader.Close()
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	for !slices.Contains(got, last) && ctx.Err() == nil {
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	return got
}
