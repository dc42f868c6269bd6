//go:build slow

package sim

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
)

// TestLeaderCutOffRefusesNoOffset: a leader that was replaced without noticing does not call an
// offset out of range that its successor has. Many consumers would begin the partition anew.
func TestLeaderCutOffRefusesNoOffset(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 3)
		topic := w.createReplicated("r", 3, 2)
		w.write("r", topic, "x")
		p := w.partitionOf("r")
		old := w.nodes[p.Leader-1]
		if err := old.fetchError(topic, p.LeaderEpoch, 5); !errors.Is(err, kerr.OffsetOutOfRange) {
			t.Errorf("a leader says %v of an offset behind its log", err)
		}
		old.isolate(true)
		time.Sleep(20 * time.Second)
		for _, cut := range []bool{true, false} {
			old.isolate(cut)
			for range 200 {
				if err := old.fetchError(topic, p.LeaderEpoch, 5); errors.Is(err, kerr.OffsetOutOfRange) {
					t.Fatalf("a leader says %v after it was replaced; still cut off: %v", err, cut)
				}
				time.Sleep(10 * time.Millisecond)
			}
		}
	})
}

// fetchError returns the error of a consumer's fetch from partition 0 of a topic, which the
// consumer believes to be in a leader epoch.
func (n *node) fetchError(topic uuid.UUID, leaderEpoch int32, offset int64) error {
	n.w.t.Helper()
	return kerr.ErrorForCode(mustAsk[*kmsg.FetchResponse](n, fetchOf(map[uuid.UUID]int64{topic: offset}, leaderEpoch)).Topics[0].Partitions[0].ErrorCode)
}

// TestNewLeaderAskedForItsEnd: a new leader does not know yet how much of its log is committed.
// Clients that cannot know the error for that are told another one, after which they ask again.
func TestNewLeaderAskedForItsEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 3)
		topic := w.createReplicated("r", 3, 2)
		old := w.leaderOf("r")
		others := slices.DeleteFunc(w.brokers(), func(n *node) bool { return n == old })
		if err := w.writeWithAcks(old, topic, "x", 1); err != nil {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond) // the others have the record, and will hear later that it is committed
		w.net.Cut(others[0].host(), others[1].host())
		old.kill()
		for w.partitionOf("r").Leader == int32(old.id) {
			time.Sleep(time.Millisecond)
		}
		req := &kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "r", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: -1, CurrentLeaderEpoch: -1}}}}}
		for version, want := range map[int16]*kerr.Error{4: kerr.LeaderNotAvailable, 5: kerr.OffsetNotAvailable} {
			req.Version = version
			if err := kerr.ErrorForCode(mustAsk[*kmsg.ListOffsetsResponse](w.leaderOf("r"), req).Topics[0].Partitions[0].ErrorCode); !errors.Is(err, want) {
				t.Errorf("version %d is answered with %v, want %v", version, err, want)
			}
		}
		w.net.Heal(others[0].host(), others[1].host())
	})
}
