package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
)

// An Undeleted is a partition whose deleted records are to be made readable again, or were.
type Undeleted struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Before    int64  `json:"before" doc:"log start offset before the undelete"`
	After     int64  `json:"after" doc:"log start offset after the undelete"`
	Oldest    int64  `json:"oldest" doc:"log start offset that a longer retention would allow; at most after"`
}

// An UndeletePlan says which records of a topic can be made readable again.
type UndeletePlan struct {
	Partitions []Undeleted   // that gain records, in ascending order
	Grace      time.Duration // ottla.remote.delete.delay.ms; 0 also if no leader has responded
	// Refused joins the errors of the other partitions. One whose records retention would delete
	// again has an error; one without deleted records has none.
	Refused error

	topic string
	// since is the time of the oldest deletion to take back; zero for all. It is not a duration, so
	// that a slow confirmation or a retry selects the same deletions.
	since time.Time
}

// PlanUndelete asks the leaders of a topic with tiered storage which deleted records they still
// have. only selects partitions; empty is all. within selects deletions of at most that age; 0 is
// all. It returns an error if the topic lacks a selected partition.
func PlanUndelete(ctx context.Context, c *Cluster, topic kadm.TopicDetail, only []int32, within time.Duration) (UndeletePlan, error) {
	plan := UndeletePlan{topic: topic.Topic}
	for _, p := range only {
		if _, ok := topic.Partitions[p]; !ok {
			return plan, Failed(fmt.Sprintf("undelete %s:%d", topic.Topic, p), kerr.UnknownTopicOrPartition, "", "see: "+quote.Command("ottla topic describe", "", topic.Topic))
		}
	}
	if len(only) == 0 {
		only = topic.Partitions.Numbers()
	}
	if within > 0 {
		plan.since = time.Now().Add(-within)
	}
	outcomes := c.undelete(ctx, &plan, only, true)
	for _, o := range outcomes {
		plan.Grace = max(plan.Grace, o.grace)
	}
	plan.Partitions, plan.Refused = sortOutUndeleted(plan.topic, outcomes)
	return plan, nil
}

// Undelete makes the records of a plan readable again. It returns the partitions that have gained
// records, and the joined errors of the others in plan.Partitions. After a timeout a partition may
// be undeleted all the same.
func Undelete(ctx context.Context, c *Cluster, plan UndeletePlan) ([]Undeleted, error) {
	var partitions []int32
	for _, p := range plan.Partitions {
		partitions = append(partitions, p.Partition)
	}
	outcomes := c.undelete(ctx, &plan, partitions, false)
	for _, planned := range plan.Partitions {
		o := outcomes[planned.Partition]
		o.Before = max(o.Before, planned.Before) // an attempt whose response was lost may have lowered it
		if o.err == nil && o.Oldest == o.Before {
			o.err = errGraceOver
		}
		outcomes[planned.Partition] = o
	}
	return sortOutUndeleted(plan.topic, outcomes)
}

// UndeleteRetentionHint says how to bring back records that a topic's retention does not keep.
func UndeleteRetentionHint(topic string) string {
	return "raise retention.ms or retention.bytes within the grace time, and undelete again; see: " + quote.Command("ottla config get topic", "", topic)
}

// GraceTime returns those of some topics that have tiered storage, and for how long their records
// are kept after a deletion. It returns no topics if there is no grace time, or if the brokers do
// not tell this client.
func (c *Cluster) GraceTime(ctx context.Context, topics ...string) (tiered []string, grace time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, c.wait)
	defer cancel()
	for some := range slices.Chunk(topics, TopicsPerRequest) {
		configs, _ := c.admin.DescribeTopicConfigs(ctx, some...) // an error leaves topics out
		for _, topic := range configs {
			if slices.ContainsFunc(topic.Configs, func(s kadm.Config) bool {
				return s.Key == "remote.storage.enable" && strings.EqualFold(s.MaybeValue(), "true")
			}) {
				tiered = append(tiered, topic.Name)
			}
		}
	}
	if len(tiered) == 0 {
		return nil, 0
	}
	answer, err := c.client.Request(ctx, &protocol.UndeleteRecordsRequest{Topic: tiered[0], ValidateOnly: true})
	if resp, ok := answer.(*protocol.UndeleteRecordsResponse); err == nil && ok && resp.GraceMs > 0 {
		return tiered, time.Duration(resp.GraceMs) * time.Millisecond
	}
	return nil, 0
}

var (
	errNotRetained = errors.New("the topic's retention would delete the records again")
	errGraceOver   = errors.New("the grace time of the records has just ended")
)

// An undeleteOutcome is the result of the last attempt for a partition.
type undeleteOutcome struct {
	Undeleted
	grace   time.Duration
	err     error
	message string // explains err; may be empty
}

func (o undeleteOutcome) isRetriable() bool {
	return o.err != nil && (kerr.IsRetriable(o.err) || isSilent(o.err))
}

// undelete returns an outcome for each partition. It retries, as after a change of leader, until no
// partition has been completed for the cluster's timeout.
func (c *Cluster) undelete(ctx context.Context, plan *UndeletePlan, partitions []int32, validateOnly bool) map[int32]undeleteOutcome {
	outcomes, pending := map[int32]undeleteOutcome{}, slices.Clone(partitions)
	backoff := sleep.Backoff{Min: 100 * time.Millisecond, Max: time.Second}
	for progress := time.Now(); ; {
		req := protocol.UndeleteRecordsRequest{Topic: plan.topic, Partitions: pending, ValidateOnly: validateOnly, TimeoutMs: c.timeoutMs()}
		if !plan.since.IsZero() {
			req.WithinMs = max(time.Since(plan.since).Milliseconds(), 1)
		}
		for _, o := range c.undeleteAtLeaders(ctx, req) {
			if outcomes[o.Partition] = o; !o.isRetriable() {
				progress = time.Now()
			}
		}
		pending = slices.DeleteFunc(pending, func(p int32) bool { return !outcomes[p].isRetriable() })
		if len(pending) == 0 || time.Since(progress) >= c.timeout || backoff.Wait(ctx) != nil {
			return outcomes
		}
	}
}

