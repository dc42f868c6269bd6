package replica

import (
	"errors"
	"testing"
	"testing/synctest"

	"ottla/internal/base/vfs"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
)

// enterPhase gives the leader of topic a a leader epoch, in which it has the state m.
func (f *fixture) enterPhase(epoch int32, m metadata.Mirrored) MirrorLeader {
	m.Mirror, m.Epoch = "m", epoch
	f.apply(f.set.Image().Partition(topicA, 0).LeaderEpochRecord(topicA, 0, epoch), metadata.MirroredRecord(topicA, 0, &m))
	return MirrorLeader{f.ready(topicA), epoch}
}

// TestTakeOverFailsWaiters: another record gets the offset that a producer waits for.
func TestTakeOverFailsWaiters(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	f.apply(topic(topicA, "a"), partition(topicA, 1, 1, []int32{1, 2}, []int32{1, 2}))
	p := f.ready(topicA)
	f.append(p, "unreplicated")
	var w Waiter
	p.Await(&w, 1, 1, func() {})
	leader := f.enterPhase(3, metadata.Mirrored{Phase: protocol.PhaseTruncating})
	if over, err := w.Done(); !over || !errors.As(err, new(*NotLeaderError)) || p.LogEndOffset() != 0 {
		t.Errorf("the wait is over: %t, %v; the log ends at %d", over, err, p.LogEndOffset())
	}
	if waiting, err := leader.Truncated(); err != nil || len(waiting) != 1 {
		t.Errorf("the truncation waits for %v, %v; want broker 2", waiting, err)
	}
}

// A copyingRemote has a copy under way, which ends at storedTo by the time that it is fenced.
type copyingRemote struct {
	emptyRemote
	storedTo int64
}

func (r *copyingRemote) Fence(*storage.Log, int32) (int64, error) {
	if !r.asked.Swap(true) {
		return 0, storage.ErrRemote
	}
	return r.storedTo, nil
}

// TestCutBesideACopy: the log knows of no copy, and is to be truncated to offset 1.
func TestCutBesideACopy(t *testing.T) {
	for name, c := range map[string]struct {
		end, storedTo, wantEnd int64
		want                   error
	}{
		"the copy ends at the cut":             {3, 1, 1, nil},
		"it ends beyond":                       {3, 2, 3, ErrCutIsTiered},
		"the leader has truncated as follower": {1, 2, 1, ErrCutIsTiered},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t, vfs.NewMem(), func(o *Options) { o.Remote = &copyingRemote{storedTo: c.storedTo} }, "/d")
				f.config.Log.Remote = true
				f.apply(topic(topicA, "a"), partition(topicA, 1, 1, []int32{1}, []int32{1}))
				p := f.ready(topicA)
				for range c.end {
					f.append(p, "x")
				}
				_, err := f.enterPhase(3, metadata.Mirrored{Phase: protocol.PhaseTruncating, Cut: 1}).Truncated()
				if !errors.Is(err, c.want) || p.LogEndOffset() != c.wantEnd {
					t.Errorf("the log ends at %d, with error %v; want %d and %v", p.LogEndOffset(), err, c.wantEnd, c.want)
				}
			})
		})
	}
}

// TestUncommittedStartIsHidden: after a failover to the follower, the log would go on at offset 0.
func TestUncommittedStartIsHidden(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	f.apply(topic(topicA, "a"), partition(topicA, 1, 1, []int32{1, 2}, []int32{1, 2}))
	leader := f.enterPhase(10, metadata.Mirrored{Phase: protocol.PhaseMirroring})
	consumerGets := func(want error) {
		t.Helper()
		r, readErr := leader.Read(ReadOptions{Offset: 7, LeaderEpoch: -1, LastFetchedEpoch: -1})
		r.Slice.Release()
		_, listErr := leader.ListOffsets(t.Context(), ListOffsetsOptions{Timestamp: EarliestTimestamp, LeaderEpoch: -1})
		if !errors.Is(readErr, want) || !errors.Is(listErr, want) {
			t.Errorf("Read: %v; ListOffsets: %v; want %v", readErr, listErr, want)
		}
	}
	f.ok(leader.BeginAt(7))
	consumerGets(ErrOffsetNotAvailable)
	f.fetch(leader.Partition, 2, 7, -1)
	consumerGets(nil)
}

