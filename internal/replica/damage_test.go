package replica

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/storage"
)

// What rotted while the node was down is not served. A lone replica's readers go on behind it;
// where another replica could mend it they are told that it is corrupt.
func TestRotIsNotServed(t *testing.T) {
	for _, replicas := range [][]int32{{1}, {1, 2}} {
		mem := vfs.NewMem()
		f := newFixture(t, mem, nil, "/d")
		f.config.Log.IndexInterval = 100
		p := f.lead(replicas, []int32{1})
		var want []string
		for i := range 20 {
			value := fmt.Sprintf("record %02d", i)
			f.append(p, value)
			if i != 3 && i != 4 {
				want = append(want, value)
			}
		}
		f.close(true)
		path := "/d/a-0/00000000000000000000.log"
		b, err := vfs.ReadFile(mem, path)
		f.ok(err)
		for _, i := range []int{3, 4} {
			b[(i+1)*len(b)/20-5] ^= 1
		}
		f.ok(vfs.WriteFileAtomic(mem, path, b))

		f = newFixture(t, mem, nil, "/d")
		p = f.lead(replicas, []int32{1})
		f.sees(p, ReadUncommitted, want[:3]...) // up to the damage
		if len(replicas) == 1 {
			for _, offset := range []int64{3, 4, 5} {
				if got := f.read(p, offset, ReadUncommitted); fmt.Sprint(got) != fmt.Sprint(want[3:]) {
					t.Errorf("from offset %d a reader gets %q, want %q", offset, got, want[3:])
				}
			}
		}
		corrupt := new(storage.CorruptError)
		o := ReadOptions{Offset: 3, MaxBytes: 1 << 20, LeaderEpoch: -1, LastFetchedEpoch: -1}
		if r, err := p.Read(o); errors.As(err, &corrupt) != (len(replicas) > 1) {
			t.Errorf("with replicas %v, reading what is rotten gives %v", replicas, err)
		} else if err == nil {
			r.Slice.Release()
		}
		f.close(true)
	}
}

// TestCompactedUpToLostSegment: compaction has removed all between a reader and a segment that is
// lost. A coordinator or a mirror would take an empty response for the end of the log.
func TestCompactedUpToLostSegment(t *testing.T) {
	for name, c := range map[string]struct {
		replicas  []int32
		first     record.BatchOptions
		isolation Isolation
	}{
		"another replica may have it": {[]int32{1, 2}, record.BatchOptions{}, ReadUncommitted},
		"it may have had a marker":    {[]int32{1}, record.BatchOptions{Flags: record.FlagTransactional, Producer: &record.ProducerState{ID: 7}}, ReadReplica},
	} {
		t.Run(name, func(t *testing.T) {
			mem, b := vfs.NewMem(), record.NewBuilder(nil, c.first)
			b.Append(record.Record{Timestamp: 1000, Value: []byte("value")})
			kept := b.Bytes()
			start := func() (*fixture, *Partition) {
				f := newFixture(t, mem, nil, "/d")
				f.config.Log.SegmentBytes, f.config.Log.CleanupCompact = 2*int64(len(kept)), true
				return f, f.lead(c.replicas, []int32{1})
			}
			f, p := start()
			h, err := record.ParseHeader(kept)
			f.ok(err)
			_, err = p.Append(kept, h, AppendOptions{LeaderEpoch: -1, Acks: -1, Unverified: true})
			f.ok(err)
			for range 6 { // each segment has two batches
				f.append(p, "value")
			}
			f.ok(p.view.Load().log.Compaction().NoteForeign())
			f.close(true)
			const first, second = "/d/a-0/00000000000000000000", "/d/a-0/00000000000000000002"
			f.ok(vfs.WriteFileAtomic(mem, first+".log", kept)) // as compaction leaves it
			f.ok(errors.Join(mem.Remove(first+".index"), mem.Remove(first+".timeindex"), mem.Remove(second+".log")))

			f, p = start()
			f.sees(p, c.isolation, "value")
			r, err := p.Read(ReadOptions{Offset: 1, MaxBytes: 1 << 20, MinOne: true, LeaderEpoch: -1, LastFetchedEpoch: -1, Isolation: c.isolation})
			defer r.Slice.Release()
			if !errors.As(err, new(*storage.CorruptError)) {
				t.Errorf("a read before the lost segment returns %d bytes and the error %v", r.Slice.Size(), err)
			}
		})
	}
}

