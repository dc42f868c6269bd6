package replica

import (
	"errors"
	"math"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
)

func TestAlone(t *testing.T) {
	mem := vfs.NewMem()
	f := newFixture(t, mem, nil, "/d")
	p := f.lead([]int32{1}, []int32{1})
	a := f.append(p, "x", "y")
	if a.FirstOffset != 0 || a.LastOffset != 1 || a.LeaderEpoch != 0 {
		t.Errorf("appended at %d to %d in epoch %d", a.FirstOffset, a.LastOffset, a.LeaderEpoch)
	}
	if hw := p.HighWatermark(); hw != 2 {
		t.Errorf("high watermark %d, want 2", hw)
	}
	f.sees(p, ReadUncommitted, "x", "y")
	f.sees(p, ReadCommitted, "x", "y")

	var w Waiter
	if !p.Await(&w, a.LeaderEpoch, a.LastOffset+1, func() { t.Error("woken") }) {
		t.Error("a committed batch is waited for")
	}
	if done, err := w.Done(); !done || err != nil {
		t.Errorf("done %v, %v", done, err)
	}

	// After a clean restart everything is there, the high watermark included.
	f.close(true)
	f = newFixture(t, mem.Crash(0, nil), nil, "/d")
	p = f.lead([]int32{1}, []int32{1})
	f.sees(p, ReadUncommitted, "x", "y")
	f.append(p, "z")
	f.sees(p, ReadUncommitted, "x", "y", "z")
}

func TestLeaderEpochs(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	if _, err := f.set.Get(topicA, 0); !errors.Is(err, ErrUnknownPartition) {
		t.Errorf("unknown topic: %v", err)
	}
	f.apply(topic(topicA, "a"), partition(topicA, 1, 3, []int32{1, 2}, []int32{1, 2}))
	p := f.ready(topicA)
	if got, err := f.set.GetByName("a", 0); got != p || err != nil {
		t.Errorf("by name: %v, %v", got, err)
	}
	for _, partition := range []int32{-1, 1, math.MaxInt32} {
		if _, err := f.set.Get(topicA, partition); !errors.Is(err, ErrUnknownPartition) {
			t.Errorf("partition %d: %v", partition, err)
		}
	}
	b, h := batch(1, "x")
	for _, c := range []struct {
		epoch  int32
		fenced bool
	}{{2, true}, {4, false}} {
		var e *LeaderEpochError
		if _, err := p.Append(b, h, AppendOptions{LeaderEpoch: c.epoch}); !errors.As(err, &e) || e.Fenced() != c.fenced || e.Known != 3 {
			t.Errorf("epoch %d: %v", c.epoch, err)
		}
	}
	_, err := p.Append(b, h, AppendOptions{LeaderEpoch: 3})
	f.ok(err)

	// Broker 2 becomes the leader. Waiters get an error, and nothing is appended any more.
	var w Waiter
	woken := 0
	if p.Await(&w, 3, 1, func() { woken++ }) {
		t.Fatal("nobody but the leader has the record")
	}
	var s Subscription
	news := 0
	p.Subscribe(&s, Committed, func() { news++ })
	f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader = 2 }))
	var not *NotLeaderError
	if done, err := w.Done(); !done || !errors.As(err, &not) || not.Leader != 2 || not.LeaderEpoch != 4 || woken != 1 {
		t.Errorf("after losing the leadership: done %v, %v, woken %d times", done, err, woken)
	}
	f.ready(topicA)
	if news != 1 {
		t.Errorf("the subscription fired %d times, want once as it was armed once", news)
	}
	s.Close()
	s.Close()
	if _, err := p.Append(b, h, AppendOptions{LeaderEpoch: -1}); !errors.As(err, &not) {
		t.Errorf("append as a follower: %v", err)
	}
	if !p.Await(&w, 3, 1, nil) {
		t.Error("a wait for an append of a leadership that is over began")
	}

	// Broker 1 leads again and knows nothing about the followers yet.
	f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader = 1 }))
	f.ready(topicA)
	e, err := p.EpochEnd(5, 3, false)
	f.ok(err)
	if e != (state.EpochEnd{Epoch: 3, Offset: 1}) {
		t.Errorf("epoch 3 ends at %v, want 1", e)
	}
	if e, err = p.EpochEnd(5, 5, false); err != nil || e != (state.EpochEnd{Epoch: 5, Offset: 1}) {
		t.Errorf("epoch 5, without a record, ends at %v, %v", e, err)
	}
	if _, err := p.ListOffsets(t.Context(), ListOffsetsOptions{Timestamp: LatestTimestamp, LeaderEpoch: -1}); !errors.Is(err, ErrOffsetNotAvailable) {
		t.Errorf("latest offset with a high watermark below the epoch's start: %v", err)
	}
}

