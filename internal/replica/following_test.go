package replica

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/replica/fetcher"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
	"ottla/internal/storage/producerstate"
)

// followCorruptBatch has a follower append one record, and then receive a batch with a wrong CRC at
// offset 1. The requests of its repair go to verify, and all others to the leader that it returns.
func followCorruptBatch(t *testing.T, verify func(*kmsg.FetchRequest)) (*fixture, *scriptedLeader) {
	l := &scriptedLeader{asked: make(chan kmsg.Request), answers: make(chan kmsg.Response)}
	f := newFixture(t, vfs.NewMem(), func(o *Options) {
		o.Fetch.Call = func(ctx context.Context, broker int32, purpose string, req kmsg.Request) (kmsg.Response, error) {
			if purpose != "repair" {
				return l.call(ctx, broker, purpose, req)
			}
			verify(req.(*kmsg.FetchRequest))
			return kmsg.NewPtrFetchResponse(), nil
		}
	}, "/d")
	f.apply(topic(topicA, "a"), partition(topicA, 2, 0, []int32{1, 2}, []int32{1, 2}))
	l.expect(t, "epoch 0: a@0/-1")
	l.answer(5, sends(0, "v"))
	l.expect(t, "epoch 1: a@1/0")
	l.answer(5, func(p *kmsg.FetchResponseTopicPartition) uuid.UUID {
		id := sends(1, "w")(p)
		p.RecordBatches[len(p.RecordBatches)-1] ^= 1
		return id
	})
	return f, l
}

// A leader sends bytes from its page cache unchecked. So a follower that finds a wrong CRC asks the
// leader to verify them.
func TestFollowerRequestsVerification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var offsets []int64
		f, _ := followCorruptBatch(t, func(req *kmsg.FetchRequest) { offsets = append(offsets, req.Topics[0].Partitions[0].FetchOffset) })
		defer f.close(false)
		synctest.Wait()
		if !slices.Equal(offsets, []int64{1}) {
			t.Errorf("the leader is asked to verify the offsets %v, want 1", offsets)
		}
	})
}

// A session repeats nothing that it has sent, such as a log start offset. So a follower that could
// not use a response begins a new one, unless the old one has forgotten the partition meanwhile.
func TestDroppedResponseEndsSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, l := followCorruptBatch(t, func(*kmsg.FetchRequest) {})
		defer f.close(false)
		l.expect(t, "epoch 0: a@1/0")
	})
}

// A fetcher that waits for one disk must hold up no replica on another. Here it waits for a
// response instead.
func TestLogDirectoriesFetchApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &scriptedLeader{asked: make(chan kmsg.Request, 2), answers: make(chan kmsg.Response)}
		f := newFixture(t, vfs.NewMem(), func(o *Options) { o.Fetch.Call = l.call }, "/a", "/b")
		defer f.close(false)
		for i, id := range []uuid.UUID{topicA, {0xb}} {
			name := string(rune('a' + i))
			assigned := partition(id, 2, 0, []int32{1, 2}, []int32{1, 2}).(*records.PartitionRecord)
			assigned.Directories[0] = f.dirs[i].ID()
			f.apply(topic(id, name), assigned)
			synctest.Wait()
			if len(l.asked) == 0 {
				t.Fatalf("topic %s waits for the fetch of another log directory", name)
			}
			l.expect(t, "epoch 0: "+name+"@0/-1")
		}
	})
}

// A follower that has started after remote storage has no local records. If a transaction is open
// there, it still cannot continue below the offset up to which the leader has removed markers.
func TestEmptyFollowerWithinTransaction(t *testing.T) {
	for isOpen, want := range map[bool]state.RebuildCause{false: "", true: state.MissedPurge} {
		f := newFixture(t, vfs.NewMem(), nil, "/d")
		f.apply(topic(topicA, "a"), partition(topicA, 1, 0, []int32{1}, []int32{1}))
		p := f.ready(topicA)
		f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Replicas, r.ISR, r.Leader = []int32{1, 2}, []int32{2}, 2 }))
		f.ready(topicA)

		producers := producerstate.New()
		if isOpen {
			h := record.Header{BaseOffset: 5, Count: 1, ProducerID: 7, Attributes: record.FlagTransactional, MaxTimestamp: time.Now().UnixMilli()}
			producers.Note(&h, nil, storage.Position{Offset: 5, Pos: -1}, h.MaxTimestamp)
		}
		log := p.view.Load().log
		past := storage.Past{Producers: producers.Encode(), Epochs: []byte("0\n1\n0 0\n")}
		f.ok(p.follower.restart(1, fetcher.Position{LastEpoch: log.Epochs().Latest()}, truncation{reason: startMoved, offset: 10, restart: true, past: &past}))
		c := p.follower.continuation(log, 10, 0)
		c.LeaderPurged = 20
		if got := c.Rebuild(); got != want || log.LocalStart() != 10 {
			t.Errorf("open transaction %t: the log begins at %d, and the cause of a rebuild is %q; want 10 and %q", isOpen, log.LocalStart(), got, want)
		}
	}
}
