package broker

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/protocol"
)

const (
	// logEndsInterval is how often a report is repeated while a partition has no leader. The
	// controller checks its timeout when one arrives.
	logEndsInterval = time.Second
	// logEndsRetry is the pause while logs are being opened, or the broker is not in service yet.
	logEndsRetry = 50 * time.Millisecond
	// maxLogEnds bounds the logs in one request, and so the elections in one turn of the
	// controller.
	maxLogEnds = 1000
)

// reportLogEnds takes part in leader recovery until ctx ends: it tells the active controller what
// this broker holds of partitions that have no clean candidate for leader.
func (n *Node) reportLogEnds(ctx context.Context) error {
	var again <-chan time.Time
	for {
		select {
		case <-n.replicas.RecoveryBegan():
		case <-again:
		case <-ctx.Done():
			return ctx.Err()
		}
		ends, opening := n.replicas.LogEnds()
		running := n.lifecycle.State() == StateRunning
		if running && n.image().Supports(protocol.OttlaVersion1) {
			n.sendLogEnds(ctx, ends)
		}
		switch {
		case opening || len(ends) > 0 && !running:
			again = time.After(logEndsRetry)
		case len(ends) > 0:
			again = time.After(logEndsInterval)
		default:
			again = nil
		}
	}
}

func (n *Node) sendLogEnds(ctx context.Context, ends []protocol.LogEnd) {
	for logs := range slices.Chunk(ends, maxLogEnds) {
		req := &protocol.ReportLogEndsRequest{BrokerID: n.nodeID, BrokerEpoch: n.lifecycle.epoch.Load(), Logs: logs}
		resp, err := n.controllers.attempt(ctx, forPartitions, req)
		if err == nil {
			err = kerr.ErrorForCode(resp.(*protocol.ReportLogEndsResponse).ErrorCode)
		}
		if err != nil {
			n.logger.Debug("the controller did not accept the ends of logs", "error", err)
			return
		}
	}
}
