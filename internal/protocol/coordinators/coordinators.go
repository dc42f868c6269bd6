// Package coordinators asks all group or transaction coordinators of a cluster, and fails rather
// than miss one.
//
// A broker lists the groups or transactions in those partitions of their internal topic that it
// believes it leads. A partition without a leader, or whose new leader has not heard of its
// election, is in no broker's list, and no broker reports an error. So each leader has to confirm
// its partitions, before and after it is asked.
package coordinators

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

// Each calls ask with each broker that leads partitions of topic, the internal topic of groups or
// of transactions. It fails unless each partition has one leader from before that broker's call
// until after it, so that the responses together are complete. It calls nothing if the topic does
// not exist yet. The client needs Describe on the topic. Errors wrap those of package kerr.
func Each(ctx context.Context, client *kgo.Client, topic string, ask func(broker kmsg.Requestor) error) error {
	partitions, err := leaderships(ctx, client, topic)
	if err != nil {
		return fmt.Errorf("find the leaders of %s: %w", topic, err)
	}
	led := map[int32]map[int32]leadership{} // by leader and partition
	for partition, l := range partitions {
		if l.leader < 0 {
			return &OfflineError{topic, partition}
		}
		if led[l.leader] == nil {
			led[l.leader] = map[int32]leadership{}
		}
		led[l.leader][partition] = l
	}
	for id, own := range led {
		if err := whileLeading(ctx, client.Broker(int(id)), topic, own, ask); err != nil {
			return fmt.Errorf("broker %d: %w", id, err)
		}
	}
	return nil
}

// An OfflineError says that a partition of an internal topic has no leader. It wraps
// kerr.CoordinatorNotAvailable.
type OfflineError struct {
	Topic     string
	Partition int32
}

func (e *OfflineError) Error() string {
	return fmt.Sprintf("%s-%d has no leader", e.Topic, e.Partition)
}
func (e *OfflineError) Unwrap() error { return kerr.CoordinatorNotAvailable }

// whileLeading calls ask, and fails unless the broker has these leaderships before and after that.
func whileLeading(ctx context.Context, broker kmsg.Requestor, topic string, own map[int32]leadership, ask func(kmsg.Requestor) error) error {
	confirm := func() error {
		known, err := leaderships(ctx, broker, topic)
		for partition, l := range own {
			if actual, ok := known[partition]; !ok || actual != l {
				return cmp.Or(err, error(kerr.NotCoordinator))
			}
		}
		return nil
	}
	if err := confirm(); err != nil {
		return err
	}
	if err := ask(broker); err != nil {
		return err
	}
	return confirm()
}

// leaderships returns a broker's view of a topic, by partition. It is empty if the topic does not
// exist yet.
func leaderships(ctx context.Context, broker kmsg.Requestor, topic string) (map[int32]leadership, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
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

// Groups returns all groups that the client may describe, in no order. One that moves may be there
// twice. It fails as [Each] does.
func Groups(ctx context.Context, client *kgo.Client) (groups []kmsg.ListGroupsResponseGroup, _ error) {
	err := Each(ctx, client, records.GroupTopic, func(broker kmsg.Requestor) error {
		listed, err := listGroups(ctx, broker)
		groups = append(groups, listed...)
		return err
	})
	if err != nil {
		return nil, err
	}
	return groups, nil
}

// GroupsOrUnconfirmed is [Groups] if the cluster shows its offsets topic to the client. Otherwise
// it returns what the brokers list, which lacks the groups without a coordinator, and confirmed is
// false.
func GroupsOrUnconfirmed(ctx context.Context, client *kgo.Client) (groups []kmsg.ListGroupsResponseGroup, confirmed bool, err error) {
	groups, err = Groups(ctx, client)
	denied := errors.Is(err, kerr.TopicAuthorizationFailed)
	if len(groups) > 0 || err != nil && !denied {
		return groups, err == nil, err
	}
	groups, err = listGroups(ctx, client) // a managed service may pretend not to have the topic
	return groups, !denied && len(groups) == 0 && err == nil, err
}

func listGroups(ctx context.Context, from kmsg.Requestor) ([]kmsg.ListGroupsResponseGroup, error) {
	resp, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, from)
	if err != nil {
		return nil, err
	}
	return resp.Groups, kerr.ErrorForCode(resp.ErrorCode)
}
