package quorum

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"ottla/internal/base/uuid"
)

// maxFetchBytes bounds one answer to a Fetch or FetchSnapshot, even if the request allows more. A
// single larger batch is still sent as a whole.
const maxFetchBytes = 8 << 20

// A logServer serves the metadata log and its snapshots to other nodes. It runs on the goroutines
// of its callers and reads only the log's view, so it never waits for the driver.
//
// Its rule: only records that are committed and verified leave this node. For corrupt ones it asks
// for a new snapshot, which the controller writes from memory.
type logServer struct {
	o         *VoterOptions
	served    *metaLog
	lacking   *atomic.Bool // see [raftLog.lacking]
	observers observers
}

// ServeFetch answers an observer's Fetch, versions 12 to 18. If there is nothing new it waits, up
// to the request's MaxWaitMillis. It serves committed records only, so an observer never has to
// take any back. The answer names the leader's address at the listener that the request came in by.
func (s *logServer) ServeFetch(ctx context.Context, listener string, req *kmsg.FetchRequest) *kmsg.FetchResponse {
	wanted, code := s.fetchPartition(req)
	if code != 0 {
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		resp.ErrorCode = code
		resp.Topics = []kmsg.FetchResponseTopic{}
		return resp
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(req.MaxWaitMillis)*time.Millisecond)
	defer cancel()
	for {
		view := s.served.view()
		answer, ready := s.fetch(req, wanted, &view)
		if ready || view.err != nil || view.wait(ctx) != nil {
			return s.fetchResponse(listener, req, answer, &view)
		}
	}
}

// fetchPartition returns the partition that the request asks for. If it is not the metadata
// partition alone, it returns the error code of the whole answer.
func (s *logServer) fetchPartition(req *kmsg.FetchRequest) (*kmsg.FetchRequestTopicPartition, int16) {
	if req.ClusterID != nil && *req.ClusterID != s.o.ClusterID {
		return nil, kerr.InconsistentClusterID.Code
	}
	if len(req.Topics) != 1 || len(req.Topics[0].Partitions) != 1 || req.Topics[0].Partitions[0].Partition != 0 {
		return nil, kerr.InvalidRequest.Code
	}
	topic := &req.Topics[0]
	if req.Version >= 13 && topic.TopicID != uuid.Metadata || req.Version < 13 && topic.Topic != Topic {
		return nil, kerr.InvalidRequest.Code
	}
	return &topic.Partitions[0], 0
}

// fetch returns the answer for the partition. ready is false if it is worth waiting for more.
func (s *logServer) fetch(req *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition, view *view) (a kmsg.FetchResponseTopicPartition, ready bool) {
	a = kmsg.NewFetchResponseTopicPartition()
	a.CurrentLeader.LeaderID, a.CurrentLeader.LeaderEpoch = view.leader.id, view.leader.epoch
	a.HighWatermark, a.LastStableOffset, a.LogStartOffset = -1, -1, -1
	a.RecordBatches = []byte{}
	if a.ErrorCode = s.fetchError(p, view); a.ErrorCode != 0 {
		// An observer that knows a later epoch may be right, and this voter may be about to apply
		// that epoch's LeaderChange. So this one error waits for a newer view. Apache Kafka's
		// brokers fetch again at once, and would spin until then.
		return a, a.ErrorCode != kerr.UnknownLeaderEpoch.Code
	}
	a.HighWatermark, a.LastStableOffset = view.end.Offset, view.end.Offset
	a.LogStartOffset = s.served.log.StartOffset()
	switch s.served.follows(view, p.FetchOffset, p.LastFetchedEpoch) {
	case needsSnapshot:
		id, _ := view.newestSnapshot()
		a.SnapshotID.EndOffset, a.SnapshotID.Epoch = id.EndOffset, id.Epoch
		return a, true
	case diverges:
		a.DivergingEpoch.Epoch, a.DivergingEpoch.EndOffset = s.served.log.Epochs().End(p.LastFetchedEpoch, view.end.Offset)
		return a, true
	}
	s.observers.fetched(req, p, view.end.Offset)
	// An observer that has all records may not know yet that they are committed. It gets the high
	// watermark at once, and not after its maximum wait.
	if p.FetchOffset >= view.end.Offset {
		return a, p.HighWatermark < view.end.Offset
	}
	b, err := s.served.verifiedBatches(p.FetchOffset, view.end, fetchBytes(req.MaxBytes))
	if err != nil {
		s.o.Logger.Error("an observer's fetch could not be served", "offset", p.FetchOffset, "error", err)
		// Only a start repairs the log, and only the leader serves it. A snapshot is written from
		// memory, and takes the observer past the corruption. Without one, the observer would fetch
		// the same batch for as long as this voter leads.
		if id, _ := view.newestSnapshot(); id.EndOffset > p.FetchOffset {
			a.SnapshotID.EndOffset, a.SnapshotID.Epoch = id.EndOffset, id.Epoch
			return a, true
		}
		s.lacking.Store(true)
		a.ErrorCode = kerr.UnknownServerError.Code
		return a, true
	}
	a.RecordBatches = b
	return a, true
}

