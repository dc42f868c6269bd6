package group

import (
	"fmt"
	"testing"

	"ottla/internal/coordinator/share"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// expectStarts lets the group converge, and checks its start offsets in a topic.
func (w *shareWorld) expectStarts(topic, want string) {
	w.t.Helper()
	w.converge()
	w.converge()
	w.checkReplay()
	var starts []int64
	for p := range w.topics[topic] {
		starts = append(starts, w.ask(share.Op{Kind: share.ReadSummary, Key: w.group().key(w.ofTopic[topic], p)}).State.StartOffset)
	}
	if got := fmt.Sprint(starts); got != want {
		w.t.Fatalf("%s begins at %s, want %s", topic, got, want)
	}
}

func TestNewerPartitionsBeginAtTheirStart(t *testing.T) {
	w := newShareWorld(t)
	w.topic("t", 2)
	w.beat("a", 0, "t", "later")
	w.persist(notAvailable) // the second attempt must not take the old partitions for new ones
	w.expectStarts("t", "[-1 -1]")

	w.topic("t", 3)
	w.topic("later", 2)
	w.restart()
	w.beat("a", w.group().members["a"].epoch)
	w.persist(w.ask)
	w.persist(notAvailable) // the write of the start offset
	w.expectStarts("t", "[-1 -1 0]")
	w.expectStarts("later", "[0 0]")

	// The workers are stopped while one topic grows, and the other is created again.
	w.beat("a", leaveEpoch)
	w.topic("t", 4)
	w.topic("later", 0)
	w.topic("later", 1)
	w.topic("old", 1)
	w.beat("a", 0, "t", "later", "old")
	w.expectStarts("t", "[-1 -1 0 0]")
	w.expectStarts("later", "[0]")
	w.expectStarts("old", "[-1]")

	w.beat("a", leaveEpoch)
	w.do(forgetShare("t"), "c")
	w.persist(w.ask)
	w.beat("a", 0, "t")
	w.expectStarts("t", "[-1 -1 -1 -1]")
}

// TestSeekIsASubscription: the partitions that it leaves out are not newer than the group.
func TestSeekIsASubscription(t *testing.T) {
	w := newShareWorld(t)
	w.topic("t", 2)
	w.do(alterShare("t-0@5"), "c")
	w.persist(w.ask)
	w.topic("t", 3)
	w.beat("a", 0, "t")
	w.expectStarts("t", "[5 -1 0]")
}

func TestOffsetResetIsObeyedInNewerPartitions(t *testing.T) {
	w := newShareWorld(t)
	d := metadata.NewDelta(w.image)
	if err := d.Replay(&records.ConfigRecord{ResourceType: int8(metadata.GroupConfig), ResourceName: "g", Name: "share.auto.offset.reset", Value: new("latest")}); err != nil {
		t.Fatal(err)
	}
	w.image = d.Apply(w.image.Offset+1, 1)
	w.topic("t", 1)
	w.beat("a", 0, "t")
	w.converge()
	w.topic("t", 2)
	w.expectStarts("t", "[-1 -1]")
}
