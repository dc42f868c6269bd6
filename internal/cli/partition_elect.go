package cli

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
)

// An unclean election has the first replica lead that runs. Another one may have records which that
// one lacks, and which would be cut off. So the replica with the best log is put first for the
// election.

// A logEnd is where a replica's log ends. The log with the newest leader epoch is the best, and
// among several the longest.
type logEnd struct {
	epoch  int32 // -1 if the log is empty
	offset int64
}

func (e logEnd) compare(o logEnd) int {
	return cmp.Or(cmp.Compare(e.epoch, o.epoch), cmp.Compare(e.offset, o.offset))
}

// electUnclean has the partitions that have no leader elect the running replica with the best log.
func (a *app) electUnclean(ctx context.Context, client *kgo.Client, set kadm.TopicsSet) error {
	adm := a.adminOf(client)
	best, now, err := a.bestFirst(ctx, client, set)
	if err == nil && len(best) > 0 {
		_, err = adm.AlterPartitionAssignments(ctx, best)
	}
	if err != nil {
		return admin.Failed("find the replicas with the most records", err, "", "")
	}
	err = a.elect(ctx, adm, set, kadm.ElectLiveReplica)
	if len(now) > 0 {
		if _, back := adm.AlterPartitionAssignments(ctx, now); back != nil {
			a.note("the preferred leaders are other ones than before: %s", back)
		}
	}
	return err
}

// bestFirst returns how to assign the partitions without a leader, so that the best log comes
// first, and how they are assigned now. It leaves out those for which nothing changes, and those
// that are being moved. Apache's brokers do not say where followers' logs end; then it returns
// none.
func (a *app) bestFirst(ctx context.Context, client *kgo.Client, set kadm.TopicsSet) (best, now kadm.AlterPartitionAssignmentsReq, err error) {
	adm := a.adminOf(client)
	details, err := adm.ListTopicsWithInternal(ctx, set.Topics()...)
	if err != nil {
		return nil, nil, err
	}
	moving, err := adm.ListPartitionReassignments(ctx, set)
	if err != nil {
		return nil, nil, err
	}
	held := map[int32][]kadm.PartitionDetail{} // by broker
	details.EachPartition(func(p kadm.PartitionDetail) {
		_, moves := moving[p.Topic][p.Partition]
		if p.Leader >= 0 || moves || set != nil && !set.Lookup(p.Topic, p.Partition) {
			return
		}
		for _, id := range p.Replicas {
			held[id] = append(held[id], p)
		}
	})
	ctx, cancel := context.WithTimeout(ctx, min(a.timeout, admin.Wait))
	defer cancel()
	ends := map[int32]map[topicPartition]logEnd{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for id, partitions := range held {
		asking.Go(func() {
			found := logEnds(ctx, client.Broker(int(id)), partitions)
			mu.Lock()
			defer mu.Unlock()
			ends[id] = found
		})
	}
	asking.Wait()
	details.EachPartition(func(p kadm.PartitionDetail) {
		tp := topicPartition{p.Topic, p.Partition}
		running := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { _, known := ends[id][tp]; return !known })
		if len(running) == 0 {
			return
		}
		longest := slices.MaxFunc(running, func(a, b int32) int { return ends[a][tp].compare(ends[b][tp]) })
		if longest != running[0] {
			others := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return id == longest })
			best.Assign(p.Topic, p.Partition, append([]int32{longest}, others...))
			now.Assign(p.Topic, p.Partition, p.Replicas)
		}
	})
	return best, now, nil
}

// anyReplica is the replica id of a request that followers answer as well.
const anyReplica = -2

// logEnds asks a broker where its logs of some partitions end. It leaves out those that the broker
// says nothing of.
//
// A broker says where a leader epoch ends, unless that is newer than all in the log. So the newest
// is found by halving.
func logEnds(ctx context.Context, broker *kgo.Broker, of []kadm.PartitionDetail) map[topicPartition]logEnd {
	type span struct{ from, to int32 } // what is left to search for a newer epoch than the one found
	ends, left := map[topicPartition]logEnd{}, map[topicPartition]span{}
	for _, p := range of {
		tp := topicPartition{p.Topic, p.Partition}
		ends[tp], left[tp] = logEnd{epoch: -1}, span{0, p.LeaderEpoch}
	}
	for len(left) > 0 {
		req := kmsg.NewPtrOffsetForLeaderEpochRequest()
		req.ReplicaID = anyReplica
		for tp, s := range left {
			topic, p := kmsg.NewOffsetForLeaderEpochRequestTopic(), kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
			p.Partition, p.LeaderEpoch = tp.partition, (s.from+s.to)/2
			topic.Topic, topic.Partitions = tp.topic, append(topic.Partitions, p)
			req.Topics = append(req.Topics, topic)
		}
		resp, err := req.RequestWith(ctx, broker)
		if err != nil || len(resp.Topics) != len(req.Topics) {
			return nil
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				tp := topicPartition{t.Topic, p.Partition}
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
