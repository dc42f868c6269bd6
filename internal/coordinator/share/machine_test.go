package share

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kerr"
	"pgregory.net/rapid"

	"ottla/internal/base/uuid"
	"ottla/internal/config"
	"ottla/internal/coordinator/runner"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	_ "ottla/test/rapidseed"
)

var topicID = uuid.UUID{0: 't', 15: 1}

// A world is a machine with the log of its records. The topic has two partitions, and every fourth
// record of a key is a snapshot.
type world struct {
	t       rapid.TB
	image   *metadata.Image
	config  *config.Config
	machine *Machine
	now     time.Time
	log     []runner.Record // as decoded from their bytes
	prune   int             // the records before this one may be deleted
}

func newWorld(t rapid.TB) *world {
	w := &world{t: t, now: time.UnixMilli(0)}
	c, err := config.Parse(config.Sources{Set: []string{"log.dirs=/d", "share.coordinator.snapshot.update.records.per.snapshot=3"}})
	w.must(err)
	d := metadata.NewDelta(metadata.Empty)
	w.must(d.Replay(&records.TopicRecord{Name: "t", TopicID: topicID}))
	for p := range int32(2) {
		w.must(d.Replay(&records.PartitionRecord{TopicID: topicID, PartitionID: p, Replicas: []int32{1}, ISR: []int32{1}, Directories: []uuid.UUID{{15: 200}}, Leader: 1}))
	}
	w.image, w.config = d.Apply(1, 1), c
	w.restart(0)
	return w
}

func (w *world) must(err error) {
	if err != nil {
		w.t.Fatal(err)
	}
}

// restart loads the log from a record on, which must give the state of the machine before.
func (w *world) restart(from int) {
	m := New(w.image, w.config)
	for _, r := range w.log[from:] {
		m.Replay(r)
	}
	m.Loaded(w.now)
	if w.machine != nil && !reflect.DeepEqual(m.partitions, w.machine.partitions) {
		w.t.Fatalf("the log from record %d on does not give the state of the machine", from)
	}
	w.machine = m
}

func (w *world) take(out runner.Output) runner.Output {
	if out.Checkpoint {
		w.prune = len(w.log)
	}
	for _, r := range out.Records {
		var value []byte
		if r.Value != nil {
			value = records.AppendValue(nil, r.Value, r.Version)
		}
		k, v, err := records.DecodeShare(records.AppendKey(nil, r.Key), value)
		w.must(err)
		w.log = append(w.log, runner.Record{Key: k, Value: v})
	}
	return out
}

func (w *world) do(op Op) Result {
	return w.take(w.machine.Step(w.now, 1, op)).Answers[0].Response.(Result)
}

func (w *world) tick() runner.Output {
	w.now, _ = w.machine.Due()
	return w.take(w.machine.Tick(w.now))
}

// TestScript runs the story in testdata. A batch is {first last state count}.
func TestScript(t *testing.T) {
	w := newWorld(t)
	datadriven.RunTest(t, "testdata/state.txt", func(t *testing.T, d *datadriven.TestData) string {
		printed := len(w.log)
		answer := w.command(t, d)
		var b strings.Builder
		for _, r := range w.log[printed:] {
			switch v := r.Value.(type) {
			case *records.ShareSnapshotValue:
				fmt.Fprintf(&b, "snapshot %d: epoch %d leader %d start %d complete %d %v\n", v.SnapshotEpoch, v.StateEpoch, v.LeaderEpoch, v.StartOffset, v.DeliveryCompleteCount, v.StateBatches)
			case *records.ShareUpdateValue:
				fmt.Fprintf(&b, "update of %d: leader %d start %d complete %d %v\n", v.SnapshotEpoch, v.LeaderEpoch, v.StartOffset, v.DeliveryCompleteCount, v.StateBatches)
			default:
				b.WriteString("tombstone\n")
			}
		}
		return b.String() + answer
	})
}

