package broker

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/base/humanize"
	"ottla/internal/base/topicpartition"
	"ottla/internal/broker/hosting"
	"ottla/internal/errcode"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/replica"
	"ottla/internal/storage"
)

// maxWaitText bounds what a response says of a wait, in bytes. It may quote any error.
const maxWaitText = 1000

// compactRecords has this broker's replicas of a topic compacted now, and says how far each is. It
// does not wait for that.
func (b *Broker) compactRecords(ctx context.Context, req *protocol.CompactRecordsRequest) *protocol.CompactRecordsResponse {
	resp := new(protocol.CompactRecordsResponse)
	topic, err := b.topicToCompact(ctx, req)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		return resp
	}
	resp.Partitions = each(req.Partitions, func(in protocol.CompactRecordsRequestPartition) protocol.CompactRecordsResponsePartition {
		out := protocol.CompactRecordsResponsePartition{Partition: in.Partition, Offset: in.Offset}
		w := b.compactReplica(topic, &in, &out)
		out.Done, out.WaitsFor, out.Working, out.CopyTo = w.For == "", humanize.Truncate(w.For, maxWaitText), w.Working, w.CopyTo
		return out
	})
	return resp
}

// topicToCompact returns the topic of a request, or why the whole request is refused.
func (b *Broker) topicToCompact(ctx context.Context, req *protocol.CompactRecordsRequest) (*metadata.Topic, error) {
	img := b.view.Image()
	topic := img.TopicByName(req.Topic)
	switch {
	case !b.authorizer.AllowsTopic(ctx, auth.Alter, req.Topic):
		return nil, errcode.New(kerr.TopicAuthorizationFailed, "it needs Alter on the topic")
	case topic == nil || topic.ID != req.TopicID || len(req.Partitions) > topic.PartitionCount():
		return nil, kerr.UnknownTopicOrPartition
	case !slices.Contains(b.view.Config().Topic(img.Config(metadata.TopicResource(topic.Name))).List("cleanup.policy"), "compact"):
		return nil, errcode.New(kerr.PolicyViolation, "the topic is not compacted: its cleanup.policy lacks compact")
	case !b.view.Static.Bool("log.cleaner.enable"):
		return nil, errcode.New(kerr.PolicyViolation, "broker %d compacts nothing: it has log.cleaner.enable=false", b.view.NodeID)
	}
	return topic, nil
}

// compactReplica passes a request on to a replica, and returns what that waits for. It sets the
// fields Changed and Tiered of out.
func (b *Broker) compactReplica(topic *metadata.Topic, in *protocol.CompactRecordsRequestPartition, out *protocol.CompactRecordsResponsePartition) storage.CompactionWait {
	part, err := hosting.Locate(b.Replicas, topic, in.Partition)
	if err != nil {
		return storage.WaitFor("the broker to open the replica")
	}
	log, epoch, leads := part.Leadership()
	state := b.Replicas.Image().Partition(topic.ID, in.Partition)
	switch {
	case log == nil || state == nil:
		return storage.WaitFor("its log, which is offline or being opened (see: ottla cluster health)")
	case epoch != in.LeaderEpoch || state.LeaderEpoch != epoch || !log.Config().CleanupCompact || in.Store && !leads:
		return storage.WaitFor("the current metadata")
	case !slices.Contains(state.ISR, b.view.NodeID) || part.HighWatermark() < in.Offset: // its log may not be the leader's
		return storage.WaitFor("its replication: it is behind the leader")
	}
	out.Tiered = b.Remote != nil && b.Remote.Tier.Manages(log)
	if !out.Tiered && log.Remote().MayHaveCopies() {
		return storage.WaitFor("remote.log.storage.system.enable=true, since the topic has tiered storage")
	}
	if out.Changed, err = log.RequestCompaction(in.Offset, in.Again, in.Store && out.Tiered); err != nil {
		return storage.WaitFor("a new segment: %v", err)
	}
	w := b.compactionWait(part, log, in, out.Tiered)
	// A replica that is added from now on copies what is compacted.
	now := b.Replicas.Image().Partition(topic.ID, in.Partition)
	switch {
	case w.For == "" && (now == nil || slices.ContainsFunc(now.Replicas, func(id int32) bool { return !slices.Contains(in.Replicas, id) })):
		return storage.WaitFor("the current metadata")
	case w.For == "" && part.IsMoving(): // the copy may have the replaced segments
		return storage.WaitFor("its move to another log directory")
	case w.For != "" && b.contact.Unheard() > 0:
		return storage.WaitFor("an active controller, which has to confirm the settings (see: ottla cluster health)")
	}
	return w
}

// compactionWait returns what a replica's disk waits for, or else the object store if the request
// is about that.
func (b *Broker) compactionWait(part *replica.Partition, log *storage.Log, in *protocol.CompactRecordsRequestPartition, isTiered bool) storage.CompactionWait {
	held := func(end int64) storage.CompactionWait {
		for _, r := range b.Readers.Of(part.Topic(), part.ID()) {
			if r.Offset < end {
				return storage.WaitFor("%s, which still needs the records from offset %d (ottla.retention.wait.for.readers=false ends that wait)", r.Reader, r.Offset)
			}
		}
		return storage.CompactionWait{}
	}
	w := log.CompactionWait(in.Offset, part.HighWatermark(), held)
	if !isTiered {
		return w
	}
	if w.For == "" && in.Store {
		w = b.Remote.Tier.CompactionWait(log, in.Offset, held)
		if to, _ := log.RequestedCompaction(); w.Working { // it may need later segments, for their transaction markers
			w = cmp.Or(log.CompactionWait(to, part.HighWatermark(), held), w)
		}
	}
	if w.For == "" {
		return w
	}
	b.Remote.Tier.Changed(log)
	w.Working = w.Working || w.CopyTo > 0 && part.IsLeader()
	if err := b.Remote.Tier.Failure(topicpartition.ByID{TopicID: part.TopicID(), Partition: part.ID()}); err != nil {
		w.For, w.Working = w.For+": "+err.Error(), false
	}
	return w
}