func fetchBytes(asked int32) int { return int(max(0, min(asked, maxFetchBytes))) }

// fetchError returns the error code of a fetch that does not fit the log or its leader; 0 if it
// does. Source: KafkaRaftClient.handleFetchRequest.
func (s *logServer) fetchError(p *kmsg.FetchRequestTopicPartition, view *view) int16 {
	if p.FetchOffset < 0 || p.LastFetchedEpoch < 0 || p.CurrentLeaderEpoch < 0 || p.LastFetchedEpoch > p.CurrentLeaderEpoch {
		return kerr.InvalidRequest.Code
	}
	return s.leaderError(p.CurrentLeaderEpoch, view)
}

// leaderError returns the error code for a caller that takes us for the leader of an epoch; 0 if we
// are.
func (s *logServer) leaderError(epoch int32, view *view) int16 {
	switch {
	case epoch < view.leader.epoch:
		return kerr.FencedLeaderEpoch.Code
	case epoch > view.leader.epoch:
		return kerr.UnknownLeaderEpoch.Code
	case view.leader.id != s.o.NodeID || view.err != nil:
		return kerr.NotLeaderForPartition.Code
	}
	return 0
}

// fetchResponse returns the whole answer: the partition's, and the leader's address.
func (s *logServer) fetchResponse(listener string, req *kmsg.FetchRequest, a kmsg.FetchResponseTopicPartition, view *view) *kmsg.FetchResponse {
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	topic := kmsg.NewFetchResponseTopic()
	topic.Topic, topic.TopicID = Topic, uuid.Metadata
	topic.Partitions = append(topic.Partitions, a)
	resp.Topics = append(resp.Topics, topic)
	if e, ok := view.endpoint(view.leader.id, listener); ok && req.Version >= 16 {
		broker := kmsg.NewFetchResponseBroker()
		broker.NodeID, broker.Host, broker.Port = view.leader.id, e.Host, int32(e.Port)
		resp.Brokers = append(resp.Brokers, broker)
	}
	return resp
}

// following says how a follower's log relates to ours.
type following int

const (
	followsOn following = iota
	diverges
	needsSnapshot
)

// follows compares ours with a follower's log, which ends at offset with a batch of the given
// epoch. Source: Kafka's ReplicatedLog.validateOffsetAndEpoch.
func (m *metaLog) follows(view *view, offset int64, epoch int32) following {
	start := m.log.StartOffset()
	if start == 0 && offset == 0 {
		return followsOn
	}
	if len(view.snapshots) > 0 {
		oldest := view.snapshots[0]
		if offset < start || start > 0 && epoch < oldest.Epoch {
			return needsSnapshot
		}
		if slices.Contains(view.snapshots, SnapshotID{EndOffset: offset, Epoch: epoch}) {
			return followsOn // the log may not have the epochs that a snapshot covers
		}
		if offset == start {
			return needsSnapshot
		}
	}
	if e, end := m.log.Epochs().End(epoch, view.end.Offset); e != epoch || end < offset {
		return diverges
	}
	return followsOn
}

