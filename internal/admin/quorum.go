package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/observe/health"
	"ottla/internal/protocol/records"
)

// A QuorumReplica is a controller or broker that follows the metadata log.
type QuorumReplica struct {
	ID           int32      `json:"id"`
	DirectoryID  string     `json:"directory_id"`
	Role         string     `json:"role" doc:"leader, follower or observer"`
	Replaced     bool       `json:"replaced,omitempty" doc:"the node has followed the log with another directory since"`
	LogEndOffset int64      `json:"log_end_offset"`
	Lag          int64      `json:"lag" doc:"records behind the leader"`
	LastFetch    *time.Time `json:"last_fetch" doc:"null if unknown"`
	LastCaughtUp *time.Time `json:"last_caught_up" doc:"null if unknown"`
}

// A QuorumStatus is the state of the metadata quorum.
type QuorumStatus struct {
	Leader        int32           `json:"leader"`
	Epoch         int32           `json:"epoch"`
	HighWatermark int64           `json:"high_watermark"`
	Replicas      []QuorumReplica `json:"replicas"`

	Listeners map[int32]kmsg.DescribeQuorumResponseNodeListener `json:"-"` // of the controllers, by id
}

// Controller returns the id of the active controller, or -1 if none is known. The metadata
// that clients get do not tell: they name any broker, since each passes requests on.
func (c *Cluster) Controller(ctx context.Context) int32 {
	id, _ := c.activeController(ctx)
	return id
}

// activeController is like Controller, and also returns why none is known.
func (c *Cluster) activeController(ctx context.Context) (int32, error) {
	if c.unheard > 0 {
		return -1, errors.New(health.NobodyLeads) //nolint:staticcheck // as health words it
	}
	ctx, cancel := context.WithTimeout(ctx, c.wait)
	defer cancel()
	s, err := c.Quorum(ctx)
	if err != nil {
		return -1, err
	}
	return s.Leader, nil
}

// A slowRequest is one that franz-go sends on its connection for requests that have a timeout. A
// broker holds DescribeQuorum for as long as there is no active controller. On the usual connection
// all later responses would wait for it, and the broker would look unresponsive.
type slowRequest struct{ kmsg.AdminRequest }

func (slowRequest) Timeout() int32   { return 0 }
func (slowRequest) SetTimeout(int32) {}

// Quorum describes the controllers that decide, and who follows the metadata log.
func (c *Cluster) Quorum(ctx context.Context) (QuorumStatus, error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	t := kmsg.NewDescribeQuorumRequestTopic()
	t.Topic = records.MetadataTopic
	t.Partitions = append(t.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, t)
	answer, err := c.client.Request(ctx, slowRequest{req})
	resp, _ := answer.(*kmsg.DescribeQuorumResponse)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if timedOut(err) || errors.Is(err, kerr.RequestTimedOut) { // the broker waits for an active controller
		return QuorumStatus{}, Failed("describe the quorum", err, "", majorityHint)
	}
	if err != nil {
		return QuorumStatus{}, Failed("describe the quorum", err, "", "")
	}
	return quorumStatus(resp)
}

func quorumStatus(resp *kmsg.DescribeQuorumResponse) (QuorumStatus, error) {
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return QuorumStatus{}, errors.New("describe the quorum: the response has no metadata partition")
	}
	p := resp.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
		return QuorumStatus{}, Failed("describe the quorum", err, deref(p.ErrorMessage), "")
	}
	s := QuorumStatus{Leader: p.LeaderID, Epoch: p.LeaderEpoch, HighWatermark: p.HighWatermark, Replicas: []QuorumReplica{},
		Listeners: map[int32]kmsg.DescribeQuorumResponseNodeListener{}}
	for _, n := range resp.Nodes {
		for _, l := range n.Listeners {
			s.Listeners[n.NodeID] = l
		}
	}
	var end int64
	add := func(list []kmsg.DescribeQuorumResponseTopicPartitionReplicaState, role string) {
		for _, r := range list {
			q := QuorumReplica{ID: r.ReplicaID, DirectoryID: ID(r.ReplicaDirectoryID), Role: role, LogEndOffset: r.LogEndOffset,
				LastFetch: timeOf(r.LastFetchTimestamp), LastCaughtUp: timeOf(r.LastCaughtUpTimestamp)}
			if r.ReplicaID == p.LeaderID && role == "follower" {
				q.Role, end = "leader", r.LogEndOffset
			}
			s.Replicas = append(s.Replicas, q)
		}
	}
	add(p.CurrentVoters, "follower")
	add(p.Observers, "observer")
	for i := range s.Replicas {
		s.Replicas[i].Lag = max(end-s.Replicas[i].LogEndOffset, 0)
		s.Replicas[i].Replaced = slices.ContainsFunc(s.Replicas, s.Replicas[i].isReplacedBy)
	}
	return s, nil
}

// isReplacedBy reports whether o is the same node with another directory, and was heard of later.
func (r QuorumReplica) isReplacedBy(o QuorumReplica) bool {
	return o.ID == r.ID && o.DirectoryID != r.DirectoryID && r.Role != "leader" &&
		o.LastFetch != nil && (r.LastFetch == nil || o.LastFetch.After(*r.LastFetch))
}

// voterSilence is how long a controller may not have fetched the metadata log before it is missing.
// Apache's wait up to 2 s for news.
const voterSilence = 10 * time.Second

// problems returns those of the controllers that vote.
func (s *QuorumStatus) problems(now time.Time) []health.Problem {
	var f health.Facts
	var asked *time.Time // when the leader answered, by its own clock
	for _, r := range s.Replicas {
		if r.Role == "leader" {
			asked = r.LastFetch
		}
	}
	for _, r := range s.Replicas {
		if r.Role == "observer" {
			continue
		}
		f.Voters++
		heard := cmp.Or(r.LastFetch, r.LastCaughtUp) // older builds leave out the first now and then
		if asked != nil && (heard == nil || asked.Sub(*heard) > voterSilence) {
			f.Missing = append(f.Missing, r.ID)
		}
	}
	problems := health.Problems(f)
	for i := range problems {
		problems[i].Since = now
	}
	return problems
}

// timeOf returns a time that Kafka has in milliseconds since 1970; nil if that is negative.
func timeOf(ms int64) *time.Time {
	if ms < 0 {
		return nil
	}
	return new(time.UnixMilli(ms).UTC())
}

// Follower returns the directory with which a controller follows the log without a vote. If it has
// followed with several, that is the one which was heard of last.
func (s *QuorumStatus) Follower(id int32) (directory uuid.UUID, err error) {
	var last time.Time
	for _, r := range s.Replicas {
		if r.ID != id || r.Role != "observer" || r.LastFetch == nil || r.LastFetch.Before(last) {
			continue
		}
		if directory, err = uuid.Parse(r.DirectoryID); err != nil {
			return directory, err
		}
		last = *r.LastFetch
	}
	if directory.IsZero() {
		if slices.ContainsFunc(s.Replicas, func(r QuorumReplica) bool { return r.ID == id && r.Role != "observer" }) {
			return directory, errAlreadyVoter
		}
		return directory, errors.New("no such node is an observer of the quorum")
	}
	return directory, nil
}
