// Package report tells the active controller what only this broker knows: which replicas are in
// sync ([ISRChanges]), which log directory has a replica ([Placements]), where the logs of
// leaderless partitions end ([LogEnds]), and how busy the broker is ([Load]).
package report

import (
	"log/slog"

	"ottla/internal/broker/lifecycle"
	"ottla/internal/controller/client"
	"ottla/internal/host/logdirs"
	"ottla/internal/host/view"
)

// Options say which broker reports, and where to.
type Options struct {
	View        *view.View
	Dirs        *logdirs.Set
	Controllers *client.Client
	Lifecycle   *lifecycle.Lifecycle
	Logger      *slog.Logger
}

// Purposes of the connections to the controller.
const (
	forPartitions = "partitions" // changes of ISRs and log directories, and the ends of logs
	forLoads      = "loads"
)
