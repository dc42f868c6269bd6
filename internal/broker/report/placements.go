package report

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/replica"
	"ottla/internal/storage"
)

// Placements reports the log directory that the broker has chosen for each replica (KIP-858). So
// the controller knows which partitions lose a replica when a directory fails.
type Placements struct {
	o          Options
	placements *outbox[placement]
}

// NewPlacements returns a queue that is sent once Run is called.
func NewPlacements(o Options) *Placements {
	r := &Placements{o: o}
	r.placements = newOutbox(r.sendPlacements)
	return r
}

// Run sends the placements until ctx ends.
func (r *Placements) Run(ctx context.Context) error { return r.placements.run(ctx) }

// Apply queues the replicas that a delta places in another directory than they are in.
func (r *Placements) Apply(delta *metadata.Delta, replicas *replica.Set) {
	r.placements.add(r.misplaced(delta, replicas)...)
}

// Placed has the controller told where a replica is, see replica.Options.Placed.
func (r *Placements) Placed(topicID uuid.UUID, partition int32, dir uuid.UUID) bool {
	if r.o.View.Image().MetadataVersion() < protocol.DirectoriesSince {
		return false
	}
	r.placements.add(placement{topicID, partition, dir})
	return true
}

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
func (r *Placements) misplaced(delta *metadata.Delta, replicas *replica.Set) (out []placement) {
	if delta.Image().MetadataVersion() < protocol.DirectoriesSince {
		return nil
	}
	if was := delta.Prev().MetadataVersion(); 0 < was && was < protocol.DirectoriesSince {
		delta = delta.Image().AsDelta()
	}
	for topic := range delta.Topics() {
		for p := range topic.Partitions() {
			if p.New == nil {
				continue
			}
			named, here := p.New.Directory(r.o.View.NodeID)
			if !here {
				continue
			}
			own, err := replicas.Get(topic.ID(), p.ID)
			if err != nil {
				continue
			}
			dir := own.DirID()
			if dir.IsZero() { // of a disk that is missing, so that its id is not known
				if !named.IsReserved() && !r.o.Dirs.Serves(named) {
					continue // the controller knows that this broker lacks it
				}
				dir = uuid.LostDir
			}
			if dir != named && !r.wouldBeForgotten(p.New, named) {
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
func (r *Placements) wouldBeForgotten(p *metadata.Partition, named uuid.UUID) bool {
	return len(p.Replicas) > 1 && slices.Contains(p.LastKnownELR, r.o.View.NodeID) && !slices.Contains(p.ELR, r.o.View.NodeID) &&
		!named.IsReserved() && !r.o.Dirs.Serves(named) && slices.ContainsFunc(r.o.Dirs.All(), func(d *storage.Dir) bool { return d.Err() != nil })
}

// sendPlacements reports placements to the controller, and returns them if it did not take them.
func (r *Placements) sendPlacements(ctx context.Context, placements []placement) (again []placement) {
	if most := min(len(placements), maxPlacements); most < len(placements) {
		r.placements.add(placements[most:]...)
		placements = placements[:most]
	}
	answer, err := r.o.Controllers.Attempt(ctx, forPartitions, r.assignRequest(placements))
	if err == nil {
		err = kerr.ErrorForCode(answer.(*kmsg.AssignReplicasToDirsResponse).ErrorCode)
	}
	if err != nil {
		r.o.Logger.Debug("the controller did not accept the replicas' directory assignments", "error", err)
		return placements
	}
	return nil // an error for a single replica says that it no longer exists
}

func (r *Placements) assignRequest(placements []placement) *kmsg.AssignReplicasToDirsRequest {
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
	req.BrokerID, req.BrokerEpoch = r.o.View.NodeID, r.o.Lifecycle.Epoch()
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