func TestFollowers(t *testing.T) {
	var changes []ISRChange
	f := newFixture(t, vfs.NewMem(), func(o *Options) {
		o.AlterPartition = func(c ISRChange) { changes = append(changes, c) }
	}, "/d")
	f.config.MinInSyncReplicas = 2
	f.apply(&records.RegisterBrokerRecord{BrokerID: 3, BrokerEpoch: 40})
	p := f.lead([]int32{1, 2, 3}, []int32{1, 2})
	a := f.append(p, "x")
	f.sees(p, ReadUncommitted)
	f.sees(p, ReadReplica, "x")

	var w Waiter
	woken := 0
	if p.Await(&w, a.LeaderEpoch, 1, func() { woken++ }) {
		t.Fatal("committed without the follower")
	}
	var consumer, follower Subscription
	news, ends := 0, 0
	p.Subscribe(&consumer, Committed, func() { news++ })
	p.Subscribe(&follower, Committed|LogEnd, func() { ends++ })
	f.append(p, "y")
	if news != 0 || ends != 1 {
		t.Errorf("an append woke %d consumers and %d followers", news, ends)
	}
	f.fetch(p, 2, 1, -1)
	if done, err := w.Done(); !done || err != nil || woken != 1 || news != 1 {
		t.Errorf("done %v, %v, woken %d, news %d", done, err, woken, news)
	}
	f.sees(p, ReadUncommitted, "x")

	// Broker 3 is registered with epoch 40, is not fenced, and has caught up.
	var stale *StaleBrokerError
	_, err := p.ReadAsReplica(ReadOptions{Offset: 2, LeaderEpoch: -1, LastFetchedEpoch: 0}, state.Fetch{Replica: 3, BrokerEpoch: 39})
	if !errors.As(err, &stale) {
		t.Errorf("a fetch of a former incarnation: %v", err)
	}
	_, err = p.ReadAsReplica(ReadOptions{Offset: 2, LeaderEpoch: -1, LastFetchedEpoch: 0}, state.Fetch{Replica: 3, BrokerEpoch: 40})
	f.ok(err)
	if len(changes) != 1 || len(changes[0].ISR) != 3 || changes[0].BrokerEpoch(3) != 40 {
		t.Fatalf("proposed %v", changes)
	}
	f.fetch(p, 2, 2, 0)
	f.append(p, "z")
	f.fetch(p, 2, 3, 0)
	f.sees(p, ReadUncommitted, "x", "y") // 3 is in the proposed ISR, so it counts
	changes[0].Committed(&metadata.Partition{Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2, 3}, Leader: 1, PartitionEpoch: 1})
	f.fetch(p, 3, 3, 0)
	f.sees(p, ReadUncommitted, "x", "y", "z")

	var no *NotReplicaError
	if _, err := p.ReadAsReplica(ReadOptions{Offset: 0, LeaderEpoch: 0, LastFetchedEpoch: -1}, state.Fetch{Replica: 77, BrokerEpoch: -1}); !errors.As(err, &no) || !no.EpochNamed {
		t.Errorf("a fetch of no replica: %v", err)
	}
	var out *storage.OffsetOutOfRangeError
	if _, err := p.ReadAsReplica(ReadOptions{Offset: 4, LeaderEpoch: 0, LastFetchedEpoch: -1}, state.Fetch{Replica: 2}); !errors.As(err, &out) {
		t.Errorf("a fetch past the log end: %v", err)
	}
	if _, err := p.ReadAsReplica(ReadOptions{Offset: 2, LeaderEpoch: 0, LastFetchedEpoch: 9}, state.Fetch{Replica: 2}); !errors.As(err, &out) {
		t.Errorf("a fetch of an unknown epoch: %v", err)
	}
	r := f.fetch(p, 2, 5, 0)
	if r.Diverging == nil || *r.Diverging != (state.EpochEnd{Epoch: 0, Offset: 3}) {
		t.Errorf("a longer log diverges at %v, want 0/3", r.Diverging)
	}
}