// ServeFetchSnapshot answers an observer's FetchSnapshot. listener is as for ServeFetch.
func (s *logServer) ServeFetchSnapshot(listener string, req *kmsg.FetchSnapshotRequest) *kmsg.FetchSnapshotResponse {
	resp := req.ResponseKind().(*kmsg.FetchSnapshotResponse)
	resp.Topics = []kmsg.FetchSnapshotResponseTopic{}
	if req.ClusterID != nil && *req.ClusterID != s.o.ClusterID {
		resp.ErrorCode = kerr.InconsistentClusterID.Code
		return resp
	}
	view := s.served.view()
	for _, t := range req.Topics {
		topic := kmsg.NewFetchSnapshotResponseTopic()
		topic.Topic = t.Topic
		for i := range t.Partitions {
			topic.Partitions = append(topic.Partitions, s.fetchSnapshot(req, t.Topic, &t.Partitions[i], &view))
		}
		resp.Topics = append(resp.Topics, topic)
	}
	if e, ok := view.endpoint(view.leader.id, listener); ok && req.Version >= 1 {
		endpoint := kmsg.NewFetchSnapshotResponseNodeEndpoint()
		endpoint.NodeID, endpoint.Host, endpoint.Port = view.leader.id, e.Host, e.Port
		resp.NodeEndpoints = append(resp.NodeEndpoints, endpoint)
	}
	return resp
}

func (s *logServer) fetchSnapshot(req *kmsg.FetchSnapshotRequest, topic string, p *kmsg.FetchSnapshotRequestTopicPartition, view *view) kmsg.FetchSnapshotResponseTopicPartition {
	a := kmsg.NewFetchSnapshotResponseTopicPartition()
	a.Partition = p.Partition
	a.CurrentLeader.LeaderID, a.CurrentLeader.LeaderEpoch = view.leader.id, view.leader.epoch
	a.SnapshotID = kmsg.FetchSnapshotResponseTopicPartitionSnapshotID{EndOffset: p.SnapshotID.EndOffset, Epoch: p.SnapshotID.Epoch}
	a.Position, a.Bytes = p.Position, []byte{}
	if topic != Topic || p.Partition != 0 {
		a.ErrorCode = kerr.UnknownTopicOrPartition.Code
		return a
	}
	if a.ErrorCode = s.leaderError(p.CurrentLeaderEpoch, view); a.ErrorCode != 0 {
		return a
	}
	id := SnapshotID{EndOffset: p.SnapshotID.EndOffset, Epoch: p.SnapshotID.Epoch}
	b, size, err := s.readSnapshot(id, p.Position, fetchBytes(req.MaxBytes))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		a.ErrorCode = kerr.SnapshotNotFound.Code
	case errors.Is(err, errPosition):
		a.ErrorCode = kerr.PositionOutOfRange.Code
	case err != nil:
		s.o.Logger.Error("an observer's fetch of a snapshot could not be served", "snapshot", id, "error", err)
		a.ErrorCode = kerr.UnknownServerError.Code
	default:
		a.Size, a.Bytes = size, b
	}
	return a
}

// readSnapshot returns a piece of a checkpoint for another node, and the size of the file. Before
// the first piece it checks the whole file. If that is corrupt, the controller writes a new one.
func (s *logServer) readSnapshot(id SnapshotID, position int64, maxBytes int) ([]byte, int64, error) {
	if position == 0 {
		err := checkSnapshot(s.o.FS, checkpointPath(s.served.dir, id))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.lacking.Store(true)
			return nil, 0, err
		}
	}
	return readSnapshot(s.o.FS, s.served.dir, id, position, maxBytes)
}