func (w *world) command(t *testing.T, d *datadriven.TestData) string {
	switch d.Cmd {
	case "restart":
		w.restart(w.prune)
		return "ok"
	case "tick":
		w.machine.SetWritable(!d.HasArg("unwritable"))
		return fmt.Sprint("checkpoint ", w.tick().Checkpoint)
	case "image-without-topic":
		w.take(w.machine.SetImage(w.now, metadata.Empty, nil))
		return "ok"
	case "topic-deleted":
		w.take(w.machine.SetImage(w.now, metadata.Empty, []runner.DeletedTopic{{ID: topicID}}))
		return "ok"
	}
	arg := func(name string, n int) int32 {
		d.MaybeScanArgs(t, name, &n)
		return int32(n)
	}
	op := Op{
		Kind:  map[string]Kind{"initialize": Initialize, "read": Read, "write": Write, "delete": Delete, "summary": ReadSummary}[d.Cmd],
		Key:   Key{"g", topicID, arg("partition", 0)},
		State: State{StateEpoch: arg("epoch", Unknown), LeaderEpoch: arg("leader", Unknown), StartOffset: int64(arg("start", Unknown)), DeliveryCompleteCount: arg("complete", 0)},
	}
	for line := range strings.Lines(d.Input) {
		var b Batch
		_, err := fmt.Sscan(line, &b.FirstOffset, &b.LastOffset, &b.DeliveryState, &b.DeliveryCount)
		w.must(err)
		op.State.Batches = append(op.State.Batches, b)
	}
	switch r := w.do(op); {
	case r.Code != 0:
		return kerr.TypedErrorForCode(r.Code).Message
	case op.Kind == Read || op.Kind == ReadSummary:
		return fmt.Sprintf("epoch %d start %d complete %d %v", r.State.StateEpoch, r.State.StartOffset, r.State.DeliveryCompleteCount, r.State.Batches)
	}
	return "ok"
}

// TestAgainstModel: whatever is written, pruned and loaded again, each record has come as far as
// the furthest write of it said, in as few batches as can be.
func TestAgainstModel(t *testing.T) {
	const offsets = 30
	rapid.Check(t, func(t *rapid.T) {
		w, key := newWorld(t), Key{"g", topicID, 0}
		var start int64
		var furthest [offsets]int // 10 × count + state; 0: not delivered
		w.do(Op{Kind: Initialize, Key: key})
		w.do(Op{Kind: Read, Key: key})
		t.Repeat(map[string]func(*rapid.T){
			"write": func(t *rapid.T) {
				start += rapid.Int64Range(0, 1).Draw(t, "advance")
				s := State{StartOffset: start}
				for range rapid.IntRange(0, 4).Draw(t, "batches") {
					first := rapid.Int64Range(0, offsets-1).Draw(t, "first")
					b := Batch{first, rapid.Int64Range(first, offsets-1).Draw(t, "last"), rapid.Int8Range(0, 4).Draw(t, "state"), rapid.Int16Range(1, 3).Draw(t, "count")}
					s.Batches = append(s.Batches, b)
					for o := first; o <= b.LastOffset; o++ {
						furthest[o] = max(furthest[o], 10*int(b.DeliveryCount)+int(b.DeliveryState))
					}
				}
				w.must(w.do(Op{Write, key, s}).Err())
			},
			"another comes or goes": func(t *rapid.T) {
				w.do(Op{Kind: rapid.SampledFrom([]Kind{Initialize, Write, Delete}).Draw(t, "kind"), Key: Key{"g", topicID, 1}})
			},
			"tick":    func(*rapid.T) { w.tick() },
			"restart": func(t *rapid.T) { w.restart(rapid.IntRange(0, w.prune).Draw(t, "log start")) },
			"": func(t *rapid.T) {
				var want []Batch
				for o := start; o < offsets; o++ {
					if f := furthest[o]; f > 0 && o > start && f == furthest[o-1] {
						want[len(want)-1].LastOffset = o
					} else if f > 0 {
						want = append(want, Batch{o, o, int8(f % 10), int16(f / 10)})
					}
				}
				if got := w.do(Op{Kind: Read, Key: key}).State; got.StartOffset != start || !slices.Equal(got.Batches, want) {
					t.Fatalf("read %d %v, want %d %v", got.StartOffset, got.Batches, start, want)
				}
			},
		})
	})
}