// TestProposalIsForWhoCaughtUp: a follower is proposed for the ISR, and then starts anew. The
// proposal still names its former broker epoch, so that the controller refuses it.
func TestProposalIsForWhoCaughtUp(t *testing.T) {
	var changes []ISRChange
	f := newFixture(t, vfs.NewMem(), func(o *Options) {
		o.AlterPartition = func(c ISRChange) { changes = append(changes, c) }
	}, "/d")
	p := f.lead([]int32{1, 2}, []int32{1})
	f.append(p, "x")
	for _, fetch := range []state.Fetch{{Replica: 2, Offset: 1, BrokerEpoch: 40}, {Replica: 2, Offset: 0, BrokerEpoch: 50}} {
		f.apply(&records.RegisterBrokerRecord{BrokerID: 2, BrokerEpoch: fetch.BrokerEpoch})
		_, err := p.progress.fetched(0, fetch, true)
		f.ok(err)
	}
	if len(changes) != 1 {
		t.Fatalf("%d proposals, want 1", len(changes))
	}
	if epoch := changes[0].BrokerEpoch(2); epoch != 40 {
		t.Errorf("the proposal is for broker epoch %d, want 40", epoch)
	}
}

func TestISRBelowMinimum(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	f.config.MinInSyncReplicas = 2
	p := f.lead([]int32{1, 2}, []int32{1, 2})
	f.append(p, "x")
	f.fetch(p, 2, 1, 0)
	f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.ISR = []int32{1} }))
	b, h := batch(1, "q")
	var few *NotEnoughReplicasError
	if _, err := p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: -1}); !errors.As(err, &few) || few.AfterAppend || few.ISR != 1 || few.MinISR != 2 {
		t.Errorf("acks=all: %v", err)
	}
	if !p.UnderMinISR() {
		t.Error("records with acks=all are not refused")
	}
	_, err := p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: 1})
	f.ok(err)
	f.sees(p, ReadUncommitted, "x") // the high watermark does not move
	var w Waiter
	if !p.Await(&w, 0, 1, nil) {
		t.Fatal("offset 1 is committed")
	}
	if _, err := w.Done(); !errors.As(err, &few) || !few.AfterAppend {
		t.Errorf("committed while too few are in sync: %v", err)
	}

	// min.insync.replicas is lowered.
	if p.Await(&w, 0, 2, func() {}) {
		t.Fatal("offset 2 is not committed")
	}
	f.config.MinInSyncReplicas = 1
	f.apply(&records.ConfigRecord{ResourceType: int8(metadata.TopicConfig), ResourceName: "a", Name: "min.insync.replicas", Value: ptr("1")})
	f.fetch(p, 2, 2, 0)
	f.sees(p, ReadUncommitted, "x", "q")
	if done, err := w.Done(); !done || err != nil {
		t.Errorf("done %v, %v", done, err)
	}
}

func TestWaiters(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	p := f.lead([]int32{1, 2}, []int32{1, 2})
	for range 5 {
		f.append(p, "x")
	}
	woken := map[int64]int{}
	waiters := make([]Waiter, 6)
	for _, offset := range []int64{3, 1, 5, 2, 4} {
		if p.Await(&waiters[offset], 0, offset, func() { woken[offset]++ }) {
			t.Fatal("over already")
		}
	}
	waiters[2].Cancel()
	f.fetch(p, 2, 3, 0)
	if len(woken) != 2 || woken[1] != 1 || woken[3] != 1 {
		t.Errorf("at high watermark 3: woken %v, want 1 and 3", woken)
	}
	waiters[3].Cancel() // its wait is over, so this does nothing
	waiters[5].Cancel()
	if p.Await(&waiters[5], 0, 5, func() { woken[5]++ }) {
		t.Fatal("over already")
	}
	f.fetch(p, 2, 5, 0)
	if woken[4] != 1 || woken[5] != 1 || woken[2] != 0 {
		t.Errorf("at high watermark 5: woken %v", woken)
	}
}

// A client that got no leader would have to refresh its metadata, which franz-go does only every
// five seconds.
func TestReassignedLeaderNamesItsSuccessor(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	p := f.lead([]int32{1, 2}, []int32{1, 2})
	f.append(p, "x")
	var w Waiter
	if p.Await(&w, 0, 1, func() {}) {
		t.Fatal("over already")
	}
	f.apply(change(topicA, func(r *records.PartitionChangeRecord) {
		r.Leader, r.Replicas, r.ISR, r.Directories = 2, []int32{2}, []int32{2}, make([]uuid.UUID, 1)
	}))
	_, waited := w.Done()
	b, h := batch(1, "y")
	_, appended := p.Append(b, h, AppendOptions{LeaderEpoch: -1})
	for _, err := range []error{waited, appended} {
		if got, ok := errors.AsType[*NotLeaderError](err); !ok || *got != (NotLeaderError{Leader: 2, LeaderEpoch: 1}) {
			t.Errorf("got %v, want leader 2 in epoch 1", err)
		}
	}
}