// LacksSnapshot reports whether another node waits for a snapshot that is still to be written. So
// it is after this voter has continued from the log of Apache Kafka, and when the newest one or the
// metadata log is corrupt. After a repair this voter needs one itself.
func (s *logServer) LacksSnapshot() bool { return s.lacking.Load() }

// observerSession is how long an observer is listed after its last fetch
// (LeaderState.OBSERVER_SESSION_TIMEOUT_MS).
const observerSession = 5 * time.Minute

// observers are the nodes that fetch from this leader, for DescribeQuorum.
type observers struct {
	mu sync.Mutex
	of map[observerKey]*observer
}

type observerKey struct {
	nodeID    int32
	directory uuid.UUID
}

type observer struct {
	offset              int64
	lastFetch, caughtUp time.Time
}

// maxObservers bounds how many callers are remembered: they may make up ids.
const maxObservers = 10_000

func (o *observers) fetched(req *kmsg.FetchRequest, p *kmsg.FetchRequestTopicPartition, end int64) {
	key := observerKey{req.ReplicaID, p.ReplicaDirectoryID}
	if req.Version >= 15 {
		key.nodeID = req.ReplicaState.ID
	}
	if key.nodeID < 0 {
		return
	}
	now := time.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	seen := o.of[key]
	if seen == nil {
		if len(o.of) >= maxObservers {
			return
		}
		seen = new(observer)
		o.of[key] = seen
	}
	seen.offset, seen.lastFetch = p.FetchOffset, now
	if p.FetchOffset >= end {
		seen.caughtUp = now
	}
}

// knows reports whether somebody observes the log.
func (o *observers) knows(key observerKey) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.of[key] != nil && time.Since(o.of[key].lastFetch) <= observerSession
}

// list returns the observers that still fetch, and forgets the others.
func (o *observers) list() []kmsg.DescribeQuorumResponseTopicPartitionReplicaState {
	now := time.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	list := []kmsg.DescribeQuorumResponseTopicPartitionReplicaState{}
	for key, seen := range o.of {
		if now.Sub(seen.lastFetch) > observerSession {
			delete(o.of, key)
			continue
		}
		s := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		s.ReplicaID, s.ReplicaDirectoryID, s.LogEndOffset = key.nodeID, key.directory, seen.offset
		s.LastFetchTimestamp, s.LastCaughtUpTimestamp = seen.lastFetch.UnixMilli(), -1
		if !seen.caughtUp.IsZero() {
			s.LastCaughtUpTimestamp = seen.caughtUp.UnixMilli()
		}
		list = append(list, s)
	}
	slices.SortFunc(list, func(a, b kmsg.DescribeQuorumResponseTopicPartitionReplicaState) int {
		return cmp.Compare(a.ReplicaID, b.ReplicaID)
	})
	return list
}

// Describe answers DescribeQuorum. A node that does not lead answers NOT_LEADER_OR_FOLLOWER (6),
// with the leader that it knows. If the leader's disk hangs, the answer waits until its leadership
// has lapsed, and then says so.
func (v *Voter) Describe(req *kmsg.DescribeQuorumRequest) *kmsg.DescribeQuorumResponse {
	view := v.log.view()
	resp := describe(req, &view, v.self.nodeID)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		return resp
	}
	ctx, cancel := context.WithTimeout(context.Background(), v.leaseTime()+v.o.ElectionTimeout/ticksPerElection)
	defer cancel()
	var voters, learners []kmsg.DescribeQuorumResponseTopicPartitionReplicaState
	err := v.call(ctx, func() error {
		voters, learners = v.describe(v.members.voters), v.describe(v.members.learners)
		return nil
	})
	if err != nil { // by now the leadership has lapsed, unless this is the only voter
		view = v.log.view()
		resp = describe(req, &view, v.self.nodeID)
		p := &resp.Topics[0].Partitions[0]
		p.ErrorCode = cmp.Or(p.ErrorCode, kerr.RequestTimedOut.Code)
		return resp
	}
	p := &resp.Topics[0].Partitions[0]
	p.CurrentVoters, p.Observers = voters, append(v.observers.list(), learners...)
	return resp
}