// TestReplayOfOddBatches: batches that are no ranges are passed over, also at the largest offset.
func TestReplayOfOddBatches(t *testing.T) {
	w, key := newWorld(t), Key{"g", topicID, 0}
	odd := []Batch{{7, 8, 2, 1}, {5, 4, 2, 1}, {0, math.MaxInt64, 2, 1}, {math.MinInt64, 3, 2, 1}, {1, 2, 0, 1}}
	w.machine.Replay(runner.Record{Key: snapshotKey(key), Value: &records.ShareSnapshotValue{StateBatches: convert[records.ShareSnapshotStateBatch](odd)}})
	if got, want := w.do(Op{Kind: Read, Key: key}).State.Batches, []Batch{odd[4], odd[0]}; !slices.Equal(got, want) {
		t.Errorf("read %v, want %v", got, want)
	}
}

// TestMissedDeletionOfTopic: the state of a topic goes when the metadata has lacked the topic for
// an hour. It stays if the metadata was only behind, and while nothing can be written.
func TestMissedDeletionOfTopic(t *testing.T) {
	w := newWorld(t)
	w.must(w.do(Op{Kind: Initialize, Key: Key{"g", topicID, 0}}).Err())
	for _, step := range []struct {
		name     string
		image    *metadata.Image
		writable bool
		lasts    time.Duration
		want     int
	}{
		{"behind", metadata.Empty, true, 50 * time.Minute, 1},
		{"caught up", w.image, true, 2 * time.Hour, 1},
		{"cut off", metadata.Empty, false, 2 * time.Hour, 1},
		{"missing", metadata.Empty, true, 50 * time.Minute, 1},
		{"still missing", metadata.Empty, true, 20 * time.Minute, 0},
	} {
		w.machine.SetWritable(step.writable)
		w.take(w.machine.SetImage(w.now, step.image, nil))
		for end := w.now.Add(step.lasts); w.now.Before(end); {
			w.tick()
		}
		if got := len(w.machine.partitions); got != step.want {
			t.Fatalf("%s: %d share-partitions, want %d", step.name, got, step.want)
		}
	}
	w.restart(0)
	w.restart(w.prune)
}

// TestLateWrite: a write that was given up arrives after the next one. The records between their
// start offsets stay finished.
func TestLateWrite(t *testing.T) {
	w, key := newWorld(t), Key{"g", topicID, 0}
	w.do(Op{Kind: Initialize, Key: key})
	w.do(Op{Kind: Read, Key: key})
	w.must(w.do(Op{Write, key, State{StartOffset: 20}}).Err())
	w.must(w.do(Op{Write, key, State{StartOffset: 10, DeliveryCompleteCount: 3, Batches: []Batch{{12, 14, 2, 1}}}}).Err())
	w.restart(0)
	if got := w.do(Op{Kind: Read, Key: key}).State; !reflect.DeepEqual(got, State{StartOffset: 20}) {
		t.Errorf("read %+v, want start offset 20 and no more", got)
	}
}

// TestWriteOfADeletedGroup: a group is deleted and made anew, so its epochs begin again. A leader
// that still has the state of the old group has to read that of the new one.
func TestWriteOfADeletedGroup(t *testing.T) {
	w, key := newWorld(t), Key{"g", topicID, 0}
	w.do(Op{Initialize, key, State{StateEpoch: 2}})
	w.do(Op{Kind: Read, Key: key})
	w.do(Op{Kind: Delete, Key: key})
	w.do(Op{Initialize, key, State{StateEpoch: 2}})
	code := w.do(Op{Write, key, State{StateEpoch: 2, StartOffset: 100}}).Code
	if start := w.do(Op{Kind: Read, Key: key}).State.StartOffset; code != kerr.FencedStateEpoch.Code || start != 0 {
		t.Errorf("the write gets code %d, and the new group begins at offset %d", code, start)
	}
}
