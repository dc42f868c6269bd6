package admin

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
)

// What leaders have is what the brokers themselves say of the partitions that they lead. Metadata
// can be out of date, while a majority of the controllers is gone. Apache's brokers say nothing.
type leaders struct {
	partitions map[topicpartition.ByName]leadership
	silent     map[int32]bool                    // brokers that do not answer
	unopened   map[topicpartition.ByName][]int32 // the brokers that cannot open their replica
	adding     additions                         // only if one of the brokers is Apache's
}

// A leadership is what a leader says of its followers.
type leadership struct {
	leader int32
	protocol.DescribeReplicasResponsePartition
}

// leaders asks brokers about the partitions of some topics, or of all.
func (c *Cluster) leaders(ctx context.Context, brokers []int32, topics ...string) *leaders {
	limited, cancel := context.WithTimeout(ctx, c.wait)
	defer cancel()
	answers := make([]*protocol.DescribeReplicasResponse, len(brokers))
	errs := make([]error, len(brokers))
	var asking sync.WaitGroup
	for i, id := range brokers {
		asking.Go(func() {
			answer, err := c.client.Broker(int(id)).Request(limited, &protocol.DescribeReplicasRequest{Topics: topics})
			if errs[i] = err; err == nil {
				answers[i] = answer.(*protocol.DescribeReplicasResponse)
			}
		})
	}
	asking.Wait()
	l := &leaders{partitions: map[topicpartition.ByName]leadership{}, silent: map[int32]bool{}, unopened: map[topicpartition.ByName][]int32{}}
	for i, id := range brokers {
		if errs[i] != nil {
			l.silent[id] = isSilent(errs[i])
			continue
		}
		c.deniedDescribe = new(answers[i].ErrorCode == kerr.ClusterAuthorizationFailed.Code)
		if kerr.ErrorForCode(answers[i].ErrorCode) == nil {
			c.unheard = max(c.unheard, time.Duration(answers[i].UnheardMs)*time.Millisecond)
			l.add(id, answers[i])
		}
	}
	if c.unheard == 0 && slices.ContainsFunc(errs, func(err error) bool { return err != nil && !isSilent(err) }) {
		l.adding = c.additions(ctx)
	}
	return l
}

// isSilent reports whether a broker did not answer. Else it answered that it does not know the
// question.
func isSilent(err error) bool {
	return kgo.IsRetryableBrokerErr(err) || errors.Is(err, context.DeadlineExceeded) || errors.As(err, new(*net.OpError))
}

func (s *leaders) add(broker int32, answer *protocol.DescribeReplicasResponse) {
	for _, tp := range answer.Unopened {
		s.unopened[tp] = append(s.unopened[tp], broker)
	}
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			tp := topicpartition.ByName{Topic: t.Topic, Partition: p.Partition}
			if known, ok := s.partitions[tp]; !ok || known.LeaderEpoch < p.LeaderEpoch {
				s.partitions[tp] = leadership{broker, p}
			}
		}
	}
}

// correct takes over what a partition's leader says of it.
func (s *leaders) correct(p *Partition) {
	tp := topicpartition.ByName{Topic: p.Topic, Partition: p.Partition}
	l, ok := s.partitions[tp]
	p.Silent = !ok && s.silent[p.Leader]
	p.Offline = filled(slices.Concat(p.Offline, without(s.unopened[tp], p.Offline)))
	p.Adding = filled(s.adding[tp])
	if !ok || l.LeaderEpoch < p.LeaderEpoch {
		if len(p.Replicas) == 1 && p.Leader >= 0 && !p.Silent {
			p.Lag = 0
		}
		return
	}
	p.Leader, p.LeaderEpoch, p.Lag, p.In, p.Out = l.leader, l.LeaderEpoch, 0, l.In, l.Out
	inSync := map[int32]bool{l.leader: true}
	for _, f := range l.Followers {
		inSync[f.BrokerID] = f.InSync
		p.Lag = max(p.Lag, f.Lag)
		if f.Adding && !slices.Contains(p.Adding, f.BrokerID) {
			p.Adding = append(p.Adding, f.BrokerID)
		}
	}
	p.ISR = slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return !inSync[id] })
}