// TestEmptyCopyComparesNoEpoch: a second mirror would take OFFSET_OUT_OF_RANGE at the log's end for
// a truncation.
func TestEmptyCopyComparesNoEpoch(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	f.apply(topic(topicA, "a"), partition(topicA, 1, 1, []int32{1}, []int32{1}))
	leader := f.enterPhase(10, metadata.Mirrored{Phase: protocol.PhaseMirroring})
	f.ok(leader.BeginAt(7))
	for offset, outOfRange := range map[int64]bool{6: true, 7: false, 8: true} {
		r, err := leader.Read(ReadOptions{Offset: offset, LeaderEpoch: -1, LastFetchedEpoch: 2})
		r.Slice.Release()
		if errors.As(err, new(*storage.OffsetOutOfRangeError)) != outOfRange || !outOfRange && err != nil || r.Diverging != nil {
			t.Errorf("offset %d: error %v, diverging at %v; want out of range: %t", offset, err, r.Diverging, outOfRange)
		}
	}
}

// TestGapNeedsConfirmation: the source has compacted the offsets before 5.
func TestGapNeedsConfirmation(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	f.apply(topic(topicA, "a"), partition(topicA, 1, 1, []int32{1, 2}, []int32{1, 2}))
	leader := f.enterPhase(10, metadata.Mirrored{Phase: protocol.PhaseMirroring})
	for _, step := range []struct {
		offset    int64
		confirmed bool
		wantErr   error
		wantEnd   int64
	}{{0, false, nil, 1}, {5, false, ErrUnconfirmed, 1}, {5, true, nil, 6}} {
		b, _ := batch(1000, "x")
		record.SetBaseOffset(b, step.offset)
		record.SetLeaderEpoch(b, 4)
		var group AppendGroup
		err := leader.Append(SourceBatches{Bytes: b, Records: 1, End: step.offset + 1, SourceEnd: 6, Confirmed: step.confirmed}, &group)
		group.Release()
		if end := leader.LogEndOffset(); !errors.Is(err, step.wantErr) || end != step.wantEnd {
			t.Errorf("%+v: the error is %v, and the log ends at %d", step, err, end)
		}
	}
}

// TestFollowerOfLaterEpoch: the leader of a mirrored partition has no epoch of its own that would
// be later than each follower's.
func TestFollowerOfLaterEpoch(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	f.apply(topic(topicA, "a"), partition(topicA, 1, 1, []int32{1, 2}, []int32{1, 2}))
	leader := f.enterPhase(10, metadata.Mirrored{Phase: protocol.PhaseMirroring})
	fetch := func(offset int64) *EpochEnd {
		t.Helper()
		r, err := leader.ReadAsReplica(ReadOptions{Offset: offset, LeaderEpoch: 10, LastFetchedEpoch: 5}, state.Fetch{Replica: 2, BrokerEpoch: -1})
		f.ok(err)
		r.Slice.Release()
		return r.Diverging
	}
	f.ok(leader.BeginAt(7))
	if diverging := fetch(7); diverging != nil {
		t.Errorf("two logs that end at the log start diverge at %+v", diverging)
	}
	b, _ := batch(1000, "x")
	record.SetBaseOffset(b, 7)
	record.SetLeaderEpoch(b, 4)
	var group AppendGroup
	f.ok(leader.Append(SourceBatches{Bytes: b, Records: 1, End: 8, SourceEnd: 8}, &group))
	group.Release()
	if diverging := fetch(8); diverging == nil || *diverging != (EpochEnd{Epoch: 4, Offset: 8}) {
		t.Errorf("the follower is told %+v, want the end of epoch 4", diverging)
	}
}
