package replica

import (
	"context"
	"errors"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/storage"
)

// withUnverifiedStart returns broker 1's replica with the offsets 0 to 10, after a crash. Its
// checkpoint, which has no guard, says that the log starts at 7.
func withUnverifiedStart(t *testing.T, leader int32) (*Partition, *storage.Log) {
	fsys := vfs.NewMem()
	f := newFixture(t, fsys, nil, "/data/a")
	log := f.lead([]int32{1}, []int32{1}).view.Load().log
	for i := range int64(10) {
		b, h := batch(i, "v")
		_, err := log.AppendAsLeader(b, h, storage.LeaderAppend{})
		f.ok(err)
	}
	f.ok(log.Flush(10))
	f.close(false)
	for name, offset := range map[string]string{"log-start": "7", "replication": "10"} {
		f.ok(vfs.WriteFileAtomic(fsys, "/data/a/"+name+"-offset-checkpoint", []byte("0\n1\na 0 "+offset+"\n")))
	}
	f = newFixture(t, fsys, nil, "/data/a")
	f.apply(topic(topicA, "a"), partition(topicA, leader, 1, []int32{1, 2}, []int32{1, 2}))
	p := f.ready(topicA)
	return p, p.view.Load().log
}

func TestLeaderSpreadsUnverifiedStartOnlyIfAFollowerAgrees(t *testing.T) {
	p, log := withUnverifiedStart(t, 1)
	if _, err := p.Read(ReadOptions{Offset: 6, MaxBytes: 1 << 20, LeaderEpoch: -1, LastFetchedEpoch: -1}); !errors.As(err, new(*storage.OffsetOutOfRangeError)) {
		t.Errorf("a consumer reads below the start: %v", err)
	}
	for isolation, want := range map[Isolation]int64{ReadUncommitted: 7, ReadReplica: 0} {
		if got, err := p.ListOffsets(context.Background(), ListOffsetsOptions{Timestamp: EarliestTimestamp, LeaderEpoch: -1, Isolation: isolation}); err != nil || got.Offset != want {
			t.Errorf("isolation %v: the earliest offset is %d, want %d; %v", isolation, got.Offset, want, err)
		}
	}
	for _, start := range []int64{0, 7} { // the follower's
		r, err := p.ReadAsReplica(ReadOptions{Offset: 10, MaxBytes: 1 << 20, LeaderEpoch: 1, LastFetchedEpoch: -1}, FollowerFetch{Replica: 2, LogStartOffset: start})
		if err != nil || r.LogStartOffset != start || log.StartOffset() != start {
			t.Errorf("a follower that starts at %d is told %d, and the leader starts at %d; %v", start, r.LogStartOffset, log.StartOffset(), err)
		}
	}
}

func TestLeaderSettlesAFollowersUnverifiedStart(t *testing.T) {
	for _, leaderStart := range []int64{2, 7} {
		p, log := withUnverifiedStart(t, 2)
		if from, _ := p.follower.position(1, true); from.LogStart != 7 {
			t.Errorf("the follower reports %d", from.LogStart)
		}
		if err := p.follower.appendAsFollower(nil, 1, nil, 10, leaderStart); err != nil || p.LogStartOffset() != leaderStart || log.VerifiedStart() != leaderStart {
			t.Errorf("the leader starts at %d, the follower at %d, verified %d; %v", leaderStart, p.LogStartOffset(), log.VerifiedStart(), err)
		}
	}
}

// TestRepairReadsHiddenRecords: replicas keep the records that are hidden from clients, so another
// replica's repair needs them.
func TestRepairReadsHiddenRecords(t *testing.T) {
	p, _ := withUnverifiedStart(t, 2)
	o := ReadOptions{Offset: 3, MaxBytes: 1000, LeaderEpoch: -1, LastFetchedEpoch: -1, AnyReplica: true}
	if _, err := p.Read(o); !errors.As(err, new(*storage.OffsetOutOfRangeError)) {
		t.Errorf("a consumer gets %v, want offset out of range", err)
	}
	o.ForRepair = true
	r, err := p.Read(o)
	defer r.Slice.Release()
	if err != nil || r.Slice.FirstOffset != 3 || r.LogStartOffset != 0 {
		t.Errorf("a repair gets the records from offset %d of a log that starts at %d, %v", r.Slice.FirstOffset, r.LogStartOffset, err)
	}
}
