package broker

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A sequenceGap is a batch that does not follow its producer's last one in this broker's log. A
// later leader of the partition may have the batches between them.
type sequenceGap struct {
	partition topicPartition
	err       error
	out       *kmsg.ProduceResponseTopicPartition
}

// refuseGaps refuses the batches of p.gaps: with their errors if this broker still leads all their
// partitions, else with NOT_LEADER_OR_FOLLOWER. It blocks, see [Broker.confirmLeader].
func (p *producing) refuseGaps() {
	partitions := make([]topicPartition, len(p.gaps))
	for i, gap := range p.gaps {
		partitions[i] = gap.partition
	}
	confirmed := p.broker.confirmLeader(p.ctx, p.r, p.img, partitions)
	for _, gap := range p.gaps {
		if !confirmed {
			gap.err = kerr.NotLeaderForPartition
		}
		p.refuse(gap.out, gap.err)
	}
}
