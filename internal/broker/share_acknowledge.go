package broker

import (
	"context"
	"slices"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/topicpartition"
	"ottla/internal/errcode"
	"ottla/internal/protocol"
	"ottla/internal/queue"
	"ottla/internal/queue/state"
	"ottla/internal/transport"
)

// shareAcknowledge applies what a member of a share group says about its records. It answers when
// the share coordinator has stored that.
func (b *Broker) shareAcknowledge(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	req := r.Body.(*kmsg.ShareAcknowledgeRequest)
	a := &acknowledging{broker: b, ctx: ctx, r: r, renews: req.IsRenewAck}
	member, err := b.shareMember(ctx, req.GroupID, req.MemberID)
	if err == nil && req.ShareSessionEpoch == queue.InitialEpoch {
		err = errcode.New(kerr.InvalidShareSessionEpoch, "Only a ShareFetch can open a share session.")
	}
	if err == nil {
		a.session, err = b.Queues.Session(ctx, member, req.ShareSessionEpoch, nil, nil)
	}
	if err != nil {
		resp := kmsg.NewPtrShareAcknowledgeResponse()
		resp.ErrorCode, resp.ErrorMessage = errcode.WithMessage(err)
		return resp, nil
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			a.acknowledge(topicpartition.ByID{TopicID: t.TopicID, Partition: p.Partition}, each(p.AcknowledgementBatches,
				func(b kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch) state.Acknowledgement {
					return state.Acknowledgement{First: b.FirstOffset, Last: b.LastOffset, Types: b.AcknowledgeTypes}
				}))
		}
	}
	if req.ShareSessionEpoch == queue.FinalEpoch {
		a.session.Close()
	}
	if resp, done := a.Poll(time.Time{}); done {
		return resp, nil
	}
	return nil, a
}

// maxMemberID is the length of a UUID as text. Source: KafkaApis.isMemberIdValid.
const maxMemberID = 36

// shareMember returns who sends a ShareFetch or ShareAcknowledge, or why it is refused as a whole.
func (b *Broker) shareMember(ctx context.Context, group, member *string) (queue.Member, error) {
	switch {
	case b.view.Image().FeatureLevel(protocol.FeatureShare) < 1:
		return queue.Member{}, errcode.New(kerr.UnsupportedVersion, "Share groups are disabled: raise the feature share.version.")
	case group == nil:
		return queue.Member{}, errcode.New(kerr.InvalidRequest, "The request names no group.")
	case !b.authorizer.Allows(ctx, auth.Read, auth.Group, *group):
		return queue.Member{}, kerr.GroupAuthorizationFailed
	case member == nil || *member == "" || len(*member) > maxMemberID:
		return queue.Member{}, errcode.New(kerr.InvalidRequest, "A member id has 1 to %d bytes.", maxMemberID)
	}
	return queue.Member{Group: *group, ID: *member}, nil
}

// An acknowledging has the acknowledgements of a ShareAcknowledge or a ShareFetch. For the first it
// is the transport.Pending.
type acknowledging struct {
	broker  *Broker
	ctx     context.Context
	r       *transport.Request
	session *queue.Session
	renews  bool // the request says IsRenewAck
	acks    []acknowledged
	leaders []kmsg.ShareFetchResponseNodeEndpoint // that the answer names (KIP-951)
}

// acknowledged is the outcome for one partition.
type acknowledged struct {
	topicpartition.ByID
	receipt *queue.Receipt // nil once err is known
	err     error
}

// mayRead returns an error unless the partition's topic exists and the client may read it.
func (a *acknowledging) mayRead(tp topicpartition.ByID) error {
	topic := a.broker.view.Image().Topic(tp.TopicID)
	switch {
	case topic == nil:
		return kerr.UnknownTopicID
	case !a.broker.authorizer.AllowsTopic(a.ctx, auth.Read, topic.Name):
		return kerr.TopicAuthorizationFailed
	}
	return nil
}

