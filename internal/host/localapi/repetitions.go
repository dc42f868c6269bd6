package localapi

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
)

// DropRepetitions drops what a request names a second time, where the answer to a name can be far
// larger than the name. Otherwise a request of some kilobytes could have an answer of gigabytes. No
// client of Apache Kafka repeats a name here.
func DropRepetitions(req kmsg.Request) {
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		req.Topics = distinct(req.Topics, func(t *kmsg.MetadataRequestTopic) topicPartition {
			if t.Topic == nil || t.TopicID != (uuid.UUID{}) {
				return topicPartition{id: t.TopicID}
			}
			return topicPartition{topic: *t.Topic}
		})
	case *kmsg.DescribeConfigsRequest:
		req.Resources = distinct(req.Resources, func(r *kmsg.DescribeConfigsRequestResource) configResource {
			return configResource{r.ResourceType, r.ResourceName}
		})
	case *kmsg.ListConfigResourcesRequest:
		req.ResourceTypes = distinct(req.ResourceTypes, itself)
	case *kmsg.DescribeGroupsRequest:
		req.Groups = distinct(req.Groups, itself)
	case *kmsg.ConsumerGroupDescribeRequest:
		req.Groups = distinct(req.Groups, itself)
	case *kmsg.StreamsGroupDescribeRequest:
		req.Groups = distinct(req.Groups, itself)
	case *kmsg.DescribeTransactionsRequest:
		req.TransactionalIDs = distinct(req.TransactionalIDs, itself)
	case *kmsg.DescribeProducersRequest:
		seen := map[topicPartition]bool{}
		for i := range req.Topics {
			t := &req.Topics[i]
			t.Partitions = unseen(seen, t.Partitions, func(p *int32) topicPartition { return topicPartition{topic: t.Topic, partition: *p} })
		}
	case *kmsg.ShareGroupDescribeRequest:
		req.GroupIDs = distinct(req.GroupIDs, itself)
	case *kmsg.DescribeShareGroupOffsetsRequest:
		req.Groups = distinct(req.Groups, func(g *kmsg.DescribeShareGroupOffsetsRequestGroup) string { return g.GroupID })
		for _, g := range req.Groups {
			seen := map[topicPartition]bool{}
			for i := range g.Topics {
				t := &g.Topics[i]
				t.Partitions = unseen(seen, t.Partitions, func(p *int32) topicPartition { return topicPartition{topic: t.Topic, partition: *p} })
			}
		}
	case *kmsg.AlterShareGroupOffsetsRequest: // each partition costs a record with the group's id
		seen := map[topicPartition]bool{}
		for i := range req.Topics {
			t := &req.Topics[i]
			t.Partitions = unseen(seen, t.Partitions, func(p *kmsg.AlterShareGroupOffsetsRequestTopicPartition) topicPartition {
				return topicPartition{topic: t.Topic, partition: p.Partition}
			})
		}
	case *kmsg.ReadShareGroupStateRequest:
		seen := map[topicPartition]bool{}
		for i := range req.Topics {
			t := &req.Topics[i]
			t.Partitions = unseen(seen, t.Partitions, func(p *kmsg.ReadShareGroupStateRequestTopicPartition) topicPartition {
				return topicPartition{id: t.TopicID, partition: p.Partition}
			})
		}
	case *kmsg.OffsetFetchRequest:
		dropRepeatedOffsets(req)
	}
}

// A topicPartition is a partition as a request names it: by its topic's name or id.
type topicPartition struct {
	group, topic string // group: in an OffsetFetch of several groups
	id           uuid.UUID
	partition    int32
}

// dropRepeatedOffsets drops groups of which all offsets are wanted a second time, and partitions
// that are repeated. Each may have some kilobytes of metadata.
func dropRepeatedOffsets(req *kmsg.OffsetFetchRequest) {
	seen, all := map[topicPartition]bool{}, map[string]bool{}
	for i := range req.Topics { // below version 8
		t := &req.Topics[i]
		t.Partitions = unseen(seen, t.Partitions, func(p *int32) topicPartition { return topicPartition{topic: t.Topic, partition: *p} })
	}
	req.Groups = slices.DeleteFunc(req.Groups, func(g kmsg.OffsetFetchRequestGroup) bool {
		again := g.Topics == nil && all[g.Group]
		all[g.Group] = all[g.Group] || g.Topics == nil
		for i := range g.Topics {
			t := &g.Topics[i]
			t.Partitions = unseen(seen, t.Partitions, func(p *int32) topicPartition { return topicPartition{g.Group, t.Topic, t.TopicID, *p} })
		}
		return again
	})
}

func itself[T any](name *T) T { return *name }

// distinct returns list without the elements whose name has occurred in it.
func distinct[T any, Name comparable](list []T, name func(*T) Name) []T {
	if len(list) < 2 {
		return list
	}
	return unseen(make(map[Name]bool, len(list)), list, name)
}

// unseen returns list without the elements whose name is in seen, and adds the others to it.
func unseen[T any, Name comparable](seen map[Name]bool, list []T, name func(*T) Name) []T {
	return slices.DeleteFunc(list, func(e T) bool {
		n := name(&e)
		again := seen[n]
		seen[n] = true
		return again
	})
}
