package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
	"ottla/internal/controller/client"
	"ottla/internal/metadata"
	"ottla/internal/metadata/replay"
	"ottla/internal/node/bootstrap"
	"ottla/internal/protocol"
	"ottla/internal/quorum"
)

// A metadataLog is the node's copy of the metadata log.
type metadataLog struct {
	quorum.Quorum
	space  *metadataSpace
	closed chan struct{} // closed when the quorum has written its last
}

// openMetadataLog opens the metadata log, as a voter if this node is a controller, else as an
// observer.
func (n *Node) openMetadataLog(ctx context.Context) error {
	space := newMetadataSpace(n.view, n.dirs, n.logger)
	// Until the log is open, a write that waits for space also ends with ctx: nothing stops a node
	// whose start has not returned.
	waiting, abort := context.WithCancel(n.tasks.running)
	defer context.AfterFunc(ctx, abort)()
	defer n.tasks.start("hold space for the metadata", space.keepBallast)

	open := n.openObserver
	if n.controller != nil {
		open = n.openVoter
	}
	q, err := open(ctx, space.files(waiting))
	if err != nil {
		return fmt.Errorf("open the metadata log in %s: %w", n.view.Static.MetadataLogDir(), err)
	}
	n.metadata = &metadataLog{Quorum: q, space: space, closed: make(chan struct{})}
	n.tasks.onStop(n.metadata.close)
	n.controllers = &client.Client{
		Quorum: q, NodeID: n.view.NodeID, Nodes: n.peers.CheckedControllers, Timeout: n.view.Static.Duration("controller.socket.timeout.ms"),
	}
	return nil
}

func (l *metadataLog) close() error {
	var err error
	hangs := within("close the metadata log", func() {
		err = l.Close()
		close(l.closed)
	})
	return cmp.Or(hangs, err)
}

func (n *Node) metadataLogFailed(err error) {
	if n.tasks.running.Err() == nil { // else it was waiting for space until now
		n.tasks.fail(fmt.Errorf("the metadata log: %w", err))
	}
}

func (n *Node) openObserver(ctx context.Context, files vfs.FS) (quorum.Quorum, error) {
	c, call := n.view.Static, n.peers.ControllerSearch(bootstrap.ForMetadata)
	return quorum.OpenObserver(ctx, quorum.ObserverOptions{
		FS: files, Dir: c.MetadataLogDir(), ClusterID: n.view.ClusterID, NodeID: n.view.NodeID, DirectoryID: n.dirs.Metadata().ID(),
		Controllers: bootstrap.ConfiguredControllers(c), Log: n.metadataLogOptions(),
		Call: func(ctx context.Context, at quorum.Endpoint, req kmsg.Request) (kmsg.Response, error) {
			return call(ctx, at.String(), req)
		},
		RequestTimeout:        c.Duration("controller.quorum.request.timeout.ms"),
		RetryBackoff:          max(c.Duration("controller.quorum.retry.backoff.ms"), time.Millisecond), // 0 would keep a CPU busy
		FetchMaxBytes:         int32(c.Int("controller.quorum.fetch.max.bytes")),
		FetchSnapshotMaxBytes: int32(c.Int("controller.quorum.fetch.snapshot.max.bytes")),
		Logger:                n.loggers.Named("quorum"), OnFailure: n.metadataLogFailed,
	})
}

func (n *Node) openVoter(_ context.Context, files vfs.FS) (quorum.Quorum, error) {
	if err := n.bootstrap.CheckMetadataLog(); err != nil {
		return nil, err
	}
	voters, err := n.bootstrap.Voters()
	if err != nil {
		return nil, err
	}
	belongs, err := n.bootstrap.HasPartitions()
	if err != nil {
		return nil, err
	}
	c, dir := n.view.Static, n.dirs.Metadata()
	return n.controller.OpenVoter(quorum.VoterOptions{
		FS: files, Dir: dir.Path(), ClusterID: n.view.ClusterID, NodeID: n.view.NodeID, DirectoryID: dir.ID(),
		Endpoints: n.controllerEndpoints(), Voters: voters, Belongs: belongs, Join: c.Bool("controller.quorum.auto.join.enable"),
		ElectionTimeout: bootstrap.ElectionTimeout(c), RollCallTimeout: c.Duration("ottla.leader.recovery.timeout.ms"),
		Log: n.metadataLogOptions(), Logger: n.loggers.Named("quorum"), Registerer: n.options.Registerer, OnFailure: n.metadataLogFailed,
	})
}

// controllerEndpoints returns where other nodes reach this node's controller, in the order of
// controller.listener.names.
func (n *Node) controllerEndpoints() (at []quorum.Endpoint) {
	for _, e := range n.listeners.Advertised(protocol.OnController) {
		at = append(at, quorum.Endpoint{Name: e.Name, Host: e.Host, Port: uint16(e.Port)})
	}
	names := n.view.Static.ControllerListenerNames()
	slices.SortFunc(at, func(a, b quorum.Endpoint) int { return slices.Index(names, a.Name) - slices.Index(names, b.Name) })
	return at
}

// storedImage returns the metadata in this node's own files, of which the end may not be committed.
// If the files cannot be read to the end, it returns the metadata up to there: the error shows up
// again when the node follows the metadata.
func (n *Node) storedImage() *metadata.Image {
	log := replay.New(n.view.Static, n.logger)
	err := n.metadata.Stored(func(event quorum.Event) error {
		_, err := log.Apply(event)
		return err
	})
	img := log.Image()
	if err != nil {
		n.logger.Warn("the metadata in this node's files cannot be read to its end; the node starts with the settings and users up to that offset",
			"offset", img.Offset, "error", err)
	}
	return img
}

// metadataLogOptions says how the node keeps the metadata log.
func (n *Node) metadataLogOptions() quorum.LogOptions {
	o := bootstrap.LogOptions(n.view.Static)
	o.Disk = n.dirs.Metadata().Disk()
	return o
}