// describe returns how far each member's log is, as far as raft knows. Only the leader knows it of
// the others.
func (v *Voter) describe(members []member) []kmsg.DescribeQuorumResponseTopicPartitionReplicaState {
	if v.node == nil {
		return nil
	}
	now := time.Now().UnixMilli()
	var list []kmsg.DescribeQuorumResponseTopicPartitionReplicaState
	for _, m := range members {
		s := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		s.ReplicaID, s.ReplicaDirectoryID, s.LogEndOffset = m.nodeID, m.directory, -1
		if m == v.self {
			s.LogEndOffset, s.LastFetchTimestamp, s.LastCaughtUpTimestamp = v.store.applied.offset, now, now
		}
		list = append(list, s)
	}
	v.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		for i, m := range members {
			if m == v.self || m.raftID() != id {
				continue
			}
			list[i].LogEndOffset = v.store.offsetAt(p.Match)
			if v.followers.isMissing(m) {
				continue
			}
			heard := now - (time.Duration(v.followers.unresponsive[m]) * v.o.ElectionTimeout / ticksPerElection).Milliseconds()
			list[i].LastFetchTimestamp = heard
			if p.Match >= v.store.applied.index {
				list[i].LastCaughtUpTimestamp = heard
			}
		}
	})
	return list
}

// describe answers DescribeQuorum with what every node knows. The leader adds the replicas.
func describe(req *kmsg.DescribeQuorumRequest, view *view, self int32) *kmsg.DescribeQuorumResponse {
	resp := req.ResponseKind().(*kmsg.DescribeQuorumResponse)
	resp.Topics = []kmsg.DescribeQuorumResponseTopic{}
	resp.Nodes = []kmsg.DescribeQuorumResponseNode{}
	if len(req.Topics) != 1 || req.Topics[0].Topic != Topic || len(req.Topics[0].Partitions) != 1 || req.Topics[0].Partitions[0].Partition != 0 {
		resp.Topics = describeUnknown(req)
		return resp
	}
	p := kmsg.NewDescribeQuorumResponseTopicPartition()
	p.LeaderID, p.LeaderEpoch, p.HighWatermark = view.leader.id, view.leader.epoch, view.end.Offset
	p.CurrentVoters = []kmsg.DescribeQuorumResponseTopicPartitionReplicaState{}
	p.Observers = []kmsg.DescribeQuorumResponseTopicPartitionReplicaState{}
	if view.leader.id != self {
		p.ErrorCode = kerr.NotLeaderForPartition.Code
	}
	topic := kmsg.NewDescribeQuorumResponseTopic()
	topic.Topic = Topic
	topic.Partitions = append(topic.Partitions, p)
	resp.Topics = append(resp.Topics, topic)
	for _, r := range view.voters {
		node := kmsg.NewDescribeQuorumResponseNode()
		node.NodeID = r.NodeID
		for _, e := range r.Endpoints {
			listener := kmsg.NewDescribeQuorumResponseNodeListener()
			listener.Name, listener.Host, listener.Port = e.Name, e.Host, e.Port
			node.Listeners = append(node.Listeners, listener)
		}
		resp.Nodes = append(resp.Nodes, node)
	}
	return resp
}

// describeUnknown answers for partitions other than the metadata partition.
func describeUnknown(req *kmsg.DescribeQuorumRequest) []kmsg.DescribeQuorumResponseTopic {
	topics := make([]kmsg.DescribeQuorumResponseTopic, len(req.Topics))
	for i := range req.Topics {
		topics[i].Topic = req.Topics[i].Topic
		for _, asked := range req.Topics[i].Partitions {
			p := kmsg.NewDescribeQuorumResponseTopicPartition()
			p.Partition, p.ErrorCode = asked.Partition, kerr.UnknownTopicOrPartition.Code
			topics[i].Partitions = append(topics[i].Partitions, p)
		}
	}
	return topics
}
