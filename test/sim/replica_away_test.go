//go:build slow

package sim

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/record"
)

// An absence is a cluster of three brokers, two of which have topic "r". The third has the internal
// topics, so that transactions and remote storage do not depend on the other two.
type absence struct {
	*compactedTopic
	topic                   uuid.UUID
	leader, follower, third *node
	txn                     *kgo.Client
}

var purgedSoon = []string{"cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01", "delete.retention.ms=10000"}

// withAbsence calls run with an absence whose topic has these settings.
func withAbsence(t *testing.T, settings []string, run func(a *absence)) {
	synctest.Test(t, func(t *testing.T) {
		store := memoryStore()
		w := startRemoteWorld(t, 3, store, "log.cleaner.backoff.ms=5000", "metadata.max.idle.interval.ms=60000",
			"remote.log.manager.task.interval.ms=5000", "log.retention.check.interval.ms=5000", "replica.fetch.wait.max.ms=5000",
			"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1", "transaction.state.log.num.partitions=1",
			"rlmm.config.remote.log.metadata.topic.replication.factor=1", "rlmm.config.remote.log.metadata.topic.num.partitions=1")
		a := &absence{compactedTopic: &compactedTopic{t: t, w: w, store: store, want: map[string]string{}, plain: w.writer()}}
		defer a.plain.Close()
		a.topic = w.createReplicated("r", 2, 1, append([]string{"internal.segment.bytes=2000"}, settings...)...)
		w.awaitInSync("r", 2)
		a.leader = w.leaderOf("r")
		for _, n := range w.brokers() {
			if !slices.Contains(w.partitionOf("r").Replicas, int32(n.id)) {
				a.third = n
			} else if n != a.leader {
				a.follower = n
			}
		}
		a.txn = w.client(kgo.TransactionalID("away"), kgo.TransactionTimeout(10*time.Minute), kgo.ProducerLinger(0), kgo.MetadataMinAge(100*time.Millisecond))
		defer a.txn.Close()
		if _, _, err := a.txn.ProducerID(t.Context()); err != nil {
			t.Fatal(err)
		}
		internal := []string{"__transaction_state"}
		if slices.Contains(settings, "remote.storage.enable=true") {
			internal = append(internal, "__remote_log_metadata")
		}
		time.Sleep(10 * time.Second)
		for _, name := range internal {
			w.reassign(name, []int32{int32(a.third.id)})
			w.awaitReassigned(name)
		}
		run(a)
	})
}

// begin writes a value in a transaction that stays open.
func (a *absence) begin(key, value string) {
	a.t.Helper()
	if err := a.txn.BeginTransaction(); err != nil {
		a.t.Fatal(err)
	}
	a.put(a.txn, key, value)
}

func (a *absence) end(how kgo.TransactionEndTry) {
	a.t.Helper()
	if err := a.txn.EndTransaction(a.t.Context(), how); err != nil {
		a.t.Fatal(err)
	}
}

// compactFor writes some segments every so often, for some rounds.
func (a *absence) compactFor(rounds int, every time.Duration) {
	for range rounds {
		a.fill()
		time.Sleep(every)
	}
}

func (a *absence) restart(n *node) {
	a.t.Helper()
	if err := n.start(a.t.Context()); err != nil {
		a.t.Fatal(err)
	}
}

// checkAt makes a broker the only replica, once it is in sync, and reads the topic there.
func (a *absence) checkAt(n *node) {
	a.t.Helper()
	a.w.reassignThrough(n, "r", []int32{int32(n.id)})
	a.w.awaitReassigned("r")
	time.Sleep(time.Second)
	p := mustAsk[*kmsg.FetchResponse](n, fetchOf(map[uuid.UUID]int64{a.topic: n.offset("r", -1)}, -1)).Topics[0].Partitions[0]
	if p.ErrorCode != 0 || p.LastStableOffset != p.HighWatermark {
		a.t.Fatalf("node %d: last stable offset %d, high watermark %d, error %v", n.id, p.LastStableOffset, p.HighWatermark, kerr.ErrorForCode(p.ErrorCode))
	}
	a.check()
}

