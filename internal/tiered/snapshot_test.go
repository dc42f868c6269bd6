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

// A fakeLedger is a partition of __remote_log_metadata, with a leader that reads each record at
// once, and brokers that write at random.
type fakeLedger struct {
	t       *testing.T
	rng     *rand.Rand
	records []*kgo.Record // by offset, the deleted ones too
	entries []entry
	start   int64
	leader  *cursor
	names   [3]SegmentName // of the partitions that are written about
}

func newFakeLedger(t *testing.T, seed uint64) *fakeLedger {
	l := &fakeLedger{t: t, rng: rand.New(rand.NewPCG(seed, 0)), leader: newCursor(NewCatalog(), 0, 0, 0)}
	for i := range l.names {
		l.names[i] = SegmentName{Topic: "a", TopicID: uuid.Random()}
	}
	return l
}

func (l *fakeLedger) end() int64 { return int64(len(l.records)) }

func (l *fakeLedger) append(batch ...*kgo.Record) {
	for _, out := range batch {
		out.Offset = l.end()
		e, err := decodeEntry(out)
		if err != nil {
			l.t.Fatal(err)
		}
		l.records, l.entries = append(l.records, out), append(l.entries, e)
	}
	l.fetch(l.leader, l.end())
}

func ignoreMoved(topicpartition.ByID) {}

// fetch has a cursor read up to an offset, from the log start on if it is behind that.
func (l *fakeLedger) fetch(c *cursor, to int64) {
	if from := max(c.next, l.start); from < to {
		c.read(l.entries[from:to], l.start, ignoreMoved)
	}
}

// act writes n records of brokers.
func (l *fakeLedger) act(n int) {
	for range n {
		name := &l.names[l.rng.IntN(len(l.names))]
		was := query(l.leader.catalog, name.Key(), (*state.Partition).Snapshot)
		r := state.Record{Kind: state.Update, Epoch: max(was.Summary.Epoch, 0), Time: l.end(), Segment: Segment{SegmentName: *name}, Bounds: was.Summary.Bounds}
		r.Bounds.Version++
		switch draw := l.rng.IntN(20); {
		case draw == 0:
			r.Kind, r.Epoch, r.Serving = state.Lead, r.Epoch+1, l.rng.IntN(2) == 0
		case draw == 1 && len(was.Segments) == 0:
			r.Kind, r.Bounds.Phase, name.TopicID = state.Move, state.Dropped, uuid.Random()
		case draw < 5:
			r.Kind, r.Bounds.Start, r.Bounds.Floor = state.Move, l.end(), max(r.Bounds.Floor, l.end()-l.rng.Int64N(100))
		case draw < 9 && len(was.Segments) < 6 || len(was.Segments) == 0:
			s := &r.Segment
			r.Kind, s.ID, s.BaseOffset, s.LastOffset, s.Size = state.Announce, uuid.Random(), l.end()-l.rng.Int64N(20), l.end(), 1+l.rng.Int64N(100)
			s.Epochs, s.Imported = []state.EpochStart{{Epoch: r.Epoch, Offset: s.BaseOffset}}, draw == 5
		default:
			s := was.Segments[l.rng.IntN(len(was.Segments))]
			if r.Segment.ID, r.Segment.State = s.ID, s.State+1; draw == 19 {
				r.Epoch = state.NoEpoch
			}
		}
		l.append(encodeRecord(&r, 1))
	}
}

// trim is Tier.trimLedger, while others write. With faults, batches may come twice, or be the last.
func (l *fakeLedger) trim(faults bool) (asOf int64, done bool) {
	snapshots, asOf, due := l.leader.takeSnapshot(LedgerReplica{Start: l.start})
	if !due {
		return 0, false
	}
	err := writeSnapshot(l.leader.catalog, snapshots, asOf, 1, func(batch ...*kgo.Record) error {
		for _, out := range batch {
			l.act(l.rng.IntN(8) / 7)
			l.append(out)
		}
		if faults && l.rng.IntN(4) == 0 {
			for _, out := range batch {
				l.append(new(*out))
			}
		}
		if faults && l.rng.IntN(8) == 0 {
			return errors.New("timed out")
		}
		return nil
	})
	if err == nil {
		l.start = asOf
	}
	return asOf, err == nil
}

func snapshotsOf(c *Catalog) map[topicpartition.ByID]state.Snapshot {
	all := map[topicpartition.ByID]state.Snapshot{}
	c.each(0, func(p *state.Partition) { all[p.Name().Key()] = p.Snapshot() })
	return all
}

func (l *fakeLedger) checkReader(who string, c *cursor) {
	l.t.Helper()
	if diff := cmp.Diff(snapshotsOf(l.leader.catalog), snapshotsOf(c.catalog), cmpopts.EquateEmpty()); diff != "" || c.load != nil || !c.replayed {
		l.t.Fatalf("%s, with the offsets [%d, %d): replayed %t (-leader +reader)\n%s", who, l.start, l.end(), c.replayed, diff)
	}
}

// checkOtherBroker replays the values alone. Such a broker must find the same records in the store.
func (l *fakeLedger) checkOtherBroker() {
	l.t.Helper()
	other := NewCatalog()
	for _, in := range l.records[l.start:] {
		e, _ := decodeEntry(&kgo.Record{Value: in.Value}) // append has decoded it
		other.apply(0, &e.record)
	}
	for key, s := range snapshotsOf(other) {
		for _, segment := range s.Segments {
			if now := l.leader.catalog.stateOf(segment); now == state.Deleted || segment.State == state.Copied && now != state.Copied {
				l.t.Fatalf("%v: to another broker %s has the state %d, not %d", key, segment, segment.State, now)
			}
		}
	}
	for _, s := range snapshotsOf(l.leader.catalog) {
		for _, segment := range s.Segments {
			enclosed := slices.ContainsFunc(s.Segments, func(by *Segment) bool {
				return by.BaseOffset <= segment.BaseOffset && by.LastOffset > segment.LastOffset
			})
			if got := other.stateOf(segment); got < segment.State && !(enclosed && segment.State == state.Copied) {
				l.t.Fatalf("to another broker %s has the state %d, not %d", segment, got, segment.State)
			}
		}
	}
}

