package mirror_test

import (
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/protocol"
	"ottla/internal/transport/memnet"
)

// TestOffsetsOfHaltedPartition: the source has deleted a topic, which a failover would keep. Its
// offsets stay too. Those of a group that the source has deleted expire.
func TestOffsetsOfHaltedPartition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		a := startCluster(t, network, "a", nil)
		b := startCluster(t, network, "b", map[string]string{"offsets.retention.minutes": "1", "offsets.retention.check.interval.ms": "1000"})
		for _, topic := range []string{"gone", "kept"} {
			a.createTopic(topic, 1)
			a.write(topic, 0, "a")
			a.commit("of-"+topic, topic, 0, 1)
		}
		b.mirror(a, "gone|kept")
		awaitSync()
		awaitSync()
		_, err := a.admin.DeleteTopic(t.Context(), "gone")
		must(t, err)
		_, err = a.admin.DeleteGroup(t.Context(), "of-kept")
		must(t, err)
		b.awaitProblem("gone", 0, protocol.SourceDeleted)
		time.Sleep(2 * time.Minute)
		if halted, deleted := b.committed("of-gone", "gone", 0), b.committed("of-kept", "kept", 0); halted != 1 || deleted == 1 {
			t.Errorf("the halted partition has the offset %d, and the deleted group %d; want 1 and none", halted, deleted)
		}
	})
}