// removable counts the tombstones and transaction markers on a broker's disk.
func (a *absence) removable(n *node) (count int) {
	a.t.Helper()
	for at, end := n.offset("r", -4), n.offset("r", -1); at < end; {
		b := mustAsk[*kmsg.FetchResponse](n, fetchOf(map[uuid.UUID]int64{a.topic: at}, -1)).Topics[0].Partitions[0].RecordBatches
		if len(b) == 0 {
			a.t.Fatalf("node %d has nothing at offset %d", n.id, at)
		}
		for len(b) > 0 {
			h, err := record.ParseHeader(b)
			if err == nil {
				err = record.Iterate(b[:h.Size()], func(r record.Record) error {
					if r.Value == nil || h.Attributes.Control() {
						count++
					}
					return nil
				})
			}
			if err != nil {
				a.t.Fatal(err)
			}
			at, b = h.NextOffset(), b[h.Size():]
		}
	}
	return count
}

// TestReplicaAwayMissesNothing: while a replica is away, the leader writes a tombstone or a marker,
// and compaction removes it. The replica serves the same as the leader afterwards.
func TestReplicaAwayMissesNothing(t *testing.T) {
	t.Parallel()
	cases := map[string]struct{ before, meanwhile, after func(a *absence) }{
		"tombstone": {
			before:    func(a *absence) { a.put(a.plain, "k", "deleted") },
			meanwhile: func(a *absence) { a.put(a.plain, "k", "") },
			after:     func(*absence) {},
		},
		"commit marker": { // else the transaction stays open
			before:    func(a *absence) { a.begin("fill-0", "replaced") },
			meanwhile: func(a *absence) { a.end(kgo.TryCommit) },
			after:     func(*absence) {},
		},
		"abort marker": { // else the producer's next commit is taken for the end of the transaction
			before:    func(a *absence) { a.begin("k", "aborted") },
			meanwhile: func(a *absence) { a.end(kgo.TryAbort) },
			after: func(a *absence) {
				a.want["other"] = "committed"
				a.transact(a.txn, "other", "committed", kgo.TryCommit)
			},
		},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			withAbsence(t, purgedSoon, func(a *absence) {
				c.before(a)
				a.follower.stop()
				c.meanwhile(a)
				time.Sleep(5 * time.Minute)
				a.compactFor(4, 20*time.Second)
				if n := a.removable(a.leader); n > 0 {
					a.t.Fatalf("the leader keeps %d tombstones or markers for a dead replica", n)
				}
				c.after(a)
				a.fill()
				a.restart(a.follower)
				a.checkAt(a.follower)
				if got := kinds(a.follower.process.Problems()); got != "" {
					a.t.Errorf("the replica has copied the log again, and reports %q", got)
				}
			})
		})
	}
}

// TestShortAbsenceKeepsTheLog: the leader keeps a tombstone for a follower that is away for a
// moment, even beyond delete.retention.ms, so that the follower need not copy everything again.
func TestShortAbsenceKeepsTheLog(t *testing.T) {
	t.Parallel()
	withAbsence(t, purgedSoon, func(a *absence) {
		a.put(a.plain, "k", "deleted")
		a.follower.stop()
		a.put(a.plain, "k", "")
		a.compactFor(4, 20*time.Second)
		if n := a.removable(a.leader); n != 1 {
			a.t.Fatalf("the leader has %d tombstones, want 1", n)
		}
		a.restart(a.follower)
		a.checkAt(a.follower)
	})
}

// TestCompactedByLostRecordsIsCopiedAgain: the leader compacts a value away for a newer one, which
// an unclean election loses. When it leads again it has the old value, like the elected replica.
func TestCompactedByLostRecordsIsCopiedAgain(t *testing.T) {
	t.Parallel()
	withAbsence(t, purgedSoon, func(a *absence) {
		a.want["k"] = "old"
		a.put(a.plain, "k", "old")
		a.fill()
		a.follower.stop()
		a.put(a.plain, "k", "lost")
		a.compactFor(1, 20*time.Second)
		a.w.electInPlaceOf(a.leader, a.follower)
		a.plain = a.w.writer() // the sequence numbers of the other are lost, too
		defer a.plain.Close()
		a.fill()
		a.restart(a.leader)
		a.checkAt(a.leader)
	})
}

