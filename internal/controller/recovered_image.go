package controller

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/quorum"
)

// producerIDGap is how many producer ids a recovery of the quorum skips: a million blocks.
const producerIDGap = 1_000_000 * producerIDBlock

// RecoveredImage returns the metadata with which a quorum begins that is recovered from the
// controller on node survivor. img is what that controller has, and first the snapshot that the
// result is written to.
//
// The lost controllers may have committed more than img holds. So every epoch and the next producer
// id are raised beyond what they can have given out. All brokers are fenced and must register
// again, and no partition has a leader.
func RecoveredImage(img *metadata.Image, survivor int32, first quorum.SnapshotID) (_ *metadata.Image, err error) {
	d := metadata.NewDelta(metadata.Empty)
	img.Snapshot(func(m records.Message) {
		switch r := m.(type) {
		case *records.RegisterControllerRecord:
			if r.ControllerID != survivor {
				return
			}
		case *records.RegisterBrokerRecord: // of no process, and never stopped cleanly
			r.BrokerEpoch, r.IncarnationID, r.Fenced, r.InControlledShutdown = first.EndOffset-1, uuid.Random(), true, false
		case *records.ProducerIdsRecord:
			r.NextProducerID = min(r.NextProducerID, math.MaxInt64-producerIDGap) + producerIDGap
			r.OttlaFirstIDs = nil // any topic may have been deleted since
		case *records.PartitionRecord:
			if max(r.LeaderEpoch, r.PartitionEpoch) > math.MaxInt32-2*quorum.EpochGap {
				err = cmp.Or(err, fmt.Errorf("the epochs of %s-%d are too high to be raised by %d", img.Topic(r.TopicID).Name, r.PartitionID, quorum.EpochGap))
				return
			}
			r.LeaderEpoch, r.PartitionEpoch = r.LeaderEpoch+quorum.EpochGap, r.PartitionEpoch+quorum.EpochGap
			depose(r, img, survivor)
		}
		err = cmp.Or(err, d.Replay(m))
	})
	if err != nil {
		return nil, err
	}
	return d.Apply(first.EndOffset-1, first.Epoch), nil
}

// depose takes a partition's leader away, and leaves the candidates for the next one.
//
// The ISR may be out of date, so no replica is a clean candidate. All that were in sync go to the
// last known ELR, among which leader recovery elects the best log. Where that is not in force the
// last of the list leads: the survivor if it was in sync, else the last leader.
func depose(r *records.PartitionRecord, img *metadata.Image, survivor int32) {
	inSync, best := slices.Concat(r.EligibleLeaderReplicas, r.ISR), r.Leader
	if slices.Contains(inSync, survivor) {
		best = survivor
	}
	candidates := slices.Concat(without(r.LastKnownELR, inSync...), inSync)
	if best != metadata.NoLeader {
		candidates = append(without(candidates, best), best)
	}
	r.Leader = metadata.NoLeader
	if img.MetadataVersion() >= protocol.ELRSince && img.FeatureLevel(protocol.FeatureELR) > 0 {
		r.ISR, r.EligibleLeaderReplicas, r.LastKnownELR = []int32{}, nil, candidates
	} else if best != metadata.NoLeader { // without an ELR, the last member of the ISR says who may lead
		r.ISR = []int32{best}
	}
}
