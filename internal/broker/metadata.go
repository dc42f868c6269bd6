package broker

import (
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/uuid"
	"ottla/internal/host/localapi"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	"ottla/internal/transport"
)

// metadata returns the brokers, with their addresses on the client's listener, and the
// partitions with their leaders.
func (b *Broker) metadata(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	req := r.Body.(*kmsg.MetadataRequest)
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	for i := range req.Topics {
		if t := &req.Topics[i]; t.TopicID != (uuid.UUID{}) {
			t.Topic = nil // Java clients that ask by id have an empty name beside it
		}
	}
	var forbidden map[string]int16
	if b.wantsCreation(req) {
		forbidden = b.createMissing(ctx, req)
	}
	img := b.view.Image()
	v := listenerView{b, img, auth.From(ctx).Listener}
	resp.ClusterID = &b.view.ClusterID
	resp.ControllerID = b.view.NodeID // every broker forwards to the active controller (KIP-590)
	resp.Brokers = each(v.brokersOrSelf(), func(e brokerEndpoint) kmsg.MetadataResponseBroker {
		rb := kmsg.NewMetadataResponseBroker()
		rb.NodeID, rb.Host, rb.Port, rb.Rack = e.ID, e.Host, int32(e.Port), e.Rack
		return rb
	})
	resp.AuthorizedOperations = operationsNotAsked
	if req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = b.authorizer.ClusterOperations(ctx)
	}
	if localapi.WantsAllTopics(req) {
		ctx = auth.Quietly(ctx)
		list := topicLists.Get().(*topicList)
		r.Lend(list)
		resp.Topics = list.fill(ctx, v, req)
		return resp, nil
	}
	resp.Topics = make([]kmsg.MetadataResponseTopic, 0, len(req.Topics))
	for i := range req.Topics {
		t := v.named(ctx, req, &req.Topics[i])
		if t.ErrorCode == kerr.UnknownTopicOrPartition.Code && forbidden[*t.Topic] != 0 {
			t.ErrorCode, r.ErrorCode = forbidden[*t.Topic], forbidden[*t.Topic]
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp, nil
}

// A topicList has the memory of an answer with all topics. It is pooled, because thousands of
// topics take much memory and clients ask often.
type topicList struct {
	topics     []kmsg.MetadataResponseTopic
	partitions []kmsg.MetadataResponseTopicPartition
}

var topicLists = sync.Pool{New: func() any { return new(topicList) }}

// fill returns the topics that the client may describe.
func (l *topicList) fill(ctx context.Context, v listenerView, req *kmsg.MetadataRequest) []kmsg.MetadataResponseTopic {
	l.topics, l.partitions = slices.Grow(l.topics, v.img.TopicCount()), slices.Grow(l.partitions, v.img.PartitionCount())
	for t := range v.img.Topics() {
		if !v.broker.authorizer.AllowsTopic(ctx, auth.Describe, t.Name) {
			continue
		}
		from, to := len(l.partitions), len(l.partitions)+t.PartitionCount()
		l.partitions = l.partitions[:to]
		l.topics = append(l.topics, v.topic(ctx, req, t, l.partitions[from:from:to]))
	}
	return l.topics
}

// Recycle implements transport.Recycler.
func (l *topicList) Recycle() {
	clear(l.topics)
	clear(l.partitions)
	l.topics, l.partitions = l.topics[:0], l.partitions[:0]
	topicLists.Put(l)
}

// named returns the answer for one topic of the request, which names it or, since
// version 12, has its id.
func (v listenerView) named(ctx context.Context, req *kmsg.MetadataRequest, rt *kmsg.MetadataRequestTopic) kmsg.MetadataResponseTopic {
	var name string
	var t *metadata.Topic
	if rt.Topic != nil {
		name = *rt.Topic
		t = v.img.TopicByName(name)
	} else if t = v.img.Topic(rt.TopicID); t != nil {
		name = t.Name
	}
	var err *kerr.Error
	switch {
	case t == nil && rt.Topic == nil:
		err = kerr.UnknownTopicID
	case !v.broker.authorizer.AllowsTopic(ctx, auth.Describe, name):
		err = kerr.TopicAuthorizationFailed
	case t != nil:
		return v.topic(ctx, req, t, nil)
	case v.broker.createsTopics(req) && !v.broker.mayCreate(ctx, name):
		err = kerr.TopicAuthorizationFailed
	case metadata.CheckTopicName(name) != nil:
		err = kerr.InvalidTopicException
	default:
		err = kerr.UnknownTopicOrPartition
	}
	out := kmsg.NewMetadataResponseTopic()
	out.Topic, out.TopicID, out.ErrorCode = rt.Topic, rt.TopicID, err.Code
	out.AuthorizedOperations = operationsNotAsked
	out.Partitions = []kmsg.MetadataResponseTopicPartition{}
	return out
}

// topic returns the answer for a topic that the client may describe. The partitions are stored
// in room if they fit.
func (v listenerView) topic(ctx context.Context, req *kmsg.MetadataRequest, t *metadata.Topic, room []kmsg.MetadataResponseTopicPartition) kmsg.MetadataResponseTopic {
	out := kmsg.NewMetadataResponseTopic()
	out.Topic, out.TopicID, out.IsInternal = &t.Name, t.ID, records.IsInternal(t.Name)
	out.AuthorizedOperations = operationsNotAsked
	if req.IncludeTopicAuthorizedOperations {
		out.AuthorizedOperations = v.broker.authorizer.TopicOperations(ctx, t.Name)
	}
	out.Partitions = slices.Grow(room, t.PartitionCount())
	for id, p := range t.Partitions() {
		rp := kmsg.NewMetadataResponseTopicPartition()
		rp.Partition, rp.Leader, rp.LeaderEpoch = id, p.Leader, p.LeaderEpoch
		rp.Replicas, rp.ISR, rp.OfflineReplicas = p.Replicas, p.ISR, v.offline(p)
		rp.ErrorCode = v.leaderError(p)
		out.Partitions = append(out.Partitions, rp)
	}
	return out
}
