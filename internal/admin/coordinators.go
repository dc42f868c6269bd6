package admin

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A broker lists the groups or transactions in those partitions of their internal topic that it
// believes it leads. A partition without a leader, or whose new leader has not heard of its
// election, is in no broker's list, and no broker reports an error.

// A tenure is the leader of a partition, or -1, with its leader epoch.
type tenure struct{ leader, epoch int32 }

// EachCoordinator calls list for each broker that leads partitions of topic, the internal topic of
// groups or of transactions. It fails unless each partition has had one leader from before that
// broker's call until after it, so that the lists together are complete. It calls nothing if the
// topic does not exist yet. The client needs Describe on the topic. what names the operation in
// errors, such as "list groups".
func EachCoordinator(ctx context.Context, client *kgo.Client, what, topic string, list func(broker kmsg.Requestor) error) error {
	partitions, err := tenures(ctx, client, topic)
	if err != nil {
		return Failed(what+": describe topic "+topic, err, "", "")
	}
	led := map[int32]map[int32]tenure{} // by leader and partition
	for partition, l := range partitions {
		if l.leader < 0 {
			return noCoordinator(what, topic, partition)
		}
		if led[l.leader] == nil {
			led[l.leader] = map[int32]tenure{}
		}
		led[l.leader][partition] = l
	}
	for id, own := range led {
		if err := whileLeading(ctx, client.Broker(int(id)), topic, own, list); err != nil {
			return Failed(fmt.Sprintf("%s of broker %d", what, id), err, "", "try again, or see: ottla cluster health")
		}
	}
	return nil
}

// whileLeading calls list, and has the broker confirm its leaderships before and after that.
func whileLeading(ctx context.Context, broker kmsg.Requestor, topic string, own map[int32]tenure, list func(kmsg.Requestor) error) error {
	confirm := func() error {
		known, err := tenures(ctx, broker, topic)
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
	if err := list(broker); err != nil {
		return err
	}
	return confirm()
}

// tenures returns a broker's view of a topic, by partition. It is empty if the topic does not
// exist.
func tenures(ctx context.Context, broker kmsg.Requestor, topic string) (map[int32]tenure, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	partitions := map[int32]tenure{}
	for _, t := range resp.Topics {
		if t.ErrorCode != 0 && t.ErrorCode != kerr.UnknownTopicOrPartition.Code {
			return nil, kerr.ErrorForCode(t.ErrorCode)
		}
		for _, p := range t.Partitions {
			partitions[p.Partition] = tenure{p.Leader, p.LeaderEpoch}
		}
	}
	return partitions, nil
}

// offlineCoordinator returns an error if a partition of the internal topic is known to have no
// leader. It is for listings that are only shown: unlike [EachCoordinator] it needs no permission,
// and proves nothing by returning nil.
func offlineCoordinator(ctx context.Context, adm *kadm.Client, what, topic string) error {
	m, _ := adm.Metadata(ctx, topic) // without it nothing is known
	for _, p := range m.Topics[topic].Partitions.Sorted() {
		if p.Leader < 0 {
			return noCoordinator(what, topic, p.Partition)
		}
	}
	return nil
}

func noCoordinator(what, topic string, partition int32) error {
	return Failed(what, kerr.CoordinatorNotAvailable, fmt.Sprintf("%s-%d has no leader", topic, partition), "see: ottla cluster health")
}
