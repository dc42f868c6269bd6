package report

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/broker/lifecycle"
	"ottla/internal/protocol"
	"ottla/internal/replica"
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

// LogEnds takes part in leader recovery until ctx ends: it tells the active controller what
// this broker holds of partitions that have no leader.
func LogEnds(ctx context.Context, o Options, replicas *replica.Set) error {
	var again <-chan time.Time
	for {
		select {
		case <-replicas.RecoveryBegan():
		case <-again:
		case <-ctx.Done():
			return ctx.Err()
		}
		ends, opening := replicas.LogEnds()
		running := o.Lifecycle.State() == lifecycle.StateRunning
		if running && o.View.Image().AllOttla() {
			sendLogEnds(ctx, o, ends)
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

func sendLogEnds(ctx context.Context, o Options, ends []protocol.LogEnd) {
	for logs := range slices.Chunk(ends, maxLogEnds) {
		req := &protocol.ReportLogEndsRequest{BrokerID: o.View.NodeID, BrokerEpoch: o.Lifecycle.Epoch(), Logs: logs}
		resp, err := o.Controllers.Attempt(ctx, forPartitions, req)
		if err == nil {
			err = kerr.ErrorForCode(resp.(*protocol.ReportLogEndsResponse).ErrorCode)
		}
		if err != nil {
			o.Logger.Debug("the controller did not accept the ends of logs", "error", err)
			return
		}
	}
}
