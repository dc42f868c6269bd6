// Package grouplist lists the groups of a cluster, and fails rather than miss one.
//
// A broker lists the groups in those partitions of the offsets topic that it believes it leads. A
// partition without a leader, or whose new leader has not heard of its election, is in no broker's
// list, and no broker reports an error. So each leader has to confirm its partitions, before and
// after it lists their groups.
package grouplist

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/records"
)

// A leadership is the leader of a partition, or -1, with its leader epoch.
type leadership struct{ leader, epoch int32 }

// All returns all groups that the client may describe, in no order. One that moves may be there
// twice. It needs Describe on the offsets topic. Errors wrap those of package kerr.
func All(ctx context.Context, client *kgo.Client) (groups []kmsg.ListGroupsResponseGroup, _ error) {
	partitions, err := coordinators(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("find the leaders of %s: %w", records.GroupTopic, err)
	}
	led := map[int32]map[int32]leadership{} // by leader and partition
	for partition, l := range partitions {
		if l.leader < 0 {
			return nil, fmt.Errorf("%s-%d has no leader: %w", records.GroupTopic, partition, kerr.CoordinatorNotAvailable)
		}
		if led[l.leader] == nil {
			led[l.leader] = map[int32]leadership{}
		}
		led[l.leader][partition] = l
	}
	for id, own := range led {
		listed, err := groupsOf(ctx, client.Broker(int(id)), own)
		if err != nil {
			return nil, fmt.Errorf("broker %d: %w", id, err)
		}
		groups = append(groups, listed...)
	}
	return groups, nil
}

// AllOrUnconfirmed is [All] if the cluster shows its offsets topic to the client. Otherwise it
// returns what the brokers list, which lacks the groups without a coordinator.
func AllOrUnconfirmed(ctx context.Context, client *kgo.Client) ([]kmsg.ListGroupsResponseGroup, error) {
	groups, err := All(ctx, client)
	if len(groups) > 0 || err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) {
		return groups, err
	}
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	return resp.Groups, kerr.ErrorForCode(resp.ErrorCode)
}

// groupsOf lists the groups of a broker. It fails unless the broker leads these partitions all the
// while, in these epochs.
func groupsOf(ctx context.Context, broker kmsg.Requestor, own map[int32]leadership) ([]kmsg.ListGroupsResponseGroup, error) {
	confirm := func() error {
		known, err := coordinators(ctx, broker)
		for partition, l := range own {
			if actual, ok := known[partition]; !ok || actual != l {
				return cmp.Or(err, error(kerr.NotCoordinator))
			}
		}
		return nil
	}
	if err := confirm(); err != nil {
		return nil, err
	}
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, err
	}
	return resp.Groups, confirm()
}

// coordinators returns a broker's view of the offsets topic, by partition. It is empty if the topic
// does not exist yet.
func coordinators(ctx context.Context, broker kmsg.Requestor) (map[int32]leadership, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(records.GroupTopic)}}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	partitions := map[int32]leadership{}
	for _, t := range resp.Topics {
		if t.ErrorCode != 0 && t.ErrorCode != kerr.UnknownTopicOrPartition.Code {
			return nil, kerr.ErrorForCode(t.ErrorCode)
		}
		for _, p := range t.Partitions {
			partitions[p.Partition] = leadership{p.Leader, p.LeaderEpoch}
		}
	}
	return partitions, nil
}
