package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
)

// findCluster finds out which cluster this node belongs to. Its log directories say so. On the
// node's first start they do not, and it is decided now.
func (s *start) findCluster(ctx context.Context) error {
	if err := s.clusterOfDirs(); err != nil || s.known != nil {
		return err
	}
	for _, d := range s.dirs {
		if d.Err() != nil { // it may know of a cluster
			return fmt.Errorf("no log directory says which cluster this is, and one cannot be read: %w", d.Err())
		}
	}
	s.warnOfMissingUsers()
	id, err := s.newClusterID(ctx)
	if err != nil {
		return err
	}
	s.clusterID, s.founded = id, s.static.LoneVoter() // with others, it may be theirs
	return s.noteCluster(id)
}

// clusterOfDirs takes the cluster that the formatted directories belong to, if there are any.
func (s *start) clusterOfDirs() error {
	for _, d := range s.dirs {
		switch id := d.ClusterID(); {
		case id == "":
		case s.known == nil:
			s.known, s.clusterID = d, id
		case id != s.clusterID:
			return fmt.Errorf("%s belongs to cluster %s, but %s to cluster %s: log.dirs must all be of one cluster", s.known.Path(), s.clusterID, d.Path(), id)
		}
	}
	configured := s.static.String("ottla.cluster.id")
	if s.known != nil && configured != "" && configured != s.clusterID {
		return fmt.Errorf("%s belongs to cluster %s, but ottla.cluster.id is %s: point log.dirs at another directory, or take the key out", s.known.Path(), s.clusterID, configured)
	}
	return nil
}

// newClusterID decides the cluster of a node whose directories are all empty. That is the one
// configured, or a new one if this node is the only controller. Several new controllers agree on
// one; so they do if the configured id is all that they know of each other. A node that is no
// controller asks them.
func (s *start) newClusterID(ctx context.Context) (string, error) {
	configured := s.static.String("ottla.cluster.id")
	newID := func() string { return cmp.Or(configured, uuid.Random().String()) }
	switch {
	case s.static.LoneVoter():
		return newID(), s.checkAlone(ctx)
	case s.static.IsController() && (configured == "" || len(s.static.Voters()) == 0):
		id, err := s.formCluster(ctx, newID)
		if err == nil && configured != "" && id != configured {
			err = fmt.Errorf("the other controllers have agreed on cluster %s, and ottla.cluster.id is %s: set the same on all nodes", id, configured)
		}
		return id, err
	case configured != "":
		return configured, nil
	}
	return s.askClusterID(ctx)
}

// checkAlone returns an error if this node, whose disks are empty, is to decide alone, and a
// cluster is where it was also told to look for one. It may have grown from this node, before the
// disks were lost.
func (s *start) checkAlone(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	const advice = "To have it join that cluster, take controller.quorum.voters out of its configuration, and name its disks as new: --format-new"
	for i, at := range bootstrapControllers(s.static) {
		if s.static.IsOwn(s.static.BootstrapServers()[i]) {
			continue
		}
		o, err := s.askFounder(ctx, at)
		switch {
		case err != nil && s.declaredNew(s.metadataDir()):
			return fmt.Errorf("the disks of this node are new, and controller.quorum.voters has it decide alone, but the controller at %s, which may know its cluster, does not answer: %w. %s", at, err, advice)
		case err == nil && o.belongs():
			return fmt.Errorf("the log directories are empty, and controller.quorum.voters has this node decide alone, but the controller at %s belongs to cluster %s. %s", at, o.clusterID, advice)
		}
	}
	return nil
}

// askClusterID asks the controllers which cluster they are, until one says so.
func (s *start) askClusterID(ctx context.Context) (string, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.SetVersion(1)
	req.EndpointType = controllerEndpoints
	for asked := false; ; asked = true {
		var errs []error
		for _, known := range s.knownControllers() {
			for _, e := range known.Endpoints {
				answer, err := s.askControllerAt(ctx, e, req)
				if err != nil {
					errs = append(errs, err)
					continue
				}
				if resp := answer.(*kmsg.DescribeClusterResponse); resp.ClusterID != "" {
					return resp.ClusterID, nil
				}
			}
		}
		if !asked {
			s.logger.Warn("waiting for a controller that says which cluster this is", "error", errors.Join(errs...))
		}
		if sleep.For(ctx, formationPause) != nil {
			return "", fmt.Errorf("the log directories are empty and no controller says which cluster this is: %w", errors.Join(errs...))
		}
	}
}
