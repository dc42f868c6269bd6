package tiered

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/tiered/state"
)

// A fakeRemoteMetadata is a partition of __remote_log_metadata, with a leader that reads each
// record at once, and brokers that write at random.
type fakeRemoteMetadata struct {
	t       *testing.T
	rng     *rand.Rand
	records []*kgo.Record // by offset, the deleted ones too
	entries []entry
	start   int64
	leader  *cursor
	names   [3]SegmentName // of the partitions that are written about
}

func newFakeRemoteMetadata(t *testing.T, seed uint64) *fakeRemoteMetadata {
	f := &fakeRemoteMetadata{t: t, rng: rand.New(rand.NewPCG(seed, 0)), leader: newCursor(NewCatalog(), 0, 0, 0)}
	for i := range f.names {
		f.names[i] = SegmentName{Topic: "a", TopicID: uuid.Random()}
	}
	return f
}

func (f *fakeRemoteMetadata) end() int64 { return int64(len(f.records)) }

func (f *fakeRemoteMetadata) append(batch ...*kgo.Record) {
	for _, out := range batch {
		out.Offset = f.end()
		e, err := decodeEntry(out)
		if err != nil {
			f.t.Fatal(err)
		}
		f.records, f.entries = append(f.records, out), append(f.entries, e)
	}
	f.fetch(f.leader, f.end())
}

func ignoreMoved(topicpartition.ByID) {}

// fetch has a cursor read up to an offset, from the log start on if it is behind that.
func (f *fakeRemoteMetadata) fetch(c *cursor, to int64) {
	if from := max(c.next, f.start); from < to {
		c.read(f.entries[from:to], f.start, ignoreMoved)
	}
}

// act writes n records of brokers.
func (f *fakeRemoteMetadata) act(n int) {
	for range n {
		name := &f.names[f.rng.IntN(len(f.names))]
		was := query(f.leader.catalog, name.Key(), (*state.Partition).Snapshot)
		r := state.Record{Kind: state.Update, Epoch: max(was.Summary.Epoch, 0), Time: f.end(), Segment: Segment{SegmentName: *name}, Bounds: was.Summary.Bounds}
		r.Bounds.Version++
		switch draw := f.rng.IntN(20); {
		case draw == 0:
			r.Kind, r.Epoch, r.Serving = state.Lead, r.Epoch+1, f.rng.IntN(2) == 0
		case draw == 1 && len(was.Segments) == 0:
			r.Kind, r.Bounds.Phase, name.TopicID = state.Move, state.Dropped, uuid.Random()
		case draw < 5:
			r.Kind, r.Bounds.Start, r.Bounds.Floor = state.Move, f.end(), max(r.Bounds.Floor, f.end()-f.rng.Int64N(100))
		case draw < 9 && len(was.Segments) < 6 || len(was.Segments) == 0:
			s := &r.Segment
			r.Kind, s.ID, s.BaseOffset, s.LastOffset, s.Size = state.Announce, uuid.Random(), f.end()-f.rng.Int64N(20), f.end(), 1+f.rng.Int64N(100)
			s.Epochs, s.Imported = []state.EpochStart{{Epoch: r.Epoch, Offset: s.BaseOffset}}, draw == 5
		default:
			s := was.Segments[f.rng.IntN(len(was.Segments))]
			if r.Segment.ID, r.Segment.State = s.ID, s.State+1; draw == 19 {
				r.Epoch = state.NoEpoch
			}
		}
		f.append(encodeRecord(&r, 1))
	}
}

// trim is Tier.trimRemoteMetadata, while others write. With faults, batches may come twice, or be
// the last.
func (f *fakeRemoteMetadata) trim(faults bool) (asOf int64, done bool) {
	snapshots, asOf, due := f.leader.takeSnapshot(RemoteMetadataReplica{Start: f.start})
	if !due {
		return 0, false
	}
	err := writeSnapshot(f.leader.catalog, snapshots, asOf, 1, func(batch ...*kgo.Record) error {
		for _, out := range batch {
			f.act(f.rng.IntN(8) / 7)
			f.append(out)
		}
		if faults && f.rng.IntN(4) == 0 {
			for _, out := range batch {
				f.append(new(*out))
			}
		}
		if faults && f.rng.IntN(8) == 0 {
			return errors.New("timed out")
		}
		return nil
	})
	if err == nil {
		f.start = asOf
	}
	return asOf, err == nil
}

func snapshotsOf(c *Catalog) map[topicpartition.ByID]state.Snapshot {
	all := map[topicpartition.ByID]state.Snapshot{}
	c.each(0, func(p *state.Partition) { all[p.Name().Key()] = p.Snapshot() })
	return all
}

func (f *fakeRemoteMetadata) checkReader(who string, c *cursor) {
	f.t.Helper()
	if diff := cmp.Diff(snapshotsOf(f.leader.catalog), snapshotsOf(c.catalog), cmpopts.EquateEmpty()); diff != "" || c.load != nil || !c.replayed {
		f.t.Fatalf("%s, with the offsets [%d, %d): replayed %t (-leader +reader)\n%s", who, f.start, f.end(), c.replayed, diff)
	}
}

