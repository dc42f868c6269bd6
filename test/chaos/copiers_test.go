//go:build chaos

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/chaos/history"
)

const (
	copying      = 2                // copiers at a time
	copyTimeout  = 10 * time.Second // of their transactions
	copiersGroup = "copiers"
)

// copiers read the clients' topic as a group and write it to another one. Each transaction has some
// records and the offsets up to which they were read. So in the end the topics are the same, and
// nobody with read_committed has seen anything else on the way.
type copiers struct {
	clients *clients
	topic   string
	wait    sync.WaitGroup
	stop    context.CancelFunc
	ended   struct{ commits, aborts atomic.Int64 }

	mu       sync.Mutex
	failures map[string]int              // copiers that gave up, by the error
	read     [partitions][]history.Value // by a reader with read_committed
}

func startCopiers(w *clients) *copiers {
	w.t.Helper()
	c := &copiers{clients: w, topic: w.topic + "-copy", failures: map[string]int{}}
	w.cluster.await("topic "+c.topic+" is made", func(ctx context.Context) error {
		_, err := w.cluster.admin.CreateTopic(ctx, partitions, w.cluster.replicas, nil, c.topic)
		if errors.Is(err, kerr.TopicAlreadyExists) {
			return nil
		}
		return err
	})
	var ctx context.Context
	ctx, c.stop = context.WithCancel(context.Background())
	w.t.Cleanup(func() { c.stop(); c.wait.Wait() })
	for id := range copying {
		c.wait.Go(func() {
			for ctx.Err() == nil {
				c.copy(ctx, fmt.Sprintf("copier-%d", id))
			}
		})
	}
	c.wait.Go(func() { c.watch(ctx) })
	return c
}

// copy is a copier for up to a minute. Every other one vanishes with its transaction open. The next
// one has the same transactional id, and so ends it.
func (c *copiers) copy(ctx context.Context, id string) {
	alive, cancel := c.clients.cluster.life(ctx)
	defer cancel()
	s, err := kgo.NewGroupTransactSession(append(c.clients.cluster.clientOptions(), kgo.TransactionalID(id), kgo.TransactionTimeout(copyTimeout),
		kgo.ConsumerGroup(copiersGroup), kgo.ConsumeTopics(c.clients.topic), kgo.FetchMaxWait(500*time.Millisecond), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.SessionTimeout(3*time.Second), kgo.HeartbeatInterval(300*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.UnknownTopicRetries(-1))...)
	if err != nil {
		c.clients.t.Error(err)
		return
	}
	defer s.Close()
	for alive.Err() == nil {
		records := s.PollRecords(alive, 1+rand.N(c.clients.cluster.copyLimit)).Records()
		if len(records) == 0 {
			continue
		}
		if err := s.Begin(); err != nil {
			c.failed(err)
			return
		}
		var produced kgo.FirstErrPromise // the session would commit without the records that were refused
		for _, r := range records {
			s.Produce(context.Background(), &kgo.Record{Topic: c.topic, Partition: r.Partition, Value: r.Value}, produced.Promise())
		}
		if alive.Err() != nil && ctx.Err() == nil && rand.N(2) == 0 {
			return
		}
		ending, over := context.WithTimeout(context.Background(), patience)
		var committed bool
		if err = s.Client().Flush(ending); err == nil {
			if refused := produced.Err(); refused != nil {
				c.failed(fmt.Errorf("aborted, as a record was refused: %w", refused))
			}
			committed, err = s.End(ending, kgo.TransactionEndTry(produced.Err() == nil && rand.N(10) > 0))
		}
		over()
		switch {
		case err != nil: // the client is of no more use, as its documentation says
			c.failed(err)
			return
		case committed:
			c.ended.commits.Add(1)
		default:
			c.ended.aborts.Add(1)
		}
	}
}

func (c *copiers) failed(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failures[err.Error()]++
}

// watch reads the copy with read_committed all the time.
func (c *copiers) watch(ctx context.Context) {
	from := map[int32]kgo.Offset{}
	for p := range int32(partitions) {
		from[p] = kgo.NewOffset().At(0)
	}
	cl := c.clients.cluster.newClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{c.topic: from}), kgo.FetchMaxWait(500*time.Millisecond),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer cl.Close()
	for ctx.Err() == nil {
		fetches := cl.PollFetches(ctx)
		c.mu.Lock()
		fetches.EachRecord(func(r *kgo.Record) { c.read[r.Partition] = append(c.read[r.Partition], parse(r.Value)) })
		c.mu.Unlock()
	}
}

// finish waits until everything up to the ends is copied, and read. Then it compares the copy with
// what the clients found in their topic.
func (c *copiers) finish(ends [partitions]int64) {
	w := c.clients
	w.t.Helper()
	for left := int64(math.MaxInt64); left > 0; { // the copiers may be far behind, but must get on
		w.cluster.await("the copiers get on", func(ctx context.Context) error {
			now, err := c.behind(ctx, ends)
			if err == nil && now >= left {
				err = fmt.Errorf("%d records are left to copy", now)
			}
			if err == nil {
				left = now
			}
			return err
		})
	}
	w.cluster.await("no transaction is open", func(ctx context.Context) error {
		stable, err := w.cluster.admin.ListCommittedOffsets(ctx, c.topic)
		written, err2 := w.cluster.admin.ListEndOffsets(ctx, c.topic)
		if err := errors.Join(err, err2, stable.Error(), written.Error()); err != nil {
			return err
		}
		for p := range int32(partitions) {
			s, _ := stable.Lookup(c.topic, p)
			e, _ := written.Lookup(c.topic, p)
			if s.Offset < e.Offset {
				return fmt.Errorf("partition %d is stable below %d of %d", p, s.Offset, e.Offset)
			}
		}
		return nil
	})
	w.cluster.await("the copy is read", func(context.Context) error {
		for p, read := range c.soFar() {
			if want := w.partitions[p].Log; len(read) < len(want) {
				return fmt.Errorf("%d of %d records of partition %d; the first that is missing is number %d", len(read), len(want), p, parting(read, want))
			}
		}
		return nil
	})
	c.stop()
	c.wait.Wait()
	for p, read := range c.soFar() {
		if want := w.partitions[p].Log; !slices.Equal(read, want) {
			i := parting(read, want)
			w.t.Errorf("partition %d: the copy has %d records, the original %d; they part at record %d: %v and %v", p, len(read), len(want), i,
				read[i:min(i+3, len(read))], want[i:min(i+3, len(want))])
		}
	}
	w.t.Logf("copied in %d transactions; %d were aborted; copiers gave up by these errors: %v", c.ended.commits.Load(), c.ended.aborts.Load(), c.failures)
}

// behind returns how many offsets the copiers have yet to commit.
func (c *copiers) behind(ctx context.Context, ends [partitions]int64) (left int64, err error) {
	committed, err := c.clients.cluster.admin.FetchOffsets(ctx, copiersGroup)
	for p, end := range ends {
		o, _ := committed.Lookup(c.clients.topic, int32(p))
		left += max(0, end-max(0, o.At))
	}
	return left, err
}

// parting returns how many values two lists begin with alike.
func parting(a, b []history.Value) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

func (c *copiers) soFar() [partitions][]history.Value {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.read
}
