package admin

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
)

// An UncleanElectionPlan says which replicas an unclean election is to choose.
//
// The controller elects the first replica that runs. Another replica may have more records, and
// would truncate them. So the replica with the best log is put first for the election.
type UncleanElectionPlan struct {
	set kadm.TopicsSet

	// The replica orders for the election and from before it, of the partitions where they differ.
	bestFirst, original kadm.AlterPartitionAssignmentsReq
}

// An UncleanElection is the result of [ElectUnclean].
type UncleanElection struct {
	Partitions []Election // as [ElectPreferred] returns them
	RestoreErr error      // why the original replica order, and so the preferred leader, is not back
}

// PlanUncleanElection finds the running replica with the best log for each partition in set that
// has no leader; nil is all partitions. It skips partitions that are being reassigned. Apache
// Kafka's brokers do not report the log ends of followers, so their replica order stays.
//
// The plan is outdated as soon as a broker starts or stops: apply it at once.
func PlanUncleanElection(ctx context.Context, c *Cluster, set kadm.TopicsSet) (UncleanElectionPlan, error) {
	offline, err := offlinePartitions(ctx, c, set)
	if err != nil {
		return UncleanElectionPlan{}, Failed(findingBestReplicas, err, "", "")
	}
	ends := replicaLogEnds(ctx, c, offline)
	plan := UncleanElectionPlan{set: set}
	for _, p := range offline {
		if order := bestFirst(p, ends); order != nil {
			plan.bestFirst.Assign(p.Topic, p.Partition, order)
			plan.original.Assign(p.Topic, p.Partition, p.Replicas)
		}
	}
	return plan, nil
}

const findingBestReplicas = "find the replicas with the most records"

// ElectUnclean elects the planned leaders, and then restores the replica order. Records that only
// stopped replicas have are lost. The error is as that of [ElectPreferred].
func ElectUnclean(ctx context.Context, c *Cluster, plan UncleanElectionPlan) (result UncleanElection, err error) {
	if len(plan.bestFirst) > 0 {
		if _, err := c.admin.AlterPartitionAssignments(ctx, plan.bestFirst); err != nil {
			return result, Failed(findingBestReplicas, err, "", "")
		}
	}
	result.Partitions, err = elect(ctx, c, plan.set, kadm.ElectLiveReplica)
	if len(plan.original) > 0 {
		restored, restoreErr := c.admin.AlterPartitionAssignments(ctx, plan.original)
		result.RestoreErr = cmp.Or(restoreErr, restored.Error())
	}
	return result, err
}

// offlinePartitions returns the partitions in set that have no leader and are not being reassigned.
func offlinePartitions(ctx context.Context, c *Cluster, set kadm.TopicsSet) (offline []kadm.PartitionDetail, err error) {
	details, err := c.admin.ListTopicsWithInternal(ctx, set.Topics()...)
	if err != nil {
		return nil, err
	}
	reassigning, err := c.admin.ListPartitionReassignments(ctx, set)
	if err != nil {
		return nil, err
	}
	details.EachPartition(func(p kadm.PartitionDetail) {
		_, moves := reassigning[p.Topic][p.Partition]
		if p.Leader < 0 && !moves && (set == nil || set.Lookup(p.Topic, p.Partition)) {
			offline = append(offline, p)
		}
	})
	return offline, nil
}

// A logEnd is where a replica's log ends. The log with the newest leader epoch is the best, and
// among several the longest.
type logEnd struct {
	epoch  int32 // -1 if the log is empty
	offset int64
}

func (e logEnd) compare(o logEnd) int {
	return cmp.Or(cmp.Compare(e.epoch, o.epoch), cmp.Compare(e.offset, o.offset))
}

// bestFirst returns the replicas of p with the best log first. ends has the log ends by broker. It
// returns nil if no replica runs, or if the first one that runs has the best log already.
func bestFirst(p kadm.PartitionDetail, ends map[int32]map[topicpartition.ByName]logEnd) []int32 {
	tp := topicpartition.ByName{Topic: p.Topic, Partition: p.Partition}
	running := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { _, known := ends[id][tp]; return !known })
	if len(running) == 0 {
		return nil
	}
	best := slices.MaxFunc(running, func(a, b int32) int { return ends[a][tp].compare(ends[b][tp]) })
	if best == running[0] {
		return nil
	}
	others := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return id == best })
	return append([]int32{best}, others...)
}

// replicaLogEnds queries all replicas of the partitions, and returns their log ends by broker.
func replicaLogEnds(ctx context.Context, c *Cluster, partitions []kadm.PartitionDetail) map[int32]map[topicpartition.ByName]logEnd {
	byBroker := map[int32][]kadm.PartitionDetail{}
	for _, p := range partitions {
		for _, id := range p.Replicas {
			byBroker[id] = append(byBroker[id], p)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, c.wait)
	defer cancel()
	ends := map[int32]map[topicpartition.ByName]logEnd{}
	var mu sync.Mutex
	var requests sync.WaitGroup
	for id, held := range byBroker {
		requests.Go(func() {
			found := logEnds(ctx, c.client.Broker(int(id)), held)
			mu.Lock()
			defer mu.Unlock()
			ends[id] = found
		})
	}
	requests.Wait()
	return ends
}

// anyReplica is the replica id of a request to which followers respond as well.
const anyReplica = -2

// logEnds queries a broker for the ends of its logs of some partitions. It leaves out partitions
// for which the broker returns an error.
//
// A broker reports where a leader epoch ends, unless the epoch is newer than all in the log. So a
// binary search finds the newest epoch.
func logEnds(ctx context.Context, broker kmsg.Requestor, of []kadm.PartitionDetail) map[topicpartition.ByName]logEnd {
	type span struct{ from, to int32 } // what is left to search for a newer epoch than the one found
	ends, left := map[topicpartition.ByName]logEnd{}, map[topicpartition.ByName]span{}
	for _, p := range of {
		tp := topicpartition.ByName{Topic: p.Topic, Partition: p.Partition}
		ends[tp], left[tp] = logEnd{epoch: -1}, span{0, p.LeaderEpoch}
	}
	for len(left) > 0 {
		req := kmsg.NewPtrOffsetForLeaderEpochRequest()
		req.ReplicaID = anyReplica
		for tp, s := range left {
			topic, p := kmsg.NewOffsetForLeaderEpochRequestTopic(), kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
			p.Partition, p.LeaderEpoch = tp.Partition, (s.from+s.to)/2
			topic.Topic, topic.Partitions = tp.Topic, append(topic.Partitions, p)
			req.Topics = append(req.Topics, topic)
		}
		resp, err := req.RequestWith(ctx, broker)
		if err != nil || len(resp.Topics) != len(req.Topics) {
			return nil
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				tp := topicpartition.ByName{Topic: t.Topic, Partition: p.Partition}
				s := left[tp]
				asked := (s.from + s.to) / 2
				switch {
				case p.ErrorCode != 0:
					delete(ends, tp)
					s.to = -1
				case p.LeaderEpoch < 0:
					s.to = asked - 1
				default:
					ends[tp], s.from = logEnd{p.LeaderEpoch, p.EndOffset}, asked+1
				}
				if left[tp] = s; s.from > s.to {
					delete(left, tp)
				}
			}
		}
	}
	return ends
}
