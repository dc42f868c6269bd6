//go:build chaos

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/chaos/history"
)

const (
	producers = 4
	buffered  = 500 // records of a producer that may wait for an answer
	members   = 2   // of each group
)

// clients use one topic all the time, and record what they see. The seed does not decide about
// them, because nothing repeats their moments.
type clients struct {
	t       *testing.T
	cluster *cluster
	topic   string
	number  atomic.Int32 // of the last client that started

	producing, consuming         sync.WaitGroup
	stopProducing, stopConsuming context.CancelFunc

	mu         sync.Mutex
	partitions [partitions]history.Partition
	groups     map[string]*[partitions]history.Group
	answers    [partitions]answers
	position   [partitions]int64 // of the reader that never ends
}

// answers are the acknowledgements of one partition.
type answers struct {
	count   int
	last    time.Duration // since the cluster began
	longest time.Duration // from one to the next, since the last call of longestWait
}

// startProducers makes a topic and has producers write to it until the test ends.
func startProducers(c *cluster, topic string, options ...kgo.Opt) *clients {
	c.t.Helper()
	c.await("topic "+topic+" is made", func(ctx context.Context) error {
		_, err := c.admin.CreateTopic(ctx, partitions, c.replicas, nil, topic)
		if errors.Is(err, kerr.TopicAlreadyExists) { // by a request whose answer was lost
			return nil
		}
		return err
	})
	c.awaitInSync()
	w := &clients{t: c.t, cluster: c, topic: topic, groups: map[string]*[partitions]history.Group{}}
	for p := range partitions {
		w.answers[p].last = c.now()
	}
	var ctx context.Context
	ctx, w.stopProducing = context.WithCancel(context.Background())
	c.t.Cleanup(func() { w.stopProducing(); w.producing.Wait() })
	for range producers {
		w.producing.Go(func() {
			for ctx.Err() == nil {
				w.produce(ctx, w.number.Add(1), options)
			}
		})
	}
	return w
}

// startConsumers has readers and groups read the topic until the test ends.
func (w *clients) startConsumers() {
	var ctx context.Context
	ctx, w.stopConsuming = context.WithCancel(context.Background())
	w.t.Cleanup(func() { w.stopConsuming(); w.consuming.Wait() })
	for group := range protocols {
		w.groups[group] = new([partitions]history.Group)
	}
	for group := range protocols {
		for range members {
			w.consuming.Go(func() {
				for ctx.Err() == nil {
					w.consume(ctx, group, w.number.Add(1))
				}
			})
		}
	}
	w.cluster.atEachDoor(ctx, &w.consuming, func(ctx context.Context) { w.read(ctx, fmt.Sprint("reader ", w.number.Add(1)), nil) })
	w.cluster.atEachDoor(ctx, &w.consuming, w.watchEnds)
}

// life returns a context for a client that lives for up to a minute, or until clients use another
// door.
func (c *cluster) life(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second+rand.N(55*time.Second))
	stop := context.AfterFunc(c.door.Load().used, cancel)
	return ctx, func() { stop(); cancel() }
}

