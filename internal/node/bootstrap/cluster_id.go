package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
	"ottla/internal/controller/client"
)

// FindCluster finds out which cluster this node belongs to. Its log directories say so. On the
// node's first start they do not, and it is decided now. It sets the view's ClusterID.
func (b *Bootstrap) FindCluster(ctx context.Context) error {
	if err := b.clusterOfDirs(); err != nil || b.known != nil {
		return err
	}
	for _, d := range b.dirs.All() {
		if d.Err() != nil { // it may know of a cluster
			return fmt.Errorf("no log directory has a cluster id, and one cannot be read: %w", d.Err())
		}
	}
	b.o.OnFirstStart()
	id, err := b.newClusterID(ctx)
	if err != nil {
		return err
	}
	b.view.ClusterID, b.founded = id, b.view.Static.LoneVoter() // with others, it may be theirs
	return b.noteCluster(id)
}

// clusterOfDirs takes the cluster that the formatted directories belong to, if there are any.
func (b *Bootstrap) clusterOfDirs() error {
	for _, d := range b.dirs.All() {
		switch id := d.ClusterID(); {
		case id == "":
		case b.known == nil:
			b.known, b.view.ClusterID = d, id
		case id != b.view.ClusterID:
			return fmt.Errorf("%s belongs to cluster %s, but %s to cluster %s: log.dirs must all be of one cluster", b.known.Path(), b.view.ClusterID, d.Path(), id)
		}
	}
	configured := b.view.Static.String("ottla.cluster.id")
	if b.known != nil && configured != "" && configured != b.view.ClusterID {
		return fmt.Errorf("%s belongs to cluster %s, but ottla.cluster.id is %s: point log.dirs at another directory, or remove the key", b.known.Path(), b.view.ClusterID, configured)
	}
	return nil
}

// newClusterID decides the cluster of a node whose directories are all empty. That is the one
// configured, or a new one if this node is the only controller. Several new controllers agree on
// one; so they do if the configured id is all that they know of each other. A node that is no
// controller asks them.
func (b *Bootstrap) newClusterID(ctx context.Context) (string, error) {
	configured := b.view.Static.String("ottla.cluster.id")
	newID := func() string { return cmp.Or(configured, uuid.Random().String()) }
	switch {
	case b.view.Static.LoneVoter():
		return newID(), b.checkAlone(ctx)
	case b.view.Static.IsController() && (configured == "" || len(b.view.Static.Voters()) == 0):
		id, err := b.formCluster(ctx, newID)
		if err == nil && configured != "" && id != configured {
			err = fmt.Errorf("the other controllers have agreed on cluster %s, and ottla.cluster.id is %s: set the same on all nodes", id, configured)
		}
		return id, err
	case configured != "":
		return configured, nil
	}
	return b.askClusterID(ctx)
}

// checkAlone returns an error if this node, whose disks are empty, is to decide alone, and a
// cluster is where it was also told to look for one. It may have grown from this node, before the
// disks were lost.
func (b *Bootstrap) checkAlone(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, client.AttemptTimeout)
	defer cancel()
	const advice = "To have it join that cluster, remove controller.quorum.voters from its configuration, and declare its disks as new: --format-new"
	for i, at := range bootstrapControllers(b.view.Static) {
		if b.view.Static.IsOwn(b.view.Static.BootstrapServers()[i]) {
			continue
		}
		o, err := b.askFounder(ctx, at)
		switch {
		case err != nil && b.declaredNew(b.dirs.Metadata()):
			return fmt.Errorf("the disks of this node are new, and controller.quorum.voters makes it the only voter, but the controller at %s, which may know its cluster, does not respond: %w. %s", at, err, advice)
		case err == nil && o.belongs():
			return fmt.Errorf("the log directories are empty, and controller.quorum.voters makes this node the only voter, but the controller at %s belongs to cluster %s. %s", at, o.clusterID, advice)
		}
	}
	return nil
}

// askClusterID asks the controllers which cluster they are, until one says so.
func (b *Bootstrap) askClusterID(ctx context.Context) (string, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.SetVersion(1)
	req.EndpointType = 2 // controllers (KIP-919)
	pause := sleep.Backoff{Min: minFormationPause, Max: maxFormationPause}
	for warned := false; ; {
		var errs []error
		for _, known := range ConfiguredControllers(b.view.Static) {
			for _, e := range known.Endpoints {
				answer, err := b.o.Controllers.Call(ctx, e.String(), ForMetadata, req)
				if err != nil {
					errs = append(errs, err)
					continue
				}
				if resp := answer.(*kmsg.DescribeClusterResponse); resp.ClusterID != "" {
					return resp.ClusterID, nil
				}
			}
		}
		if !warned && pause.Last() == maxFormationPause { // not while nodes start together
			warned = true
			b.logger.Warn("waiting for a controller to report the cluster id", "error", errors.Join(errs...))
		}
		if pause.Wait(ctx) != nil {
			return "", fmt.Errorf("the log directories are empty and no controller has reported the cluster id: %w", errors.Join(errs...))
		}
	}
}