// TestDivergenceBeforeLogStart: a former leader has records that its successor lacks. The successor
// has a marker and a batch at their offsets, and its log start passes the point of divergence.
func TestDivergenceBeforeLogStart(t *testing.T) {
	t.Parallel()
	// The former leader ends at offset 5. Its successor has the marker at offset 1, a batch of two
	// records, and then one batch for each record.
	for name, start := range map[string]int64{"marker before the start": 2, "start within a batch": 3, "start at the end of the former leader": 5} {
		t.Run(name, func(t *testing.T) {
			withAbsence(t, nil, func(a *absence) {
				a.begin("k", "deleted")
				a.follower.stop()
				for i := range 4 {
					a.w.write("r", a.topic, fmt.Sprint("lost-", i))
				}
				a.w.electInPlaceOf(a.leader, a.follower)
				a.end(kgo.TryCommit)
				time.Sleep(10 * time.Second)
				batching := a.w.client(kgo.ManualFlushing())
				defer batching.Close()
				for range 2 {
					batching.Produce(a.t.Context(), &kgo.Record{Topic: "r", Key: []byte("fill-0"), Value: []byte("replaced")}, nil)
				}
				if err := batching.Flush(a.t.Context()); err != nil {
					a.t.Fatal(err)
				}
				a.fill()
				a.fill()
				a.w.deleteRecords(a.follower, "r", start)
				a.restart(a.leader)
				a.checkAt(a.leader)
			})
		})
	}
}

var purgedSoonAndTiered = append([]string{"remote.storage.enable=true", "local.retention.ms=86400000"}, purgedSoon...)

// dropOldestSegment has the leader delete at least its first segment from its disk, and keep the
// others from then on.
func (a *absence) dropOldestSegment(keep int) {
	a.t.Helper()
	a.w.change(fmt.Sprint("local.retention.bytes=", keep))
	time.Sleep(20 * time.Second)
	a.w.change("local.retention.bytes=-2")
	if a.leader.offset("r", -4) == 0 {
		a.t.Fatal("the leader has its whole log on its disk")
	}
}

// writeDistinct writes n records that no later one replaces.
func (a *absence) writeDistinct(prefix string, n int) {
	for i := range n {
		key := fmt.Sprint(prefix, i)
		a.want[key] = fmt.Sprintf("%0300d", i)
		a.put(a.plain, key, a.want[key])
	}
}

// TestNewReplicaOfCompactedTieredTopicMissesNoMarker: the leader's disk starts within a
// transaction. The disk is not compacted, so the marker stays. A new replica does not take the
// transaction for open, nor the producer's next abort for its end.
func TestNewReplicaOfCompactedTieredTopicMissesNoMarker(t *testing.T) {
	t.Parallel()
	withAbsence(t, purgedSoonAndTiered, func(a *absence) {
		a.want["k"] = "committed"
		a.begin("k", "committed")
		a.writeDistinct("a", 30)
		a.end(kgo.TryCommit)
		a.writeDistinct("b", 10)
		time.Sleep(30 * time.Second)
		a.dropOldestSegment(10_000)
		a.compactFor(6, 30*time.Second)
		if here, n := a.leader.offset("r", -4), a.removable(a.leader); here > 30 || n != 1 {
			a.t.Fatalf("the leader's disk starts at offset %d and has %d markers, want a start within the transaction and its marker", here, n)
		}
		a.checkAt(a.third)
		a.transact(a.txn, "other", "aborted", kgo.TryAbort)
		a.fill()
		a.check()
	})
}

// TestNewReplicaOfCompactedTieredTopicKnowsProducers: a producer's last batch is in remote storage
// only when later segments are compacted and copied. A new replica knows the producer all the same.
func TestNewReplicaOfCompactedTieredTopicKnowsProducers(t *testing.T) {
	t.Parallel()
	withAbsence(t, purgedSoonAndTiered, func(a *absence) {
		quiet := a.w.writer()
		defer quiet.Close()
		a.want["k"] = "once"
		a.put(quiet, "k", "once")
		id, _, err := quiet.ProducerID(a.t.Context())
		if err != nil {
			a.t.Fatal(err)
		}
		a.writeDistinct("a", 20)
		time.Sleep(30 * time.Second)
		a.dropOldestSegment(1)
		a.writeDistinct("b", 40)
		a.fill()
		time.Sleep(30 * time.Second)
		a.dropOldestSegment(12_000)
		a.checkAt(a.third)
		req := kmsg.NewPtrDescribeProducersRequest()
		req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "r", Partitions: []int32{0}}}
		known := mustAsk[*kmsg.DescribeProducersResponse](a.third, req).Topics[0].Partitions[0].ActiveProducers
		if !slices.ContainsFunc(known, func(p kmsg.DescribeProducersResponseTopicPartitionActiveProducer) bool {
			return p.ProducerID == id && p.LastSequence == 0
		}) {
			a.t.Errorf("the new replica knows the producers %+v, and not %d", known, id)
		}
	})
}