// undeleteAtLeaders splits a request by the current leaders, and sends the parts concurrently.
func (c *Cluster) undeleteAtLeaders(ctx context.Context, req protocol.UndeleteRecordsRequest) []undeleteOutcome {
	ctx, cancel := context.WithTimeout(ctx, c.timeout+c.wait) // a leader that times out says why
	defer cancel()
	byLeader, err := c.splitByLeader(ctx, req.Topic, req.Partitions)
	if err != nil {
		return failedUndeletes(req.Partitions, err, "")
	}
	outcomes := make([][]undeleteOutcome, len(byLeader))
	var sending sync.WaitGroup
	for i, leader := range slices.Sorted(maps.Keys(byLeader)) {
		part := req
		part.Partitions = byLeader[leader]
		sending.Go(func() { outcomes[i] = c.undeleteAt(ctx, leader, &part) })
	}
	sending.Wait()
	return slices.Concat(outcomes...)
}

// splitByLeader groups partitions by their leader, which is -1 if there is none. It does not use
// kadm, whose metadata is cached for seconds.
func (c *Cluster) splitByLeader(ctx context.Context, topic string, partitions []int32) (map[int32][]int32, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	leaderOf := map[int32]int32{}
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return nil, err
		}
		for _, p := range t.Partitions {
			leaderOf[p.Partition] = p.Leader
		}
	}
	byLeader := map[int32][]int32{}
	for _, p := range partitions {
		leader, ok := leaderOf[p]
		if !ok {
			leader = -1
		}
		byLeader[leader] = append(byLeader[leader], p)
	}
	return byLeader, nil
}

func (c *Cluster) undeleteAt(ctx context.Context, leader int32, req *protocol.UndeleteRecordsRequest) (outcomes []undeleteOutcome) {
	if leader < 0 {
		return failedUndeletes(req.Partitions, kerr.LeaderNotAvailable, "")
	}
	broker := c.client.Broker(int(leader))
	answer, err := broker.Request(ctx, req)
	if err != nil && !isSilent(err) && LacksAPI(ctx, c.client, broker, protocol.UndeleteRecordsKey) {
		return failedUndeletes(req.Partitions, kerr.UnsupportedVersion,
			fmt.Sprintf("the leader, broker %d, runs Apache Kafka, and cannot undelete", leader))
	}
	if err != nil {
		return failedUndeletes(req.Partitions, err, "")
	}
	resp := answer.(*protocol.UndeleteRecordsResponse)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return failedUndeletes(req.Partitions, err, resp.ErrorMessage)
	}
	for _, p := range resp.Partitions {
		outcomes = append(outcomes, undeleteOutcome{
			Undeleted: Undeleted{Topic: req.Topic, Partition: p.Partition, Before: p.PreviousStartOffset, After: p.LogStartOffset, Oldest: p.OldestOffset},
			grace:     time.Duration(resp.GraceMs) * time.Millisecond, err: kerr.ErrorForCode(p.ErrorCode), message: p.ErrorMessage,
		})
	}
	return outcomes
}

func failedUndeletes(partitions []int32, err error, message string) (outcomes []undeleteOutcome) {
	for _, p := range partitions {
		outcomes = append(outcomes, undeleteOutcome{Undeleted: Undeleted{Partition: p}, err: err, message: message})
	}
	return outcomes
}

// sortOutUndeleted returns the partitions that gain records, and one error for each cause by which
// others do not.
func sortOutUndeleted(topic string, outcomes map[int32]undeleteOutcome) (gained []Undeleted, err error) {
	byCause := map[string][]undeleteOutcome{}
	for _, p := range slices.Sorted(maps.Keys(outcomes)) {
		o := outcomes[p]
		if o.err == nil && o.Oldest < o.After && o.After == o.Before {
			o.err = errNotRetained
		}
		if o.err != nil {
			cause := o.err.Error() + o.message
			byCause[cause] = append(byCause[cause], o)
		} else if o.After < o.Before {
			gained = append(gained, o.Undeleted)
		}
	}
	var errs []error
	for _, cause := range slices.Sorted(maps.Keys(byCause)) {
		errs = append(errs, undeleteFailed(topic, byCause[cause]))
	}
	return gained, errors.Join(errs...)
}

// undeleteFailed returns the error of partitions that have failed for the same cause.
func undeleteFailed(topic string, failed []undeleteOutcome) error {
	var ids []string
	var offsets int64
	for _, o := range failed {
		ids, offsets = append(ids, strconv.Itoa(int(o.Partition))), offsets+o.After-o.Oldest
	}
	what, err, message, hint := topic+":"+strings.Join(ids, ","), failed[0].err, failed[0].message, ""
	switch {
	case errors.Is(err, errNotRetained):
		what, hint = humanize.Plural(offsets, "record")+" of "+what, UndeleteRetentionHint(topic)
	case errors.Is(err, kerr.PolicyViolation):
		message, hint = "the topic has no tiered storage, so its deletions are permanent", "only topics with remote.storage.enable=true have a grace time"
	case errors.Is(err, kerr.UnsupportedVersion):
		hint = "topics with tiered storage have a grace time once all brokers run ottla; see: ottla broker list"
	case failed[0].isRetriable():
		hint = "try again; see: ottla cluster health"
	}
	return Failed("undelete "+what, err, message, hint)
}
