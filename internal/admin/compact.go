package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/base/sleep"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
)

// A Compacted is a partition of which all copies are compacted.
type Compacted struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Offset    int64   `json:"offset" doc:"below it each key has only its last record"`
	Replicas  []int32 `json:"replicas"`
	Tiered    bool    `json:"tiered" doc:"the object store is compacted too"`
}

// A CompactionStalledError says what the partitions that are not done were waiting for.
type CompactionStalledError struct {
	Topic string
	For   time.Duration
	Waits []string
}

func (e *CompactionStalledError) Error() string {
	return fmt.Sprintf("compact %s: no progress for %s: %s", e.Topic, humanize.Duration(e.For), strings.Join(e.Waits, "; "))
}

// Compact has all records that a topic has now compacted, on each replica and in the object store.
// only selects partitions; empty is all. It returns those that are done, in ascending order, also
// with an error. The brokers continue with the others when they can.
//
// It removes only what the topic's settings let compaction remove at any time, so it has no plan.
// progress is told what the partitions wait for. Compact waits for as long as any broker works on
// them. After the time patience without that, the error is a [*CompactionStalledError].
func Compact(ctx context.Context, c *Cluster, topic kadm.TopicDetail, only []int32, patience time.Duration, progress func(waits []string)) (done []Compacted, err error) {
	if len(only) == 0 {
		only = topic.Partitions.Numbers()
	}
	job := compaction{Cluster: c, topic: topic.Topic, topicID: uuid.UUID(topic.ID), pending: map[int32]*compactionGoal{}}
	for _, p := range only {
		if _, ok := topic.Partitions[p]; !ok {
			return nil, Failed(fmt.Sprintf("compact %s:%d", topic.Topic, p), kerr.UnknownTopicOrPartition, "", "see: "+quote.Command("ottla topic describe", "", topic.Topic))
		}
		job.pending[p] = &compactionGoal{Compacted: Compacted{Topic: topic.Topic, Partition: p, Offset: -1}, leader: -1, epoch: -1, begun: map[int32]bool{}}
	}
	backoff := sleep.Backoff{Min: 20 * time.Millisecond, Max: 500 * time.Millisecond}
	for lastWork := time.Now(); err == nil; err = backoff.Wait(ctx) {
		job.waits, job.working = map[string][]int32{}, false
		if err = job.poll(ctx); err != nil {
			break
		}
		done = append(done, job.advance()...)
		switch {
		case len(job.pending) == 0:
			return sortCompacted(done), nil
		case job.working:
			lastWork = time.Now()
		case time.Since(lastWork) >= patience:
			return sortCompacted(done), &CompactionStalledError{topic.Topic, patience, job.sentences()}
		}
		progress(job.sentences())
	}
	return sortCompacted(done), err
}

func sortCompacted(done []Compacted) []Compacted {
	slices.SortFunc(done, func(a, b Compacted) int { return cmp.Compare(a.Partition, b.Partition) })
	return done
}

// A compaction is the state of [Compact].
type compaction struct {
	*Cluster
	topic   string
	topicID uuid.UUID
	pending map[int32]*compactionGoal

	// The result of the last poll.
	waits   map[string][]int32 // the partitions, by the rest of their sentence
	working bool
}

// A compactionGoal is a partition that is not done. Its Offset is the high watermark in the leader
// epoch, or -1. A former leader may tell too low a one, but then not all replicas have its epoch.
type compactionGoal struct {
	Compacted
	leader, epoch int32
	begun         map[int32]bool // the brokers that have accepted a request
	copyTo        int64          // the highest CopyTo of the followers
	atStore       bool           // all disks were done in the poll before
	done          []int32        // the replicas that are, in the last poll
}