// TestSlowCopyOfCompactedTopic: a new replica copies slowly, while the leader deletes the keys that
// it has copied already, and compacts again and again. It finishes, and has none of these keys.
func TestSlowCopyOfCompactedTopic(t *testing.T) {
	t.Parallel()
	withAbsence(t, purgedSoon, func(a *absence) {
		a.writeDistinct("a", 60)
		a.put(a.plain, "gone", "")
		a.compactFor(3, 20*time.Second)
		if n := a.removable(a.leader); n > 0 {
			a.t.Fatalf("the leader has %d tombstones: the new replica would not begin before a removed one", n)
		}
		a.third.stop()
		a.third.settings["replica.fetch.max.bytes"] = "1" // one batch at a time
		a.restart(a.third)
		a.w.net.Delay(a.third.host(), a.leader.host(), time.Second)
		a.w.reassignThrough(a.leader, "r", []int32{int32(a.leader.id), int32(a.third.id)})
		time.Sleep(15 * time.Second)
		var was, copied int64
		for i := range 4 {
			key := fmt.Sprint("a", i)
			delete(a.want, key)
			a.put(a.plain, key, "")
			a.compactFor(1, 20*time.Second)
			if was, copied = copied, a.third.offset("r", -1); copied <= was {
				a.t.Fatalf("the new replica was at offset %d, and is at %d: it has started over", was, copied)
			}
		}
		a.w.net.Delay(a.third.host(), a.leader.host(), 0)
		a.checkAt(a.third)
	})
}

// TestReplicaOfTieredTopicAway: remote storage is compacted although a replica stays away. When it
// is back it does not have the key that was deleted meanwhile.
func TestReplicaOfTieredTopicAway(t *testing.T) {
	t.Parallel()
	withAbsence(t, purgedSoonAndTiered, func(a *absence) {
		a.w.change("local.retention.ms=-2") // so about one segment stays on the disks
		a.put(a.plain, "k", "deleted")
		a.compactFor(1, 20*time.Second)
		a.follower.stop()
		time.Sleep(time.Minute)
		a.put(a.plain, "k", "")
		a.compactFor(7, 20*time.Second)
		reader := a.w.client(kgo.ConsumeTopics("r"))
		defer reader.Close()
		for next, end := int64(0), a.leader.offset("r", -1); next < end; {
			reader.PollFetches(a.t.Context()).EachRecord(func(r *kgo.Record) {
				if next = r.Offset + 1; string(r.Key) == "k" {
					a.t.Errorf("the deleted key is kept at offset %d for a dead replica", r.Offset)
				}
			})
		}
		a.restart(a.follower)
		a.checkAt(a.follower)
	})
}

// TestDivergenceWithinCompactedRecords: a former leader has records that its successor lacks, and
// the successor's at these offsets are compacted away. A replica that has copied the compacted log
// leads when the former leader is back. It knows where their logs diverge.
func TestDivergenceWithinCompactedRecords(t *testing.T) {
	t.Parallel()
	withAbsence(t, purgedSoon, func(a *absence) {
		a.writeDistinct("a", 1)
		a.follower.stop()
		a.put(a.plain, "k", "lost")
		a.w.electInPlaceOf(a.leader, a.follower)
		a.plain = a.w.writer() // the sequence numbers of the other are lost, too
		defer a.plain.Close()
		a.compactFor(2, 20*time.Second)
		a.w.reassignThrough(a.third, "r", []int32{int32(a.leader.id), int32(a.follower.id), int32(a.third.id)})
		time.Sleep(20 * time.Second)
		a.follower.stop()
		a.restart(a.leader)
		a.checkAt(a.leader)
	})
}
