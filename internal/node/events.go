package node

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/audit/timeline"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/replica/outlier"
	"ottla/internal/storage"
)

// Events returns what adds events to the cluster's history.
func (n *Node) Events() timeline.Recorder { return n.events.Record }

// History returns the events that this node has, the newest first. It applies no permissions.
func (n *Node) History(f timeline.Filter) []timeline.Event {
	return n.events.Select(f, timeline.Unrestricted, math.MaxInt).Events
}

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
	n.recordStart()
	return nil
}

// recordStart records that the node starts, and how it has last stopped.
func (n *Node) recordStart() {
	e := timeline.Event{Kind: timeline.NodeStarted, Nodes: []int32{n.view.NodeID}, Summary: fmt.Sprintf("Node %d starts", n.view.NodeID),
		Details: fmt.Sprintf("It runs ottla %s.", n.options.Release)}
	// Only a broker marks its log directories at a clean stop. A controller goes by its last event,
	// which may have expired.
	last := n.events.LastOwn(timeline.NodeStarted, timeline.NodeStopped)
	isClean, isKnown := last == timeline.NodeStopped, last != ""
	if n.view.Static.IsBroker() {
		isClean, isKnown = slices.ContainsFunc(n.dirs.Data(), (*storage.Dir).Clean), true
	}
	switch {
	case n.bootstrap.FirstStart():
		e.Cause, e.Summary = "first_start", e.Summary+" for the first time, or with new disks"
	case isClean:
		e.Cause, e.Summary = "clean_stop", e.Summary+" after a clean stop"
	case isKnown:
		e.Cause, e.Summary, e.Severity = "crash", e.Summary+" after a crash, a kill or a power failure", timeline.Warning
	}
	n.events.Record(e)
	n.isRecorded = true
}

// recordStop records that the node stops, because of a failure or, if that is nil, on request.
func (n *Node) recordStop(failure error) {
	if !n.isRecorded {
		return
	}
	e := timeline.Event{Kind: timeline.NodeStopped, Nodes: []int32{n.view.NodeID}, Cause: "requested", Summary: fmt.Sprintf("Node %d stops on request", n.view.NodeID)}
	if failure != nil && !errors.Is(failure, context.Canceled) { // that is a request during the start
		e.Cause, e.Severity, e.Details = "failure", timeline.Critical, failure.Error()
		e.Summary = fmt.Sprintf("Node %d stops: it cannot continue", n.view.NodeID)
	}
	n.events.Record(e)
}

var evictionTexts = map[outlier.Cause]string{outlier.Late: "it has stopped replicating", outlier.Slow: "it is much slower than its peers", outlier.DiskFull: "a disk of it is full"}

// recordEviction records that this broker's leaders no longer wait for a follower.
func (n *Node) recordEviction(e outlier.Eviction) {
	n.events.Record(timeline.Event{Kind: timeline.NodeEvicted, Severity: timeline.Warning, Nodes: []int32{e.Broker}, Cause: string(e.Cause),
		Summary: fmt.Sprintf("Broker %d is evicted by broker %d: %s", e.Broker, n.view.NodeID, evictionTexts[e.Cause]),
		Details: fmt.Sprintf("It stays out of the ISRs that can do without it until it has been well for %v. Check its process, disks and network.", e.Calm)})
}