// The topic stays short, and who reads it has the states of one who has missed no record.
func TestSnapshotsStandInForRecords(t *testing.T) {
	for seed := range uint64(3) {
		l := newFakeLedger(t, seed)
		late := newCursor(NewCatalog(), 0, 0, 0)
		for round := range 30 {
			l.act(60)
			was := l.start
			if _, done := l.trim(round < 25); done {
				l.checkOtherBroker()
			}
			// A replica that has not heard of the last trim starts at one of its segments.
			for _, start := range []int64{l.start, was + l.rng.Int64N(l.start-was+1)} {
				fresh, trimmed := newCursor(NewCatalog(), 0, start, l.end()), l.start
				l.start = start
				l.fetch(fresh, start+l.rng.Int64N(l.end()-start))
				l.fetch(fresh, l.end())
				l.start = trimmed
				l.checkReader(fmt.Sprintf("seed %d, a reader from offset %d", seed, start), fresh)
			}
			if round%7 == 6 {
				l.fetch(late, l.end())
				l.checkReader(fmt.Sprintf("seed %d, a reader that was behind", seed), late)
			}
		}
		if n := l.end() - l.start; n > 3*snapshotSlack {
			t.Errorf("seed %d: the topic keeps %d of %d records", seed, n, l.end())
		}
	}
}

// A reader whose snapshot is cut off, as by an unclean election, goes on without it. It writes no
// snapshot of its own while other replicas may have what it has missed.
func TestIncompleteSnapshot(t *testing.T) {
	l := newFakeLedger(t, 0)
	l.act(3 * snapshotSlack)
	asOf, _ := l.trim(false)
	l.records, l.entries = l.records[:l.end()-1], l.entries[:l.end()-1]
	l.leader = newCursor(NewCatalog(), 0, asOf, l.end())
	l.fetch(l.leader, l.end()-1)
	if l.leader.replayed || len(l.leader.catalog.keys()) > 0 {
		t.Fatal("a reader shows states while it waits for a snapshot")
	}
	l.fetch(l.leader, l.end())
	if !l.leader.replayed {
		t.Fatal("a reader waits for a snapshot at the end of the topic")
	}
	l.act(3 * snapshotSlack)
	for _, c := range []struct {
		why string
		r   LedgerReplica
		due bool
	}{
		{"the log start is due to damage", LedgerReplica{Start: 0}, false},
		{"the log may have lost records that were read", LedgerReplica{Start: asOf, LeaderEpoch: 1}, false},
		{"the missed records are deleted", LedgerReplica{Start: asOf}, true},
		{"one was just tried", LedgerReplica{Start: asOf}, false},
	} {
		if _, _, due := l.leader.takeSnapshot(c.r); due != c.due {
			t.Errorf("%s: a snapshot is due: %t", c.why, due)
		}
	}
}

// The topic loses records while a reader waits for a snapshot. The reader does not wait for ever.
func TestLossDuringLoad(t *testing.T) {
	l := newFakeLedger(t, 0)
	l.act(3 * snapshotSlack)
	asOf, _ := l.trim(false)
	loading := func() *cursor {
		c := newCursor(NewCatalog(), 0, asOf, l.end())
		l.fetch(c, asOf+2)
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
	if c.read(l.entries[:1], 0, ignoreMoved); c.isWaiting() || len(c.catalog.keys()) == 0 {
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
	l := newFakeLedger(t, 0)
	l.act(300)
	c := newCursor(NewCatalog(), 0, l.end()-1, l.end()) // from a replica that has lost its first segments
	l.fetch(c, l.end())
	l.act(3 * overdueHeld)
	if l.fetch(c, l.end()); len(c.load.held) > 2*overdueHeld {
		t.Errorf("the reader holds %d records", len(c.load.held))
	}
	if _, done := l.trim(false); !done {
		t.Fatal("no snapshot is due")
	}
	c.read(l.entries[c.next:], 0, ignoreMoved)
	l.checkReader("a reader that had missed records", c)
}

// The client lists the log start at one leader, and fetches from the next, which has not heard of
// the trim. So the response does not tell that the records in between are deleted.
func TestTrimBeforeElection(t *testing.T) {
	l := newFakeLedger(t, 0)
	l.act(10)
	c := newCursor(NewCatalog(), 0, 0, l.end())
	l.fetch(c, l.end())
	l.act(300)
	asOf, _ := l.trim(false)
	c.read(l.entries[asOf:], 0, ignoreMoved)
	l.checkReader("a reader that was behind", c)
}

// An unclean election takes parts of a snapshot, and its writer, who was paused, appends the rest.
func TestSnapshotWithoutSomeParts(t *testing.T) {
	l := newFakeLedger(t, 0)
	l.act(300)
	snapshots, asOf, _ := l.leader.takeSnapshot(LedgerReplica{})
	lost := 2
	if err := writeSnapshot(l.leader.catalog, snapshots, asOf, 1, func(batch ...*kgo.Record) error {
		l.append(batch[lost:]...)
		lost = 0
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	l.start = asOf
	c := newCursor(NewCatalog(), 0, asOf, l.end()+1)
	if l.fetch(c, l.end()); c.load == nil {
		t.Error("a reader takes a snapshot that lacks parts")
	}
}
