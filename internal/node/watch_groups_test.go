package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"ottla/test/testnode"
)

// TestHealthNamesLateGroups: a group is behind if its records wait for too long, and stuck if it
// does not get on. One that only commits offsets, as Flink does without members, is forgotten once
// it commits no more.
func TestHealthNamesLateGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := testnode.StartInBubble(t, testnode.NewDisk(t), nil)
		defer b.Close()
		c := connect()
		defer c.Conn.Close()
		topic := c.CreateTopic("t", 1)
		for range 3 {
			c.Produce(topic, 0, testnode.Batch(1))
		}
		commit := func(offset int64) { c.CommitOffset("flink", offset) }
		wants := func(after time.Duration, want string) {
			time.Sleep(after)
			got := ""
			for _, p := range b.Problems() {
				got += p.What
			}
			if got != want {
				t.Errorf("wrong is %q, want %q", got, want)
			}
		}
		commit(0)
		wants(4*time.Minute, "")
		commit(1)
		wants(2*time.Minute, "Group flink is behind")
		commit(3)
		wants(time.Minute, "")
		commit(1)
		wants(9*time.Minute, "Group flink is behind")
		commit(1)
		wants(8*time.Minute, "Group flink is stuck")
		wants(5*time.Minute, "")
	})
}