// produce writes as one producer, which is idempotent unless the options say otherwise. At the end
// of its life it does not wait for answers, so nobody knows whether its last records were written.
// At the end of the test it waits.
func (w *clients) produce(ctx context.Context, number int32, options []kgo.Opt) {
	alive, cancel := w.cluster.life(ctx)
	defer cancel()
	cl := w.cluster.newClient(append([]kgo.Opt{kgo.DefaultProduceTopic(w.topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(2 * time.Millisecond),
		kgo.StopProducerOnDataLossDetected(), kgo.UnknownTopicRetries(-1)}, options...)...)
	defer cl.Close()
	ticks := time.NewTicker(w.cluster.pace)
	defer ticks.Stop()
	var sent [partitions]int32
	var refused sync.Once
	for alive.Err() == nil {
		select {
		case <-ticks.C:
		case <-alive.Done():
		}
		if cl.BufferedProduceRecords() >= buffered {
			continue
		}
		p := rand.N(int32(partitions))
		v := history.Value{Producer: number, Number: sent[p]}
		sent[p]++
		created := w.cluster.now()
		r := &kgo.Record{Partition: p, Key: make([]byte, rand.N(300)), Value: []byte(v.String())}
		cl.Produce(context.Background(), r, func(r *kgo.Record, err error) {
			w.answered(p, history.Send{Value: v, Offset: r.Offset, Created: created}, err)
			if err != nil && !errors.Is(err, kgo.ErrClientClosed) {
				refused.Do(func() { w.t.Errorf("%v: record %v for partition %d: %v", w.cluster.now(), v, p, err) })
				cancel() // the client does not go on after lost data
			}
		})
	}
	if ctx.Err() != nil {
		flushing, over := context.WithTimeout(context.Background(), patience)
		defer over()
		if err := cl.Flush(flushing); err != nil {
			w.t.Errorf("producer %d waits for answers: %v", number, err)
		}
	}
}

// answered records what became of a record.
func (w *clients) answered(p int32, s history.Send, err error) {
	now := w.cluster.now()
	s.Acknowledged = now
	if err != nil {
		s.Offset = history.Unknown
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.partitions[p].Sent = append(w.partitions[p].Sent, s)
	if err == nil {
		a := &w.answers[p]
		a.count, a.longest, a.last = a.count+1, max(a.longest, now-a.last), now
	}
}

// longestWait returns the longest time for which a partition acknowledged nothing, since the last
// call.
func (w *clients) longestWait() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	var longest time.Duration
	for p := range w.answers {
		longest = max(longest, w.answers[p].longest)
		w.answers[p].longest = 0
	}
	return longest
}

// awaitAnswers waits until each partition has acknowledged one more record.
func (w *clients) awaitAnswers() {
	w.t.Helper()
	count := func(p int) int {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.answers[p].count
	}
	for p := range partitions {
		before := count(p)
		w.cluster.await("a partition acknowledges records", func(context.Context) error {
			if count(p) == before {
				return fmt.Errorf("partition %d has stopped at %d", p, before)
			}
			return nil
		})
	}
}

// A span is a run of records that was read.
type span struct {
	begin, end int64
	epoch      int32 // of the leader that wrote the last record
}

// polled records what a reader got, and returns it by partition. reader names who reads a
// partition.
func (w *clients) polled(fetches kgo.Fetches, reader func(partition int32) string) map[int32]span {
	spans := map[int32]span{}
	fetches.EachError(func(_ string, p int32, err error) {
		var lost *kgo.ErrDataLoss
		var refused *kerr.Error
		var session *kgo.ErrGroupSession // the group went on without this member
		if (errors.As(err, &lost) || errors.As(err, &refused)) && !errors.As(err, &session) {
			w.t.Errorf("%v: %s reads partition %d: %v", w.cluster.now(), reader(p), p, err)
		}
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		polls := &w.partitions[max(f.Partition, 0)].Polls
		for i, r := range f.Records {
			if i == 0 || r.Offset != f.Records[i-1].Offset+1 {
				*polls = append(*polls, history.Poll{Reader: reader(f.Partition), Offset: r.Offset, HighWatermark: f.HighWatermark})
			}
			poll := &(*polls)[len(*polls)-1]
			poll.Values = append(poll.Values, parse(r.Value))
			spans[f.Partition] = span{f.Records[0].Offset, r.Offset + 1, r.LeaderEpoch}
		}
	})
	return spans
}

// parse returns the value that a record holds. Text that no producer wrote gives a value that no
// producer has.
func parse(text []byte) history.Value {
	producer, number, _ := strings.Cut(string(text), "-")
	p, err1 := strconv.Atoi(producer)
	n, err2 := strconv.Atoi(number)
	if err1 != nil || err2 != nil {
		return history.Value{Producer: -1, Number: -1}
	}
	return history.Value{Producer: int32(p), Number: int32(n)}
}

// read reads all partitions from their beginning up to the given ends, or without end if these are
// nil.
func (w *clients) read(ctx context.Context, name string, ends *[partitions]int64) {
	from := map[int32]kgo.Offset{}
	for p := range int32(partitions) {
		from[p] = kgo.NewOffset().At(0)
	}
	cl := w.cluster.newClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{w.topic: from}), kgo.FetchMaxWait(500*time.Millisecond))
	defer cl.Close()
	var position [partitions]int64
	behind := func() bool { // with acks=1 the ends may have moved on since they were told
		for p, end := range ends {
			if position[p] < end {
				return true
			}
		}
		return false
	}
	for ctx.Err() == nil && (ends == nil || behind()) {
		for p, s := range w.polled(cl.PollFetches(ctx), func(int32) string { return name }) {
			position[p] = s.end
		}
		if ends == nil {
			w.mu.Lock()
			w.position = position
			w.mu.Unlock()
		}
	}
}