func TestListOffsets(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	p := f.lead([]int32{1, 2}, []int32{1, 2})
	for _, at := range []int64{1000, 3000, 2000} {
		b, h := batch(at, "x", "y") // at, at+1
		_, err := p.Append(b, h, AppendOptions{LeaderEpoch: -1})
		f.ok(err)
	}
	f.fetch(p, 2, 4, 0)
	for _, c := range []struct {
		name      string
		timestamp int64
		isolation Isolation
		want      FoundOffset
	}{
		{"latest", -1, ReadUncommitted, FoundOffset{4, -1, 0}},
		{"latest committed", -1, ReadCommitted, FoundOffset{4, -1, 0}},
		{"latest of a replica", -1, ReadReplica, FoundOffset{6, -1, 0}},
		{"earliest", -2, ReadUncommitted, FoundOffset{0, -1, 0}},
		{"max timestamp", -3, ReadUncommitted, FoundOffset{3, 3001, 0}},
		{"earliest local", -4, ReadUncommitted, FoundOffset{0, -1, 0}},
		{"latest tiered", -5, ReadUncommitted, FoundOffset{-1, -1, -1}},
		{"earliest pending upload", -6, ReadUncommitted, FoundOffset{-1, -1, -1}},
		{"first at or behind", 1001, ReadUncommitted, FoundOffset{1, 1001, 0}},
		{"between", 1500, ReadUncommitted, FoundOffset{2, 3000, 0}},
		{"later than all", 4000, ReadUncommitted, FoundOffset{-1, -1, -1}},
		{"zero", 0, ReadUncommitted, FoundOffset{0, 1000, 0}},
	} {
		got, err := p.ListOffsets(t.Context(), ListOffsetsOptions{Timestamp: c.timestamp, LeaderEpoch: -1, Isolation: c.isolation})
		if got != c.want || err != nil {
			t.Errorf("%s: %v, %v; want %v", c.name, got, err, c.want)
		}
	}
	if _, err := p.ListOffsets(t.Context(), ListOffsetsOptions{Timestamp: -77, LeaderEpoch: -1}); !errors.Is(err, ErrUnsupportedTimestamp) {
		t.Errorf("timestamp -77: %v", err)
	}
}

func TestDeleteRecords(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	p := f.lead([]int32{1}, []int32{1})
	f.append(p, "x")
	f.append(p, "y")
	f.append(p, "z")
	var out *storage.OffsetOutOfRangeError
	for _, offset := range []int64{4, -2} {
		if _, _, err := p.DeleteRecords(t.Context(), offset); !errors.As(err, &out) {
			t.Errorf("offset %d: %v", offset, err)
		}
	}
	meant, low, err := p.DeleteRecords(t.Context(), 2)
	if meant != 2 || low != 2 || err != nil {
		t.Errorf("deleted up to %d, low watermark %d, %v", meant, low, err)
	}
	if _, err := p.Read(ReadOptions{Offset: 1, LeaderEpoch: -1, LastFetchedEpoch: -1}); !errors.As(err, &out) {
		t.Errorf("reading a deleted record: %v", err)
	}
	if meant, low, err = p.DeleteRecords(t.Context(), -1); meant != 3 || low != 3 || err != nil {
		t.Errorf("deleted all: up to %d, low watermark %d, %v", meant, low, err)
	}
	f.config.Log.CleanupDelete = false
	f.set.configureTopic("a", f.set.Image())
	if _, _, err := p.DeleteRecords(t.Context(), 3); !errors.Is(err, ErrNotDeletable) {
		t.Errorf("a compacted topic: %v", err)
	}
}

func TestGroupCommit(t *testing.T) {
	mem := vfs.NewMem()
	syncs := make(chan struct{})
	f := newFixture(t, mem, nil, "/d")
	f.config.Log.FlushMessages = 1
	p := f.lead([]int32{1}, []int32{1})
	mem.Inject(func(op vfs.Op) error {
		if syncsRecords(op) {
			<-syncs
		}
		return nil
	})
	a := f.append(p, "x")
	var w Waiter
	woken := make(chan struct{})
	if p.Await(&w, a.LeaderEpoch, 1, func() { close(woken) }) {
		t.Error("committed before it is on the disk")
	}
	f.sees(p, ReadUncommitted)
	close(syncs)
	<-woken
	f.sees(p, ReadUncommitted, "x")
}

