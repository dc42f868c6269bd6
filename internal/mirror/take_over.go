package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// A mirror takes over a topic that exists here only if that has never had a record. A client may
// write at any time, so a look at the topic only decides whether to try. The first report makes the
// controller claim it, which holds writes back. Each leader then says whether its log is still
// empty. If one is not, the controller releases the topic unchanged. If all are, the next report
// takes it over.

// claimTimeout is how long a claimed partition waits for that report, before it has the topic
// released. The broker that has claimed it may have stopped, or lost the source.
const claimTimeout = 2 * requestTimeout

// claim claims those of some topics that exist here, and are not the mirror's. It returns the
// topics that can be reported then, and adds an error for those that cannot be taken over.
func (f *follower) claim(ctx context.Context, topics []protocol.SourceTopic, errs *errorList) []protocol.SourceTopic {
	img := f.o.View.Image()
	var empty []protocol.SourceTopic
	for _, t := range topics {
		if own := img.TopicByName(t.Topic); own != nil && !f.has(own) {
			if err := f.checkEmpty(ctx, own); err != nil {
				errs.add(fmt.Errorf("topic %s: %w", t.Topic, err))
			} else {
				empty = append(empty, t)
			}
		}
	}
	if len(empty) > 0 && f.reportClaims(ctx, img, empty) != nil {
		for i := range empty { // a refusal does not say which of the others to wait for
			if err := f.reportClaims(ctx, img, empty[i:i+1]); err != nil {
				if errs.add(err); !errors.As(err, new(refusal)) {
					break
				}
			}
		}
	}
	img = f.o.View.Image()
	return slices.DeleteFunc(topics, func(t protocol.SourceTopic) bool {
		own := img.TopicByName(t.Topic)
		return own != nil && (!f.has(own) || own.HasPhase(protocol.PhaseClaiming)) // a later pass tells why
	})
}

// reportClaims reports at least one topic that is not the mirror's in the image before. It waits
// until the leaders have checked their logs.
func (f *follower) reportClaims(ctx context.Context, before *metadata.Image, topics []protocol.SourceTopic) error {
	first := before.TopicByName(topics[0].Topic)
	return f.reportUntil(ctx, &protocol.ReportMirrorRequest{Topics: topics}, func(img *metadata.Image) bool {
		p := img.Partition(first.ID, 0)
		arrived := p == nil || p.LeaderEpoch > first.Partition(0).LeaderEpoch // it may be released again
		return arrived && !slices.ContainsFunc(topics, func(t protocol.SourceTopic) bool {
			own := img.TopicByName(t.Topic)
			return own != nil && own.HasPhase(protocol.PhaseClaiming)
		})
	})
}

// checkEmpty returns an error unless a topic here has never had a record, so that the mirror may
// take it over.
func (f *follower) checkEmpty(ctx context.Context, topic *metadata.Topic) error {
	if m := topic.Mirrored(); m != nil && m.Mirror != "" {
		return fmt.Errorf("it belongs to mirror %s; exclude it from one of the two", m.Mirror)
	}
	// The current epoch ends where the log does. Unlike ListOffsets, this needs only ClusterAction.
	byLeader := map[int32][]kmsg.OffsetForLeaderEpochRequestTopicPartition{}
	for id, p := range topic.Partitions() {
		byLeader[p.Leader] = append(byLeader[p.Leader], kmsg.OffsetForLeaderEpochRequestTopicPartition{Partition: id, CurrentLeaderEpoch: p.LeaderEpoch, LeaderEpoch: p.LeaderEpoch})
	}
	for leader, partitions := range byLeader {
		req := &kmsg.OffsetForLeaderEpochRequest{Version: 4, ReplicaID: f.o.View.NodeID, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: topic.Name, Partitions: partitions}}}
		resp, err := f.o.Broker(ctx, leader, req)
		if err != nil {
			return err
		}
		for _, t := range resp.(*kmsg.OffsetForLeaderEpochResponse).Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return err
				}
				if p.EndOffset < 0 {
					return fmt.Errorf("the end of partition %d here is not known yet", p.Partition)
				}
				if p.EndOffset > 0 {
					return fmt.Errorf("it exists here, and has had records; delete it here, or exclude it from mirror %s", f.mirror.Name)
				}
			}
		}
	}
	return nil
}
