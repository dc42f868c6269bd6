// Package bootstrap finds out which cluster a node belongs to, and formats its new log directories.
// It refuses to take a missing or swapped disk for an empty one. [QuorumRecovery] bootstraps a new
// quorum from one surviving controller.
//
// Read cluster_id.go, format.go and missing_dirs.go, then formation.go.
package bootstrap

import (
	"log/slog"
	"sync/atomic"

	"ottla/internal/host/logdirs"
	"ottla/internal/host/view"
	"ottla/internal/storage"
	"ottla/internal/transport"
)

// Options say which node to bootstrap.
type Options struct {
	View *view.View
	Dirs *logdirs.Set // opened before the first method is called
	// FormatNew are the log directories that an administrator declares to be new disks. Without
	// that, an empty directory is formatted only when the node starts for the first time.
	FormatNew []string
	// Controllers has the connections to controller listeners.
	Controllers *transport.Nodes
	// ServeControllers makes the node accept connections at its controller listeners. It is called
	// if new controllers have to agree on their cluster.
	ServeControllers func()
	// OnFirstStart is called if no log directory knows of a cluster, before any other node is
	// asked.
	OnFirstStart func()
	Logger       *slog.Logger
}

// A Bootstrap takes a node from its log directories to its cluster. One goroutine at a time uses
// it, except for DescribeFormation.
type Bootstrap struct {
	o      Options
	view   *view.View
	dirs   *logdirs.Set
	logger *slog.Logger

	known    *storage.Dir            // says which cluster this is; nil on the node's first start
	replaced []string                // ids of log directories that are gone; see noteReplaced
	founder  atomic.Pointer[founder] // what other controllers are told
	founded  bool
}

// New returns the bootstrap of a node that is starting.
func New(o Options) *Bootstrap {
	return &Bootstrap{o: o, view: o.View, dirs: o.Dirs, logger: o.Logger}
}

// FirstStart reports whether FindCluster found no log directory that belongs to a cluster.
func (b *Bootstrap) FirstStart() bool { return b.known == nil }

// Founded reports whether this start has created the cluster. With several controllers that is
// unknown, and the result is false.
func (b *Bootstrap) Founded() bool { return b.founded }