// checkOtherBroker replays the values alone. Such a broker must find the same records in the store.
func (f *fakeRemoteMetadata) checkOtherBroker() {
	f.t.Helper()
	other := NewCatalog()
	for _, in := range f.records[f.start:] {
		e, _ := decodeEntry(&kgo.Record{Value: in.Value}) // append has decoded it
		other.apply(0, &e.record)
	}
	for key, s := range snapshotsOf(other) {
		for _, segment := range s.Segments {
			if now := f.leader.catalog.stateOf(segment); now == state.Deleted || segment.State == state.Copied && now != state.Copied {
				f.t.Fatalf("%v: to another broker %s has the state %d, not %d", key, segment, segment.State, now)
			}
		}
	}
	for _, s := range snapshotsOf(f.leader.catalog) {
		for _, segment := range s.Segments {
			enclosed := slices.ContainsFunc(s.Segments, func(by *Segment) bool {
				return by.BaseOffset <= segment.BaseOffset && by.LastOffset > segment.LastOffset
			})
			if got := other.stateOf(segment); got < segment.State && !(enclosed && segment.State == state.Copied) {
				f.t.Fatalf("to another broker %s has the state %d, not %d", segment, got, segment.State)
			}
		}
	}
}

// The topic stays short, and who reads it has the states of one who has missed no record.
func TestSnapshotsStandInForRecords(t *testing.T) {
	for seed := range uint64(3) {
		f := newFakeRemoteMetadata(t, seed)
		late := newCursor(NewCatalog(), 0, 0, 0)
		for round := range 30 {
			f.act(60)
			was := f.start
			if _, done := f.trim(round < 25); done {
				f.checkOtherBroker()
			}
			// A replica that has not heard of the last trim starts at one of its segments.
			for _, start := range []int64{f.start, was + f.rng.Int64N(f.start-was+1)} {
				fresh, trimmed := newCursor(NewCatalog(), 0, start, f.end()), f.start
				f.start = start
				f.fetch(fresh, start+f.rng.Int64N(f.end()-start))
				f.fetch(fresh, f.end())
				f.start = trimmed
				f.checkReader(fmt.Sprintf("seed %d, a reader from offset %d", seed, start), fresh)
			}
			if round%7 == 6 {
				f.fetch(late, f.end())
				f.checkReader(fmt.Sprintf("seed %d, a reader that was behind", seed), late)
			}
		}
		if n := f.end() - f.start; n > 3*snapshotSlack {
			t.Errorf("seed %d: the topic keeps %d of %d records", seed, n, f.end())
		}
	}
}

// A reader whose snapshot is cut off, as by an unclean election, goes on without it. It writes no
// snapshot of its own while other replicas may have what it has missed.
func TestIncompleteSnapshot(t *testing.T) {
	f := newFakeRemoteMetadata(t, 0)
	f.act(3 * snapshotSlack)
	asOf, _ := f.trim(false)
	f.records, f.entries = f.records[:f.end()-1], f.entries[:f.end()-1]
	f.leader = newCursor(NewCatalog(), 0, asOf, f.end())
	f.fetch(f.leader, f.end()-1)
	if f.leader.replayed || len(f.leader.catalog.keys()) > 0 {
		t.Fatal("a reader shows states while it waits for a snapshot")
	}
	f.fetch(f.leader, f.end())
	if !f.leader.replayed {
		t.Fatal("a reader waits for a snapshot at the end of the topic")
	}
	f.act(3 * snapshotSlack)
	for _, c := range []struct {
		why string
		r   RemoteMetadataReplica
		due bool
	}{
		{"the log start is due to damage", RemoteMetadataReplica{Start: 0}, false},
		{"the log may have lost records that were read", RemoteMetadataReplica{Start: asOf, LeaderEpoch: 1}, false},
		{"the missed records are deleted", RemoteMetadataReplica{Start: asOf}, true},
		{"one was just tried", RemoteMetadataReplica{Start: asOf}, false},
	} {
		if _, _, due := f.leader.takeSnapshot(c.r); due != c.due {
			t.Errorf("%s: a snapshot is due: %t", c.why, due)
		}
	}
}

// The topic loses records while a reader waits for a snapshot. The reader does not wait for ever.
func TestLossDuringLoad(t *testing.T) {
	f := newFakeRemoteMetadata(t, 0)
	f.act(3 * snapshotSlack)
	asOf, _ := f.trim(false)
	loading := func() *cursor {
		c := newCursor(NewCatalog(), 0, asOf, f.end())
		f.fetch(c, asOf+2)
		return c
	}
	c := loading()
	if c.limit(asOf-1, ignoreMoved); !c.isWaiting() {
		t.Error("a reader gives up the snapshot for the end that a former leader has listed")
	}
	if c.limit(asOf+2, ignoreMoved); c.isWaiting() {
		t.Error("a reader waits for records that are lost")
	}
	c = loading()
	if c.read(f.entries[:1], 0, ignoreMoved); c.isWaiting() || len(c.catalog.keys()) == 0 {
		t.Error("a reader waits for a snapshot in a topic that has begun again")
	}
}