func (a *acknowledging) acknowledge(tp topicpartition.ByID, acks []state.Acknowledgement) {
	out := acknowledged{ByID: tp, err: a.mayRead(tp)}
	switch {
	case out.err != nil || len(acks) == 0:
	case !a.renews && slices.ContainsFunc(acks, func(ack state.Acknowledgement) bool { return slices.Contains(ack.Types, state.Renew) }):
		out.err = errcode.New(kerr.InvalidRequest, "A request that renews locks has to set IsRenewAck.")
	default:
		out.receipt, out.err = a.session.Acknowledge(tp, acks, a.r.Wake)
	}
	a.acks = append(a.acks, out)
}

// stored reports whether the outcome of all acknowledgements is known.
func (a *acknowledging) stored() bool {
	for i := range a.acks {
		if ack := &a.acks[i]; ack.receipt != nil {
			done, err := ack.receipt.Done()
			if !done {
				return false
			}
			ack.receipt, ack.err = nil, err
		}
	}
	return true
}

// A shareLeader is the leader that the answer names for a partition.
type shareLeader = kmsg.ShareFetchResponseTopicPartitionCurrentLeader

var noShareLeader = shareLeader{LeaderID: -1, LeaderEpoch: -1}

// explain returns the code and the text of a partition's error, which may be nil. If another broker
// leads, it sets leader and adds that broker to a.leaders.
func (a *acknowledging) explain(err error, leader *shareLeader) (int16, *string) {
	if err == nil {
		return 0, nil
	}
	if a.r.ErrorCode == 0 {
		a.r.ErrorCode = errcode.Of(err)
	}
	if id, epoch, ok := errcode.Leader(err); ok {
		leader.LeaderID, leader.LeaderEpoch = id, epoch
		a.nameNode(id)
	}
	return errcode.WithMessage(err)
}

func (a *acknowledging) nameNode(id int32) {
	br := a.broker.view.Image().Broker(id)
	if br == nil || slices.ContainsFunc(a.leaders, func(e kmsg.ShareFetchResponseNodeEndpoint) bool { return e.NodeID == id }) {
		return
	}
	if e, ok := br.Endpoint(auth.From(a.ctx).Listener); ok {
		a.leaders = append(a.leaders, kmsg.ShareFetchResponseNodeEndpoint{NodeID: id, Host: e.Host, Port: int32(e.Port), Rack: br.Rack})
	}
}

// Poll implements transport.Pending.
func (a *acknowledging) Poll(time.Time) (transport.Response, bool) {
	if !a.stored() {
		return nil, false
	}
	resp := kmsg.NewPtrShareAcknowledgeResponse()
	resp.AcquisitionLockTimeoutMillis = int32(a.session.LockDuration().Milliseconds())
	for i, ack := range a.acks {
		if i == 0 || ack.TopicID != a.acks[i-1].TopicID {
			resp.Topics = append(resp.Topics, kmsg.ShareAcknowledgeResponseTopic{TopicID: ack.TopicID})
		}
		t, leader := &resp.Topics[len(resp.Topics)-1], noShareLeader
		p := kmsg.ShareAcknowledgeResponseTopicPartition{Partition: ack.Partition}
		p.ErrorCode, p.ErrorMessage = a.explain(ack.err, &leader)
		p.CurrentLeader = kmsg.ShareAcknowledgeResponseTopicPartitionCurrentLeader(leader)
		t.Partitions = append(t.Partitions, p)
	}
	for _, e := range a.leaders {
		resp.NodeEndpoints = append(resp.NodeEndpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint(e))
	}
	return resp, true
}

// Deadline implements transport.Pending. A write to the coordinator has its own timeout.
func (a *acknowledging) Deadline() time.Time { return time.Time{} }

// Bytes implements transport.Pending. Package queue limits the partitions of sessions.
func (a *acknowledging) Bytes() int64 {
	return int64(unsafe.Sizeof(*a)) + int64(cap(a.acks))*int64(unsafe.Sizeof(acknowledged{}))
}

// Cancel implements transport.Pending. The acknowledgements are stored all the same.
func (a *acknowledging) Cancel() {}
