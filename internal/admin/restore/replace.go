package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/admin/backup"
	"ottla/internal/base/quote"
	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
	"ottla/internal/tiered"
)

// A client that returns before the restore may create a topic under the name of a lost one. Like a
// mirror, a restore replaces such a topic if it has never had a record. Otherwise the lost topic is
// left out, and the restore fails.

// A LeftOutError says that a topic is not restored, because another one has its name.
type LeftOutError struct {
	Topic string
	// WithoutRecords says that only the partitions and settings of the lost topic are missing.
	WithoutRecords bool
}

func (e *LeftOutError) Error() string {
	remedy := "restore again"
	if e.WithoutRecords {
		remedy += "; or give it the partitions and settings of the backup"
	}
	return fmt.Sprintf("topic %s is not restored: another topic has its name, and has had records (keep those with %s, delete that topic, and %s)",
		e.Topic, quote.Command("ottla topic copy", "", e.Topic, e.Topic+"-new"), remedy)
}

// namesakes are the cluster's topics, whose names a restore may need.
type namesakes struct {
	*Restorer
	topics   kadm.TopicDetails
	brokers  int
	stored   map[uuid.UUID]bool // the ids in the store
	mirrored map[string]bool    // the names that a mirror fills from its source
}

// listNamesakes returns the cluster's topics.
func (r *Restorer) listNamesakes(ctx context.Context, stored []tiered.StoredTopic) (*namesakes, error) {
	cluster, err := r.metadata(ctx)
	if err != nil {
		return nil, err
	}
	n := &namesakes{r, cluster.Topics, len(cluster.Brokers), map[uuid.UUID]bool{}, map[string]bool{}}
	for _, t := range stored {
		n.stored[t.TopicID] = true
	}
	mirrors, err := backup.NewReader(r.Client, r.Timeout).Mirrors(ctx)
	for _, m := range mirrors {
		for _, topic := range m.Topics {
			n.mirrored[topic] = true
		}
	}
	return n, err
}

// has reports whether the cluster has a topic already: the same one, or a mirror's copy.
func (n *namesakes) has(name, id string) bool {
	existing, exists := n.topics[name]
	return exists && (admin.ID(existing.ID) == id || n.mirrored[name])
}

// toReplace returns the topic that has the name of one which the cluster lacks, or nil if the name
// is free. It returns a [*LeftOutError] if that topic must stay.
func (n *namesakes) toReplace(ctx context.Context, name string) (*kadm.TopicDetail, error) {
	existing, exists := n.topics[name]
	if !exists {
		return nil, nil
	}
	// A topic with remote segments has had records, even if its leaders have not found them.
	if n.stored[uuid.UUID(existing.ID)] {
		return nil, &LeftOutError{Topic: name}
	}
	return &existing, n.checkEmpty(ctx, existing)
}

// metadata bypasses the client's cache, which may have a topic that has been replaced.
func (r *Restorer) metadata(ctx context.Context, topics ...string) (kadm.Metadata, error) {
	m, err := kadm.NewClient(r.Client).Metadata(kadm.WithAuthorizedOps(ctx), topics...)
	return m, admin.Failed("list topics", err, "", "")
}

// checkEmpty returns a [*LeftOutError] if a topic has ever had a record. It asks where the current
// leader epochs end: unlike ListOffsets, that counts the records above the high watermark too.
func (r *Restorer) checkEmpty(ctx context.Context, topic kadm.TopicDetail) error {
	asked := kmsg.OffsetForLeaderEpochRequestTopic{Topic: topic.Topic}
	for _, p := range topic.Partitions {
		asked.Partitions = append(asked.Partitions,
			kmsg.OffsetForLeaderEpochRequestTopicPartition{Partition: p.Partition, CurrentLeaderEpoch: p.LeaderEpoch, LeaderEpoch: p.LeaderEpoch})
	}
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID, req.Topics = -1, []kmsg.OffsetForLeaderEpochRequestTopic{asked}
	resp, err := req.RequestWith(ctx, r.Client)
	if err != nil {
		return admin.Failed("find the end of topic "+topic.Topic, err, "", "")
	}
	empty := 0
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			switch {
			case p.ErrorCode != 0:
				err = kerr.ErrorForCode(p.ErrorCode)
			case p.EndOffset > 0:
				return &LeftOutError{Topic: topic.Topic}
			case p.EndOffset == 0:
				empty++
			}
		}
	}
	if empty == 0 || empty < len(topic.Partitions) {
		return admin.Failed("find the end of topic "+topic.Topic, cmp.Or[error](err, kerr.OffsetNotAvailable), "", "try again")
	}
	return nil
}

// replaceAttempts bounds how often a topic is deleted that a client keeps creating again.
const replaceAttempts = 5

