package broker

import (
	"context"
	"time"
)

// applyTimeout bounds the wait of readYourWrites. The change is committed either way.
const applyTimeout = time.Second

// readYourWrites is called before a request goes to the controller. The function that it returns
// waits until this broker has applied what the node's own controller has committed meanwhile. So a
// client of a single node, as in a test, sees its change in its next request. In a cluster that
// holds only on the active controller's node, and Kafka promises it nowhere.
func (n *Node) readYourWrites(ctx context.Context) (await func()) {
	if n.voter == nil {
		return func() {}
	}
	before := n.voter.HighWatermark()
	return func() {
		if end := n.voter.HighWatermark(); end != before {
			ctx, cancel := context.WithTimeout(ctx, applyTimeout)
			defer cancel()
			n.images.await(ctx, end-1)
		}
	}
}

// await returns when the newest image includes the record at offset, or ctx has ended.
func (i *images) await(ctx context.Context, offset int64) {
	for img, changed := i.current(); img.Offset < offset; img, changed = i.current() {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