// corrected returns a partition of the metadata with what the brokers say of it. It has no offsets.
func (s *leaders) corrected(d kadm.PartitionDetail) Partition {
	p := Partition{Topic: d.Topic, Partition: d.Partition, Leader: d.Leader, LeaderEpoch: d.LeaderEpoch, Replicas: d.Replicas, ISR: d.ISR}
	s.correct(&p)
	return p
}

// byTopic adds up what leaders say of the partitions of each topic: what remote storage has, and
// what clients write and read.
func (s *leaders) byTopic() map[string]protocol.DescribeReplicasResponsePartition {
	sums := map[string]protocol.DescribeReplicasResponsePartition{}
	for p, l := range s.partitions {
		sum := sums[p.Topic]
		sum.RemoteBytes, sum.In, sum.Out = sum.RemoteBytes+l.RemoteBytes, sum.In+l.In, sum.Out+l.Out
		sums[p.Topic] = sum
	}
	return sums
}

// diskBytes returns by topic what its replicas take on the disks of all brokers that answer.
func (c *Cluster) diskBytes(ctx context.Context, topics []kadm.TopicDetail) map[string]int64 {
	wanted := kadm.TopicsSet{}
	for _, t := range topics {
		wanted.Add(t.Topic, t.Partitions.Numbers()...)
	}
	sizes := map[string]int64{}
	if len(wanted) == 0 || c.wasDeniedDescribe() {
		return sizes // nothing asked for is everything
	}
	c.eachReplica(ctx, wanted, func(p kadm.DescribedLogDirPartition) { sizes[p.Topic] += p.Size })
	return sizes
}

// lags returns the most records that any replica on each broker lacks.
func (s *leaders) lags() map[int32]int64 {
	lags := map[int32]int64{}
	for _, l := range s.partitions {
		for _, f := range l.Followers {
			lags[f.BrokerID] = max(lags[f.BrokerID], f.Lag)
		}
	}
	return lags
}

// Partitions lists the partitions of topics, as their leaders say, sorted by topic and number.
// min.insync.replicas is known where replicas are missing.
func (c *Cluster) Partitions(ctx context.Context, topics []kadm.TopicDetail) []Partition {
	rows := Offsets(ctx, c.admin, topics)
	if len(rows) == 0 {
		return rows
	}
	var brokers []int32
	var names, missing []string
	for _, t := range topics {
		names = append(names, t.Topic)
	}
	for _, p := range rows {
		// A follower that is out of sync may be unable to open its replica.
		for _, id := range append(without(without(p.Replicas, p.ISR), p.Offline), p.Leader) {
			if id >= 0 && !slices.Contains(brokers, id) {
				brokers = append(brokers, id)
			}
		}
	}
	s := c.leaders(ctx, brokers, names...)
	for i := range rows {
		s.correct(&rows[i])
		if p := &rows[i]; len(p.ISR) < len(p.Replicas) {
			missing = append(missing, p.Topic)
		}
	}
	minISR := Numbers(ctx, c.admin, "min.insync.replicas", slices.Compact(missing)...)
	for i := range rows {
		rows[i].MinISR = minISR[rows[i].Topic]
	}
	return rows
}

// Numbers returns a setting that is a number by topic, as far as it can be found out.
func Numbers(ctx context.Context, adm *kadm.Client, key string, topics ...string) map[string]int {
	out := map[string]int{}
	for some := range slices.Chunk(topics, TopicsPerRequest) {
		configs, _ := adm.DescribeTopicConfigs(ctx, some...)
		for _, resource := range configs {
			for _, s := range resource.Configs {
				if s.Key != key {
					continue
				}
				if n, err := strconv.Atoi(s.MaybeValue()); err == nil {
					out[resource.Name] = n
				}
			}
		}
	}
	return out
}