// poll asks all replicas of the pending partitions once. Its errors are final.
func (j *compaction) poll(ctx context.Context) error {
	up, err := j.refresh(ctx)
	if up == nil {
		return err
	}
	if err := j.findOffsets(ctx); err != nil {
		return err
	}
	requests := map[int32]*protocol.CompactRecordsRequest{}
	for _, g := range j.pending {
		for _, id := range g.Replicas {
			if !up[id] {
				j.wait(g.Partition, "on broker %d waits for the broker, which is down", id)
			} else if g.Offset >= 0 {
				requests[id] = cmp.Or(requests[id], &protocol.CompactRecordsRequest{Topic: j.topic, TopicID: j.topicID})
				requests[id].Partitions = append(requests[id].Partitions, g.requestTo(id))
			}
		}
	}
	return sendEach(ctx, j.Cluster, requests, func(id int32, answer kmsg.Response, err error) error {
		if err != nil && !isSilent(err) && LacksAPI(ctx, j.client, j.client.Broker(int(id)), protocol.CompactRecordsKey) {
			return Failed("compact "+j.topic, kerr.UnsupportedVersion, fmt.Sprintf("broker %d runs Apache Kafka or an older ottla, and cannot compact on request", id),
				"upgrade it, or lower the topic's max.compaction.lag.ms; see: ottla broker list")
		}
		resp, _ := answer.(*protocol.CompactRecordsResponse)
		if err == nil {
			if err = kerr.ErrorForCode(resp.ErrorCode); err != nil && !kerr.IsRetriable(err) {
				return Failed("compact "+j.topic, err, resp.ErrorMessage, "")
			}
		}
		if err != nil {
			for _, p := range requests[id].Partitions {
				j.wait(p.Partition, "on broker %d waits for a response: %s", id, WhereAndWhy(err))
			}
			return nil
		}
		for _, p := range resp.Partitions {
			j.note(id, p)
		}
		return nil
	})
}

func (g *compactionGoal) requestTo(broker int32) protocol.CompactRecordsRequestPartition {
	p := protocol.CompactRecordsRequestPartition{Partition: g.Partition, LeaderEpoch: g.epoch, Replicas: g.Replicas, Offset: g.Offset, Again: !g.begun[broker]}
	if p.Store = broker == g.leader && g.atStore; broker == g.leader && !g.atStore {
		p.Offset = max(p.Offset, g.copyTo)
	}
	return p
}

// note takes in what a broker has said of its replica.
func (j *compaction) note(broker int32, p protocol.CompactRecordsResponsePartition) {
	g := j.pending[p.Partition]
	if g == nil {
		return
	}
	g.begun[broker], g.Tiered, j.working = g.begun[broker] || p.Changed, g.Tiered || p.Tiered, j.working || p.Working
	if broker != g.leader {
		g.copyTo = max(g.copyTo, p.CopyTo)
	}
	switch {
	case p.Done:
		g.done = append(g.done, broker)
	case broker == g.leader && g.atStore:
		j.wait(p.Partition, "in the object store waits for %s", p.WaitsFor)
	default:
		j.wait(p.Partition, "on broker %d waits for %s", broker, p.WaitsFor)
	}
}

// advance draws the conclusions from a poll, and returns the partitions that are done now.
func (j *compaction) advance() (done []Compacted) {
	for id, g := range j.pending {
		isBehind := func(broker int32) bool { return broker != g.leader && !slices.Contains(g.done, broker) }
		switch {
		case slices.ContainsFunc(g.Replicas, isBehind):
			g.atStore = false
		case !slices.Contains(g.done, g.leader):
		case g.atStore || !g.Tiered:
			done, j.working = append(done, g.Compacted), true
			delete(j.pending, id)
		default:
			g.atStore = true
			j.wait(id, "in the object store waits for its compaction")
		}
		g.done = nil
	}
	return done
}

