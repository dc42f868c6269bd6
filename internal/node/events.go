package node

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/audit/timeline"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// Events returns what adds events to the cluster's history.
func (n *Node) Events() timeline.Recorder { return n.events.Record }

// openEvents reads the file of events, and keeps it and the controllers up to date.
func (n *Node) openEvents(context.Context) error {
	n.keep("the events", n.events, trailPeers{n, metadata.KeepsEvents, func(ctx context.Context, address string, lines []byte) error {
		resp, err := n.peers.CheckedControllers.Call(ctx, address, "events", &protocol.ReportEventsRequest{Lines: lines})
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.(*protocol.ReportEventsResponse).ErrorCode)
	}})
	n.tasks.onStop(func() error { n.events.Release(); return nil })
	n.tasks.start("merge events", n.events.Run)
	return nil
}
