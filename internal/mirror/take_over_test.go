package mirror_test

import (
	"testing"

	"ottla/internal/protocol"
)

// TestTakeOverBesideRefusal: a topic that the controller refuses does not keep another one claimed
// until the next sync.
func TestTakeOverBesideRefusal(t *testing.T) {
	inBubble(t, func(a, b *cluster) {
		a.createTopic("bad", 1)
		a.createTopic("t", 1)
		a.write("t", 0, "a")
		b.createTopic("bad", 2)
		b.createTopic("t", 1)
		must(a.t, b.mirrors.Create(a.t.Context(), protocol.MirrorSpec{Name: "m", Source: "a:9092", Topics: "bad|t", SyncMs: 600_000}, false))
		awaitSync() // at the default interval
		b.expect("t", 0, "0:a")
		b.write("bad", 0, "own")
	})
}