// With flush.messages=1 committed records survive a power cut, although nothing else was synced.
func TestGroupCommitSurvivesPowerCut(t *testing.T) {
	mem := vfs.NewMem()
	f := newFixture(t, mem, nil, "/d")
	f.config.Log.FlushMessages = 1
	p := f.lead([]int32{1}, []int32{1})
	var want []string
	for i := range 20 {
		want = append(want, string(rune('a'+i)))
		a := f.append(p, want[i])
		var w Waiter
		committed := make(chan struct{})
		if !p.Await(&w, a.LeaderEpoch, a.LastOffset+1, func() { close(committed) }) {
			<-committed
		}
		if done, err := w.Done(); !done || err != nil {
			t.Fatalf("done %v, %v", done, err)
		}
	}
	f = newFixture(t, mem.Crash(0, nil), nil, "/d")
	f.sees(f.lead([]int32{1}, []int32{1}), ReadUncommitted, want...)
}

func TestHighWatermarkSurvivesRestart(t *testing.T) {
	mem := vfs.NewMem()
	f := newFixture(t, mem, nil, "/d")
	p := f.lead([]int32{1, 2}, []int32{1, 2})
	f.append(p, "x")
	f.append(p, "y")
	f.fetch(p, 2, 1, 0)
	f.close(true)

	f = newFixture(t, mem.Crash(0, nil), nil, "/d")
	f.apply(topic(topicA, "a"), partition(topicA, 1, 1, []int32{1, 2}, []int32{1, 2}))
	p = f.ready(topicA)
	f.sees(p, ReadUncommitted, "x")
	f.fetch(p, 2, 2, 0)
	f.sees(p, ReadUncommitted, "x", "y")
}

// TestMinISRCountsBeforeTheISR: min.insync.replicas is raised, and then the ISR shrinks. The high
// watermark must not move in between, for the replica that left can be elected from the ELR.
func TestMinISRCountsBeforeTheISR(t *testing.T) {
	const key = "min.insync.replicas"
	f := newFixture(t, vfs.NewMem(), func(o *Options) {
		o.Config = func(topic string, img *metadata.Image) Config {
			c := Config{Log: storage.DefaultLogConfig(), MinInSyncReplicas: 1}
			if img.Config(metadata.TopicResource(topic))[key] == "2" {
				c.MinInSyncReplicas = 2
			}
			return c
		}
	}, "/d")
	p := f.lead([]int32{1, 2}, []int32{1, 2})
	f.append(p, "x")
	f.apply(&records.ConfigRecord{ResourceType: int8(metadata.TopicConfig), ResourceName: "a", Name: key, Value: ptr("2")},
		change(topicA, func(r *records.PartitionChangeRecord) { r.ISR = []int32{1} }))
	if hw := p.HighWatermark(); hw != 0 {
		t.Errorf("the high watermark is %d, want 0", hw)
	}
}

func TestMetrics(t *testing.T) {
	r := prometheus.NewRegistry()
	f := newFixture(t, vfs.NewMem(), func(o *Options) { o.Registerer = r }, "/d")
	p := f.lead([]int32{1, 2}, []int32{1})
	f.append(p, "x", "y")
	p.CountSent(100, -1)
	for _, isr := range [][]int32{{1, 2}, {1}, {1, 2}, {1}} {
		f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.ISR = isr }))
	}
	for name, want := range map[string]float64{
		"ottla_replicas": 1, "ottla_leaders": 1, "ottla_under_replicated_partitions": 1, "ottla_under_min_isr_partitions": 0,
		"ottla_at_min_isr_partitions": 1, "ottla_replica_max_lag_records": 2, "ottla_isr_shrinks_total": 2, "ottla_isr_expands_total": 2,
		"ottla_topic_received_records_total": 2,
	} {
		if got := f.gather(r, name); len(got) != 1 || got[0] != want {
			t.Errorf("%s is %v, want %v", name, got, want)
		}
	}
	if got := f.gather(r, "ottla_topic_sent_bytes_total"); len(got) != 2 || got[0] != 100 || got[1] != 0 {
		t.Errorf("sent bytes %v, want 100 to a consumer, none to a replica", got)
	}
	f.apply(&records.RemoveTopicRecord{TopicID: topicA})
	if got := f.gather(r, "ottla_topic_sent_bytes_total"); len(got) != 0 {
		t.Errorf("sent bytes of a deleted topic: %v", got)
	}
}