// refresh updates the leaders and replicas, and returns the brokers that are up. It returns none if
// there is no metadata.
func (j *compaction) refresh(ctx context.Context) (up map[int32]bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, j.timeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest() // not kadm, whose metadata is cached for seconds
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &j.topic}}
	resp, err := req.RequestWith(ctx, j.client)
	if err != nil {
		for id := range j.pending {
			j.wait(id, "waits for the metadata: %s", WhereAndWhy(err))
		}
		return nil, nil
	}
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return nil, Failed("compact "+j.topic, err, "", "")
		}
		if t.TopicID != j.topicID {
			return nil, Failed("compact "+j.topic, kerr.UnknownTopicID, "the topic was deleted and created again", "")
		}
		for _, p := range t.Partitions {
			g := j.pending[p.Partition]
			if g == nil || p.LeaderEpoch < g.epoch {
				continue
			}
			if p.LeaderEpoch > g.epoch {
				g.Offset, g.copyTo, g.atStore = -1, 0, false
			}
			g.leader, g.epoch, g.Replicas = p.Leader, p.LeaderEpoch, p.Replicas
		}
	}
	up = map[int32]bool{}
	for _, b := range resp.Brokers {
		up[b.NodeID] = true
	}
	return up, nil
}

// findOffsets asks the leaders for the offsets that the goals lack. Its errors are final.
func (j *compaction) findOffsets(ctx context.Context) error {
	const latest = -1
	requests := map[int32]*kmsg.ListOffsetsRequest{}
	for _, g := range j.pending {
		if g.leader < 0 {
			j.wait(g.Partition, "waits for a leader")
		} else if g.Offset < 0 {
			requests[g.leader] = cmp.Or(requests[g.leader], &kmsg.ListOffsetsRequest{ReplicaID: -1, TimeoutMillis: j.timeoutMs(), Topics: []kmsg.ListOffsetsRequestTopic{{Topic: j.topic}}})
			t := &requests[g.leader].Topics[0]
			t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: g.Partition, CurrentLeaderEpoch: g.epoch, Timestamp: latest})
		}
	}
	return sendEach(ctx, j.Cluster, requests, func(id int32, answer kmsg.Response, err error) error {
		if err != nil {
			for _, p := range requests[id].Topics[0].Partitions {
				j.wait(p.Partition, "on broker %d waits for a response: %s", id, WhereAndWhy(err))
			}
			return nil
		}
		for _, t := range answer.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				switch g, err := j.pending[p.Partition], kerr.ErrorForCode(p.ErrorCode); {
				case errors.Is(err, kerr.TopicAuthorizationFailed):
					return Failed("compact "+j.topic, err, "", "")
				case err != nil:
					j.wait(p.Partition, "on broker %d waits for its end offset: %s", id, ErrorName(err))
				case g != nil:
					g.Offset = p.Offset
				}
			}
		}
		return nil
	})
}

// sendEach sends brokers their requests at the same time. Then it calls take with each outcome, in
// the order of their ids, until that returns an error.
func sendEach[R kmsg.Request](ctx context.Context, c *Cluster, requests map[int32]R, take func(int32, kmsg.Response, error) error) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	ids := slices.Sorted(maps.Keys(requests))
	answers, errs := make([]kmsg.Response, len(ids)), make([]error, len(ids))
	var sending sync.WaitGroup
	for i, id := range ids {
		sending.Go(func() { answers[i], errs[i] = c.client.Broker(int(id)).Request(ctx, requests[id]) })
	}
	sending.Wait()
	for i, id := range ids {
		if err := take(id, answers[i], errs[i]); err != nil {
			return err
		}
	}
	return nil
}

func (j *compaction) wait(partition int32, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	j.waits[text] = append(j.waits[text], partition)
}

// sentences returns the waits of the last poll, each with its partitions.
func (j *compaction) sentences() (all []string) {
	const most = 10
	for _, text := range slices.Sorted(maps.Keys(j.waits)) {
		all = append(all, fmt.Sprintf("%s:%s %s", j.topic, humanize.JoinIDs(slices.Sorted(slices.Values(j.waits[text])), ","), text))
	}
	if len(all) > most {
		all = append(all[:most], fmt.Sprintf("and %d more", len(all)-most))
	}
	return all
}
