package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/config"
	"ottla/internal/controller"
	"ottla/internal/metadata"
	"ottla/internal/metadata/replay"
	"ottla/internal/quorum"
	"ottla/internal/storage"
	"ottla/internal/transport"
)

// A QuorumRecovery makes a stopped controller the only voter of a new quorum, when most of the old
// one is lost. It holds the lock of the metadata log's directory until Close.
type QuorumRecovery struct {
	ClusterID string
	// Image is the metadata that this controller has, and Others are the voters that lose their
	// vote.
	Image  *metadata.Image
	Others []quorum.Replica

	nodeID   int32
	dir      storage.LockedDir
	survivor *quorum.Survivor
}

// OpenQuorumRecovery reads the metadata of the controller with that configuration. The node must
// not be running.
func OpenQuorumRecovery(fsys vfs.FS, c *config.Config, logger *slog.Logger) (*QuorumRecovery, error) {
	if !c.IsController() {
		return nil, fmt.Errorf("node %d is not a controller: name the server.properties of one that has controller in process.roles", c.NodeID())
	}
	dir, err := storage.LockDir(fsys, c.MetadataLogDir(), c.NodeID())
	if err != nil {
		return nil, err
	}
	r := &QuorumRecovery{ClusterID: dir.ClusterID, nodeID: c.NodeID(), dir: dir}
	o := quorum.VoterOptions{
		FS: fsys, Dir: c.MetadataLogDir(), ClusterID: dir.ClusterID, NodeID: r.nodeID, DirectoryID: dir.ID,
		Voters: ConfiguredControllers(c), Log: LogOptions(c), Logger: logger,
	}
	for _, e := range c.AdvertisedControllerListeners() { // the first start corrects what is not known before it listens
		o.Endpoints = append(o.Endpoints, quorum.Endpoint{Name: e.Name, Host: e.Host, Port: uint16(e.Port)})
	}
	if r.survivor, err = quorum.OpenSurvivor(o); err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	if err := r.read(c, logger); err != nil {
		return nil, errors.Join(fmt.Errorf("read the metadata in %s: %w", o.Dir, err), r.Close())
	}
	return r, nil
}

func (r *QuorumRecovery) read(c *config.Config, logger *slog.Logger) error {
	log := replay.New(c, logger)
	err := r.survivor.Stored(func(e quorum.Event) error {
		_, err := log.Apply(e)
		return err
	})
	if err != nil {
		return err
	}
	if r.Image = log.Image(); r.Image.MetadataVersion() == 0 {
		return errors.New("there is none: recover on a controller that has its disk, or copy the metadata log here from a stopped broker")
	}
	voters, err := r.survivor.Voters()
	r.Others = slices.DeleteFunc(voters, func(v quorum.Replica) bool { return v.NodeID == r.nodeID })
	return err
}

// Running returns the ids of the other voters whose address accepts a connection within a few
// seconds.
func (r *QuorumRecovery) Running(ctx context.Context, dial transport.DialFunc) (ids []int32) {
	for _, v := range r.Others {
		if len(v.Endpoints) == 0 {
			continue
		}
		once, cancel := context.WithTimeout(ctx, 3*time.Second)
		if conn, err := dial(once, "tcp", v.Endpoints[0].String()); err == nil {
			_ = conn.Close() // nothing was sent
			ids = append(ids, v.NodeID)
		}
		cancel()
	}
	return ids
}

// Recover writes the new quorum, and returns the snapshot with which it begins. If it is
// interrupted, the files hold the old quorum or the new one, and it can be repeated.
func (r *QuorumRecovery) Recover() (quorum.SnapshotID, error) {
	first, err := r.survivor.Next()
	if err != nil {
		return first, err
	}
	img, err := controller.RecoveredImage(r.Image, r.nodeID, first)
	if err != nil {
		return first, err
	}
	return first, r.survivor.Recover(img.WriteSnapshot)
}

// Close closes the files and releases the lock.
func (r *QuorumRecovery) Close() error { return errors.Join(r.survivor.Close(), r.dir.Close()) }