// watchEnds asks for the ends of the partitions again and again.
func (w *clients) watchEnds(ctx context.Context) {
	cl := w.cluster.newClient()
	defer cl.Close()
	for ctx.Err() == nil {
		each, over := context.WithTimeout(ctx, 2*time.Second)
		ends, _ := kadm.NewClient(cl).ListEndOffsets(each, w.topic) // whoever does not answer has no ends
		over()
		w.mu.Lock()
		ends.Each(func(o kadm.ListedOffset) {
			if o.Err == nil {
				w.partitions[o.Partition].Ends = append(w.partitions[o.Partition].Ends, history.End{Offset: o.Offset, LeaderEpoch: o.LeaderEpoch})
			}
		})
		w.mu.Unlock()
		pause(ctx, w.cluster.endsPace)
	}
}

// finishProducing waits for the last answers to the producers. Then it has a new reader read
// everything, and returns where the partitions end.
func (w *clients) finishProducing() (ends [partitions]int64) {
	w.t.Helper()
	w.stopProducing()
	w.producing.Wait()
	w.cluster.await("the partitions say where they end", func(ctx context.Context) error {
		listed, err := w.cluster.admin.ListEndOffsets(ctx, w.topic)
		listed.Each(func(o kadm.ListedOffset) { ends[o.Partition] = o.Offset })
		return errors.Join(err, listed.Error())
	})
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if w.read(ctx, last, &ends); ctx.Err() != nil {
		w.t.Fatalf("a new reader does not get to the ends %v within %v", ends, patience)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.partitions {
		p := &w.partitions[i]
		for _, poll := range p.Polls {
			if poll.Reader == last {
				p.Log = append(p.Log, poll.Values...)
			}
		}
	}
	return ends
}

// finishConsuming stops the readers and the groups, once they have everything up to the ends.
func (w *clients) finishConsuming(ends [partitions]int64) {
	w.t.Helper()
	w.cluster.await("the reader has everything", func(context.Context) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.position != ends {
			return fmt.Errorf("it is at %v of %v", w.position, ends)
		}
		return nil
	})
	for group := range protocols {
		w.cluster.await("the groups have committed everything", func(context.Context) error {
			if committed := w.committed(group); committed != ends {
				return fmt.Errorf("%s has committed %v of %v", group, committed, ends)
			}
			return nil
		})
	}
	w.stopConsuming()
	w.consuming.Wait()
}

// last is the reader that comes when all is over. What it finds is what the log holds.
const last = "last reader"

// check reports the promises that were broken, each kind ten times at most. Some may not have been
// made.
func (w *clients) check(not ...history.Kind) {
	if slices.ContainsFunc(w.cluster.nodes, func(n *node) bool { return n.wasApache }) {
		// Apache Kafka looks up the high watermark before it reads. So an answer may have newer
		// records, which are committed as well.
		not = append(not, history.Uncommitted)
	}
	counts := map[history.Kind]int{}
	report := func(where string, found []history.Anomaly) {
		for _, a := range found {
			if counts[a.Kind]++; counts[a.Kind] <= 10 && !slices.Contains(not, a.Kind) {
				w.t.Errorf("%s: %s: %s", where, a.Kind, a.Text)
			}
		}
	}
	acknowledged, read := 0, 0
	for i := range w.partitions {
		p := &w.partitions[i]
		for _, poll := range p.Polls {
			read += len(poll.Values)
		}
		for _, s := range p.Sent {
			if s.Offset != history.Unknown {
				acknowledged++
			}
		}
		report(fmt.Sprintf("partition %d", i), p.Check())
		for group, partitions := range w.groups {
			report(fmt.Sprintf("group %s, partition %d", group, i), partitions[i].Check())
		}
	}
	w.t.Logf("%d clients one after the other; %d records acknowledged, %d read; broken promises: %v", w.number.Load(), acknowledged, read, counts)
}
