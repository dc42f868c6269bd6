package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
)

// An UncleanElectionPlan says which replicas an unclean election is to choose.
//
// A controller without leader recovery elects the first replica that runs. Another replica may have
// more records, and would truncate them. So the one with the best log is put first for the
// election.
type UncleanElectionPlan struct {
	Leaders []PlannedLeader // of the partitions that have none, by topic and partition

	set kadm.TopicsSet

	// The assignments for the election and from before it, of the partitions where they differ.
	bestFirst, original kadm.AlterPartitionAssignmentsReq
}

// A PlannedLeader is the running replica with the best log.
type PlannedLeader struct {
	Topic     string
	Partition int32
	Broker    int32 // -1 if no replica has reported its log
	LogEnd    int64 // the records from this offset on are lost
}

// An UncleanElection is the result of [ElectUnclean].
type UncleanElection struct {
	Partitions []Election // as [ElectPreferred] returns them
	RestoreErr error      // why the original replica order, and so the preferred leader, is not back
}

// PlanUncleanElection finds the running replica with the best log for each partition in set that
// has no leader; nil is all partitions. It fails if a broker in service does not respond, since
// that may have the best log. Apache Kafka's brokers do not report the log ends of followers, so
// their replica order stays.
//
// The plan is outdated as soon as a broker starts or stops: apply it at once.
func PlanUncleanElection(ctx context.Context, c *Cluster, set kadm.TopicsSet) (UncleanElectionPlan, error) {
	offline, err := offlinePartitions(ctx, c, set)
	if err != nil {
		return UncleanElectionPlan{}, Failed(findingBestReplicas, err, "", "")
	}
	named := kadm.TopicsSet{} // kadm lists no reassignments for a nil set
	for _, p := range offline {
		named.Add(p.Topic, p.Partition)
	}
	reassigning, err := c.admin.ListPartitionReassignments(ctx, named)
	if err != nil {
		return UncleanElectionPlan{}, Failed(findingBestReplicas, err, "", "")
	}
	ends, err := replicaLogEnds(ctx, c, offline)
	if err != nil {
		return UncleanElectionPlan{}, err
	}
	plan := UncleanElectionPlan{set: set}
	for _, p := range offline {
		best := bestReplica(p, ends)
		plan.Leaders = append(plan.Leaders, best)
		if best.Broker < 0 || best.Broker == inService(p)[0] {
			continue
		}
		// A reassignment lists its target first, where a new replica is still empty. It goes on if
		// it is given that target again.
		target := except(p.Replicas, reassigning[p.Topic][p.Partition].RemovingReplicas...)
		plan.bestFirst.Assign(p.Topic, p.Partition, append([]int32{best.Broker}, except(target, best.Broker)...))
		plan.original.Assign(p.Topic, p.Partition, target)
	}
	return plan, nil
}

const findingBestReplicas = "find the replicas with the most records"

// ElectUnclean elects the planned leaders, and then restores the replica order. Records that only
// stopped replicas have are lost. The error is as that of [ElectPreferred]. Nothing is elected
// unless each planned leader could be put first.
func ElectUnclean(ctx context.Context, c *Cluster, plan UncleanElectionPlan) (result UncleanElection, err error) {
	if err = Failed("put the replicas with the most records first", c.assignReplicas(ctx, plan.bestFirst), "", ""); err == nil {
		result.Partitions, err = elect(ctx, c, plan.set, kadm.ElectLiveReplica)
	}
	result.RestoreErr = c.assignReplicas(ctx, plan.original)
	return result, err
}

// assignReplicas reassigns partitions, and returns the error of the request or of any partition.
func (c *Cluster) assignReplicas(ctx context.Context, req kadm.AlterPartitionAssignmentsReq) error {
	if len(req) == 0 {
		return nil
	}
	results, err := c.admin.AlterPartitionAssignments(ctx, req)
	return cmp.Or(err, results.Error())
}

// offlinePartitions returns the partitions in set that have no leader, by topic and partition.
func offlinePartitions(ctx context.Context, c *Cluster, set kadm.TopicsSet) (offline []kadm.PartitionDetail, err error) {
	details, err := c.admin.ListTopicsWithInternal(ctx, set.Topics()...)
	if err != nil {
		return nil, err
	}
	for _, t := range details.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			if p.Leader < 0 && (set == nil || set.Lookup(p.Topic, p.Partition)) {
				offline = append(offline, p)
			}
		}
	}
	return offline, nil
}

// inService returns the replicas among which the controller elects, in its order.
func inService(p kadm.PartitionDetail) []int32 { return except(p.Replicas, p.OfflineReplicas...) }

func except(replicas []int32, others ...int32) []int32 {
	return slices.DeleteFunc(slices.Clone(replicas), func(id int32) bool { return slices.Contains(others, id) })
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

// bestReplica returns the replica in service with the best log, and the first of equal ones. ends
// has the log ends by broker.
func bestReplica(p kadm.PartitionDetail, ends map[int32]map[topicpartition.ByName]logEnd) PlannedLeader {
	tp := topicpartition.ByName{Topic: p.Topic, Partition: p.Partition}
	best := PlannedLeader{Topic: p.Topic, Partition: p.Partition, Broker: -1}
	reported := slices.DeleteFunc(inService(p), func(id int32) bool { _, known := ends[id][tp]; return !known })
	if len(reported) > 0 {
		best.Broker = slices.MaxFunc(reported, func(a, b int32) int { return ends[a][tp].compare(ends[b][tp]) })
		best.LogEnd = ends[best.Broker][tp].offset
	}
	return best
}

// replicaLogEnds queries the replicas that are in service, and returns their log ends by broker.
func replicaLogEnds(ctx context.Context, c *Cluster, partitions []kadm.PartitionDetail) (map[int32]map[topicpartition.ByName]logEnd, error) {
	byBroker := map[int32][]kadm.PartitionDetail{}
	for _, p := range partitions {
		for _, id := range inService(p) {
			byBroker[id] = append(byBroker[id], p)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	ends := map[int32]map[topicpartition.ByName]logEnd{}
	var errs []error
	var mu sync.Mutex
	var requests sync.WaitGroup
	for id, held := range byBroker {
		requests.Go(func() {
			found, err := logEnds(ctx, c.client.Broker(int(id)), held)
			mu.Lock()
			defer mu.Unlock()
			ends[id] = found
			errs = append(errs, Failed(fmt.Sprintf("ask broker %d where its logs end", id), err, "", "it may have the most records; try again, or stop it"))
		})
	}
	requests.Wait()
	return ends, errors.Join(errs...)
}

// anyReplica is the replica id of a request to which followers respond as well.
const anyReplica = -2

// logEnds queries a broker for the ends of its logs of some partitions. It leaves out partitions
// for which the broker returns an error.
//
// A broker reports where a leader epoch ends, unless the epoch is newer than all in the log. So a
// binary search finds the newest epoch.
func logEnds(ctx context.Context, broker kmsg.Requestor, of []kadm.PartitionDetail) (map[topicpartition.ByName]logEnd, error) {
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
		if err != nil {
			return nil, err
		}
		if len(resp.Topics) != len(req.Topics) {
			return nil, fmt.Errorf("the response has %d of %d topics", len(resp.Topics), len(req.Topics))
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
	return ends, nil
}