// loseSecond overwrites the second record of topic a, which has so many of equal size, as a power
// cut may.
func (f *fixture) loseSecond(records int64) {
	f.t.Helper()
	log, err := f.fs.OpenReadWrite("/d/a-0/00000000000000000000.log")
	f.ok(err)
	size, err := log.Size()
	f.ok(err)
	_, err = log.WriteAt(make([]byte, 40), size/records)
	f.ok(errors.Join(err, log.Close()))
}

// TestElectableReplicaIsNotCutAtDamage: a replica that lacks a record follows another leader. As
// long as it is in the ISR or the ELR it may be elected, so it keeps the records behind the missing
// one.
func TestElectableReplicaIsNotCutAtDamage(t *testing.T) {
	mem := vfs.NewMem()
	f := newFixture(t, mem, nil, "/d")
	p := f.lead([]int32{1, 2}, []int32{1, 2})
	for _, value := range []string{"a", "b", "c"} {
		f.append(p, value)
	}
	f.close(false)
	f.loseSecond(3)

	f = newFixture(t, mem, nil, "/d")
	p = f.lead([]int32{1, 2}, []int32{1, 2})
	if len(p.view.Load().log.Integrity().Ranges) == 0 {
		t.Fatal("no record is missing")
	}
	f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader = 2 }))
	if end := f.ready(topicA).LogEndOffset(); end != 3 {
		t.Errorf("in the ISR: the log ends at %d, want 3", end)
	}
	f.close(true)

	f = newFixture(t, mem, nil, "/d")
	follower := partition(topicA, 2, 1, []int32{1, 2}, []int32{2})
	follower.(*records.PartitionRecord).EligibleLeaderReplicas = []int32{1}
	f.apply(topic(topicA, "a"), follower)
	if end := f.ready(topicA).LogEndOffset(); end != 3 {
		t.Errorf("in the ELR: the log ends at %d, want 3", end)
	}
}

// A replica for which there is no descriptor, or no room on the disk, is opened when there is.
func TestReplicaWaitsForRoom(t *testing.T) {
	for _, want := range []syscall.Errno{syscall.EMFILE, syscall.ENOSPC} {
		synctest.Test(t, func(t *testing.T) {
			mem := vfs.NewMem()
			f := newFixture(t, mem, nil, "/d")
			mem.Inject(func(op vfs.Op) error {
				if op.Kind == vfs.OpOpen {
					return want
				}
				return nil
			})
			f.apply(topic(topicA, "a"), partition(topicA, 1, 0, []int32{1}, []int32{1}))
			time.Sleep(30 * time.Second)
			if p, err := f.set.Get(topicA, 0); err != nil || p.IsLeader() || f.dirs[0].Err() != nil {
				t.Errorf("without room: %v, the directory %v", err, f.dirs[0].Err())
			}
			mem.Inject(nil)
			time.Sleep(30 * time.Second)
			f.append(f.ready(topicA), "a record")
			f.close(true)
		})
	}
}

// A replica is killed with an uncommitted last batch, whose leader epoch then flips to that of the
// next leader. That leader would take the batch for its own, so the follower fetches it again.
func TestFollowerDropsBatchOfDoubtedEpoch(t *testing.T) {
	mem := vfs.NewMem()
	f := newFixture(t, mem, nil, "/d")
	p := f.lead([]int32{1, 2}, []int32{1, 2})
	for _, value := range []string{"a", "b", "c"} {
		f.append(p, value)
	}
	f.ok(p.view.Load().log.Flush(3))
	f.close(false)
	const path, epochEnd = "/d/a-0/00000000000000000000.log", 15
	b, err := vfs.ReadFile(mem, path)
	f.ok(err)
	b[len(b)/3*2+epochEnd] ^= 1
	f.ok(vfs.WriteFileAtomic(mem, path, b))

	f = newFixture(t, mem, nil, "/d")
	f.apply(topic(topicA, "a"), partition(topicA, 2, 1, []int32{1, 2}, []int32{2}))
	if log := f.ready(topicA).view.Load().log; log.End().Offset != 2 || log.Epochs().Latest() != 0 {
		t.Errorf("the log ends at %d in leader epoch %d, want 2 and 0", log.End().Offset, log.Epochs().Latest())
	}
}