var sampleSnapshot = state.Snapshot{
	Name: sampleName, Rises: []state.Rise{{To: 256, At: 8}},
	Summary: &state.Summary{Epoch: 7, MovedIn: 6, Bounds: state.Bounds{Version: 4, Start: 256, Floor: 16}, MovedAt: 1, SeenAt: 2, DeletedTo: 3, Served: true},
	Segments: []*Segment{{
		SegmentName: SegmentName{Topic: sampleName.Topic, TopicID: sampleName.TopicID, Partition: sampleName.Partition, ID: uuid.UUID{2}},
		LastOffset:  9, Size: 100, Changed: 5, Epochs: []state.EpochStart{{Epoch: 2}}, CompactedTo: 10, CompactedIn: 3, CompactedBy: 2, CopiedIn: 5,
		State: state.Deleting, NoneAborted: true, Imported: true, InGrace: true,
	}},
}

// sampleParts returns one record of a snapshot of each kind, by its header in hexadecimal.
func sampleParts() map[string]*kgo.Record {
	const asOf = "0000000000000009"
	enc := snapshotEncoder{asOf: 9, broker: 1}
	parts := enc.parts(&sampleSnapshot)
	return map[string]*kgo.Record{
		"040400000007" + asOf + "00000000" + "0000000000000004" + "0000000000000100" + "0000000000000010" + "00" +
			"0000000000000001" + "0000000000000002" + "0000000000000003" + "00000006" + "0001" + "0000000000000100" + "0000000000000008": parts[0],
		"050300000005" + asOf + "00000001" + "02": parts[1],
		"0600ffffffff" + asOf + "00000002":        enc.echo(&state.Record{Kind: state.Update, Segment: Segment{SegmentName: sampleName}}),
		"0700ffffffff" + asOf + "00000002":        enc.lastPart(),
	}
}

func TestSnapshotFormat(t *testing.T) {
	for header, encoded := range sampleParts() {
		if got := hex.EncodeToString(encoded.Headers[0].Value); got != header {
			t.Errorf("the header is %s, want %s", got, header)
		}
		encoded.Headers[0].Value = encoded.Headers[0].Value[:len(header)/2-1]
		if e, err := decodeEntry(encoded); e.applies || e.part != nil || err == nil {
			t.Errorf("the header %s is accepted without its last byte", header)
		}
	}
	want := sampleSnapshot
	want.Rises = nil
	for i := range int64(2*risesPerRecord + 1) {
		want.Rises = append(want.Rises, state.Rise{To: 100 + i, At: i})
	}
	p := state.New()
	for _, encoded := range new(snapshotEncoder).parts(&want) {
		e, err := decodeEntry(encoded)
		if err != nil {
			t.Fatal(err)
		}
		p.Restore(&e.part.Snapshot)
	}
	if diff := cmp.Diff(want, p.Snapshot()); diff != "" {
		t.Errorf("(-written +read)\n%s", diff)
	}
}

// A reader that has gone on without a snapshot takes the next one. Otherwise it would, as the
// topic's leader, replace that with one of its own, which lacks what it has missed.
func TestLateSnapshot(t *testing.T) {
	f := newFakeRemoteMetadata(t, 0)
	f.act(300)
	c := newCursor(NewCatalog(), 0, f.end()-1, f.end()) // from a replica that has lost its first segments
	f.fetch(c, f.end())
	f.act(3 * overdueHeld)
	if f.fetch(c, f.end()); len(c.load.held) > 2*overdueHeld {
		t.Errorf("the reader holds %d records", len(c.load.held))
	}
	if _, done := f.trim(false); !done {
		t.Fatal("no snapshot is due")
	}
	c.read(f.entries[c.next:], 0, ignoreMoved)
	f.checkReader("a reader that had missed records", c)
}

// The client lists the log start at one leader, and fetches from the next, which has not heard of
// the trim. So the response does not tell that the records in between are deleted.
func TestTrimBeforeElection(t *testing.T) {
	f := newFakeRemoteMetadata(t, 0)
	f.act(10)
	c := newCursor(NewCatalog(), 0, 0, f.end())
	f.fetch(c, f.end())
	f.act(300)
	asOf, _ := f.trim(false)
	c.read(f.entries[asOf:], 0, ignoreMoved)
	f.checkReader("a reader that was behind", c)
}

// An unclean election takes parts of a snapshot, and its writer, who was paused, appends the rest.
func TestSnapshotWithoutSomeParts(t *testing.T) {
	f := newFakeRemoteMetadata(t, 0)
	f.act(300)
	snapshots, asOf, _ := f.leader.takeSnapshot(RemoteMetadataReplica{})
	lost := 2
	if err := writeSnapshot(f.leader.catalog, snapshots, asOf, 1, func(batch ...*kgo.Record) error {
		f.append(batch[lost:]...)
		lost = 0
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	f.start = asOf
	c := newCursor(NewCatalog(), 0, asOf, f.end()+1)
	if f.fetch(c, f.end()); c.load == nil {
		t.Error("a reader takes a snapshot that lacks parts")
	}
}
