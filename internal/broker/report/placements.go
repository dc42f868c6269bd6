package broker

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/storage"
)

// A broker with several log directories chooses one for each replica, and reports it to
// the controller (KIP-858). So the controller knows which partitions lose a replica
// when a directory fails.

// A placement is a replica of this broker with its log directory.
type placement struct {
	topicID   uuid.UUID
	partition int32
	dir       uuid.UUID
}

// maxPlacements is the number of replicas in one request. Source: Kafka's
// AssignmentsManager.MAX_ASSIGNMENTS_PER_REQUEST.
const maxPlacements = 2250

// misplaced returns the changed replicas whose log directory is not the one in the metadata. If
// that knew of no log directories until now, all have changed.
func (n *Node) misplaced(delta *metadata.Delta) (out []placement) {
	if delta.Image().MetadataVersion() < protocol.DirectoriesSince {
		return nil
	}
	if was := delta.Prev().MetadataVersion(); 0 < was && was < protocol.DirectoriesSince {
		delta = whole(delta.Image())
	}
	for topic := range delta.Topics() {
		for p := range topic.Partitions() {
			if p.New == nil {
				continue
			}
			named, here := p.New.Directory(n.nodeID)
			if !here {
				continue
			}
			replica, err := n.replicas.Get(topic.ID(), p.ID)
			if err != nil {
				continue
			}
			dir := replica.DirID()
			if dir.IsZero() { // of a disk that is missing, so that its id is not known
				if !named.IsReserved() && !n.serves(named) {
					continue // the controller knows that this broker lacks it
				}
				dir = uuid.LostDir
			}
			if dir != named && !n.wouldBeForgotten(p.New, named) {
				out = append(out, placement{topic.ID(), p.ID, dir})
			}
		}
	}
	return out
}

// wouldBeForgotten reports whether the controller would forget that this broker led a partition
// last, so that nobody could lead it any more. It takes a replica that is not in a missing log
// directory, as it thought, for one that was made anew. But this one had only been about to move
// there. The controller is told where it is once that directory is back.
func (n *Node) wouldBeForgotten(p *metadata.Partition, named uuid.UUID) bool {
	return len(p.Replicas) > 1 && slices.Contains(p.LastKnownELR, n.nodeID) && !slices.Contains(p.ELR, n.nodeID) &&
		!named.IsReserved() && !n.serves(named) && slices.ContainsFunc(n.dirs, func(d *storage.Dir) bool { return d.Err() != nil })
}

// sendPlacements reports placements to the controller, and returns them if it did not take them.
func (n *Node) sendPlacements(ctx context.Context, placements []placement) (again []placement) {
	if most := min(len(placements), maxPlacements); most < len(placements) {
		n.placements.add(placements[most:]...)
		placements = placements[:most]
	}
	answer, err := n.controllers.attempt(ctx, forPartitions, n.assignRequest(placements))
	if err == nil {
		err = kerr.ErrorForCode(answer.(*kmsg.AssignReplicasToDirsResponse).ErrorCode)
	}
	if err != nil {
		n.logger.Debug("the controller did not take the places of replicas", "error", err)
		return placements
	}
	return nil // an error for a single replica says that it no longer exists
}

func (n *Node) assignRequest(placements []placement) *kmsg.AssignReplicasToDirsRequest {
	dirs := map[uuid.UUID]map[uuid.UUID][]kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{}
	for _, p := range placements {
		topics := dirs[p.dir]
		if topics == nil {
			topics = map[uuid.UUID][]kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{}
			dirs[p.dir] = topics
		}
		topics[p.topicID] = append(topics[p.topicID], kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{Partition: p.partition})
	}
	req := kmsg.NewPtrAssignReplicasToDirsRequest()
	req.BrokerID, req.BrokerEpoch = n.nodeID, n.lifecycle.epoch.Load()
	for dir, topics := range dirs {
		d := kmsg.NewAssignReplicasToDirsRequestDirectory()
		d.ID = dir
		for topicID, partitions := range topics {
			d.Topics = append(d.Topics, kmsg.AssignReplicasToDirsRequestDirectoryTopic{TopicID: topicID, Partitions: partitions})
		}
		req.Directories = append(req.Directories, d)
	}
	return req
}