// replace creates a topic in place of an empty one of its name, and waits until all brokers know.
func (r *Restorer) replace(ctx context.Context, t kmsg.CreateTopicsRequestTopic) (made kmsg.CreateTopicsResponseTopic, err error) {
	for range replaceAttempts {
		if err := r.deleteIfEmpty(ctx, t.Topic); err != nil {
			return made, err
		}
		if made, err = r.create(ctx, t, false); !errors.Is(err, kerr.TopicAlreadyExists) {
			break
		}
	}
	if err != nil {
		return made, err
	}
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &t.Topic}}}
	err = r.awaitBrokers(ctx, req, func(resp kmsg.Response) bool {
		return slices.ContainsFunc(resp.(*kmsg.MetadataResponse).Topics, func(t kmsg.MetadataResponseTopic) bool { return t.TopicID == made.TopicID })
	})
	r.Client.PurgeTopicsFromClient(t.Topic) // the client has cached the partitions of the old one
	return made, admin.Failed("replace topic "+t.Topic, err, "", "")
}

// sizeLimit is the setting by which deleteIfEmpty has a topic refuse all records.
const sizeLimit = "max.message.bytes"

// deleteIfEmpty deletes the topic of that name unless it has had a record.
//
// A producer may write at any time, and the plan may be hours old. So the topic first refuses all
// records, and is checked only when every broker has that setting. No acknowledged record is thus
// deleted. After an interruption the topic is still empty, and the next restore replaces it.
func (r *Restorer) deleteIfEmpty(ctx context.Context, name string) error {
	cluster, err := r.metadata(ctx, name)
	topic := cluster.Topics[name]
	if err != nil || errors.Is(topic.Err, kerr.UnknownTopicOrPartition) {
		return err
	}
	if err := r.checkEmpty(ctx, topic); err != nil { // a topic that is in use must refuse nothing
		return err
	}
	described, err := backup.NewReader(r.Client, r.Timeout).DescribeTopics(ctx, []string{name})
	if err != nil || len(described) == 0 {
		return err
	}
	undo := kadm.AlterConfig{Op: kadm.DeleteConfig, Name: sizeLimit}
	if own, isSet := described[0].Configs[sizeLimit]; isSet && own != "0" {
		undo.Op, undo.Value = kadm.SetConfig, &own
	}
	if err = r.refuseRecords(ctx, name); err == nil {
		err = r.checkEmpty(ctx, topic)
	}
	if err == nil {
		err = r.deleteByID(ctx, topic)
	}
	if err != nil {
		undoing, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.Timeout) // also after Ctrl-C
		defer cancel()
		return errors.Join(err, admin.Failed("reset "+sizeLimit+" of topic "+name, r.alter(undoing, name, undo), "", "it may refuse all records"))
	}
	return nil
}

// refuseRecords returns when no broker appends to a topic any more.
func (r *Restorer) refuseRecords(ctx context.Context, topic string) error {
	err := r.alter(ctx, topic, kadm.AlterConfig{Op: kadm.SetConfig, Name: sizeLimit, Value: kadm.StringPtr("0")})
	if err == nil {
		req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{sizeLimit}},
		}}
		err = r.awaitBrokers(ctx, req, func(resp kmsg.Response) bool {
			return slices.ContainsFunc(resp.(*kmsg.DescribeConfigsResponse).Resources, func(r kmsg.DescribeConfigsResponseResource) bool {
				return len(r.Configs) == 1 && r.Configs[0].Value != nil && *r.Configs[0].Value == "0"
			})
		})
	}
	return admin.Failed("stop the writes to the empty topic "+topic, err, "", "delete it, and restore again")
}

func (r *Restorer) alter(ctx context.Context, topic string, change kadm.AlterConfig) error {
	results, err := kadm.NewClient(r.Client).AlterTopicConfigs(ctx, []kadm.AlterConfig{change}, topic)
	for _, result := range results {
		err = cmp.Or(err, result.Err)
	}
	return err
}

// deleteByID cannot hit a later topic of the same name, which was never checked.
func (r *Restorer) deleteByID(ctx context.Context, topic kadm.TopicDetail) error {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TimeoutMillis, req.Topics = int32(r.Timeout.Milliseconds()), []kmsg.DeleteTopicsRequestTopic{{TopicID: topic.ID}}
	resp, err := req.RequestWith(ctx, r.Client)
	if err == nil && len(resp.Topics) == 1 && resp.Topics[0].ErrorCode != kerr.UnknownTopicID.Code {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	return admin.Failed("delete the empty topic "+topic.Topic, err, "", "")
}

// awaitBrokers repeats a request at each broker until done accepts the response, for at most
// r.Timeout.
func (r *Restorer) awaitBrokers(ctx context.Context, req kmsg.Request, done func(kmsg.Response) bool) error {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	cluster, err := kadm.NewClient(r.Client).BrokerMetadata(ctx)
	if err != nil {
		return err
	}
	for _, id := range cluster.Brokers.NodeIDs() {
		for {
			resp, err := r.Client.Broker(int(id)).RetriableRequest(ctx, req)
			if err != nil {
				return err
			}
			if done(resp) {
				break
			}
			if err := sleep.For(ctx, 20*time.Millisecond); err != nil {
				return err
			}
		}
	}
	return nil
}
