//go:build slow

package acceptance

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// produceOf returns a Produce to partition 0 with acks=all, version 12 (topics by name).
func produceOf(topic string, records []byte) *kmsg.ProduceRequest {
	p := kmsg.NewProduceRequestTopicPartition()
	p.Records = records
	rt := kmsg.NewProduceRequestTopic()
	rt.Topic, rt.Partitions = topic, []kmsg.ProduceRequestTopicPartition{p}
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 12, -1, 10_000
	req.Topics = []kmsg.ProduceRequestTopic{rt}
	return req
}

func produceCode(r *kmsg.ProduceResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }

// fetchOf returns a Fetch of partition 0 without a session, version 12 (topics by name).
func fetchOf(topic string, offset int64) *kmsg.FetchRequest {
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, 4<<20
	ft := kmsg.NewFetchRequestTopic()
	ft.Topic, ft.Partitions = topic, []kmsg.FetchRequestTopicPartition{p}
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MinBytes, req.MaxWaitMillis = 12, 1, 5000
	req.SessionID, req.SessionEpoch = 0, -1
	req.Topics = []kmsg.FetchRequestTopic{ft}
	return req
}

// fetchCode returns the error at the top, or else that of the first partition.
func fetchCode(r *kmsg.FetchResponse) int16 {
	if r.ErrorCode != 0 || len(r.Topics) == 0 {
		return r.ErrorCode
	}
	return r.Topics[0].Partitions[0].ErrorCode
}

// listOffsetsOf returns a request for partition 0's offset at a timestamp.
func listOffsetsOf(topic string, timestamp int64) *kmsg.ListOffsetsRequest {
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp, p.CurrentLeaderEpoch = timestamp, -1
	lt := kmsg.NewListOffsetsRequestTopic()
	lt.Topic, lt.Partitions = topic, []kmsg.ListOffsetsRequestTopicPartition{p}
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.ReplicaID = 10, -1
	req.Topics = []kmsg.ListOffsetsRequestTopic{lt}
	return req
}

// newTopic returns the request for a topic with one partition.
func newTopic(name string) kmsg.CreateTopicsRequestTopic {
	ct := kmsg.NewCreateTopicsRequestTopic()
	ct.Topic, ct.NumPartitions, ct.ReplicationFactor = name, 1, 1
	return ct
}

func createTopicsOf(topics ...kmsg.CreateTopicsRequestTopic) *kmsg.CreateTopicsRequest {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis, req.Topics = 7, 30_000, topics
	return req
}

// topicName returns a name that no earlier run against the same broker has used.
func topicName(purpose string, i int) string {
	return fmt.Sprintf("%s-%d-%x", purpose, i, time.Now().UnixNano())
}

// metadataCode asks for a topic without creating it, and returns the error.
func metadataCode(w *wire, topic string) string {
	w.t.Helper()
	return errorName(metadataOf(w, topic).ErrorCode)
}

func deleteRecordsOf(topic string, offset int64) *kmsg.DeleteRecordsRequest {
	p := kmsg.NewDeleteRecordsRequestTopicPartition()
	p.Offset = offset
	dt := kmsg.NewDeleteRecordsRequestTopic()
	dt.Topic, dt.Partitions = topic, []kmsg.DeleteRecordsRequestTopicPartition{p}
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.Version, req.TimeoutMillis, req.Topics = 2, 10_000, []kmsg.DeleteRecordsRequestTopic{dt}
	return req
}

func leaderEpochOf(topic string, current, epoch int32) *kmsg.OffsetForLeaderEpochRequest {
	p := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
	p.CurrentLeaderEpoch, p.LeaderEpoch = current, epoch
	et := kmsg.NewOffsetForLeaderEpochRequestTopic()
	et.Topic, et.Partitions = topic, []kmsg.OffsetForLeaderEpochRequestTopicPartition{p}
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.Version, req.ReplicaID, req.Topics = 4, -1, []kmsg.OffsetForLeaderEpochRequestTopic{et}
	return req
}

// deleteTopicsOf returns a request that deletes topics by name.
func deleteTopicsOf(names ...string) *kmsg.DeleteTopicsRequest {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Version, req.TimeoutMillis = 6, 30_000
	for _, name := range names {
		dt := kmsg.NewDeleteTopicsRequestTopic()
		dt.Topic = &name
		req.Topics = append(req.Topics, dt)
	}
	return req
}

func createPartitionsOf(topic string, count int32) *kmsg.CreatePartitionsRequest {
	ct := kmsg.NewCreatePartitionsRequestTopic()
	ct.Topic, ct.Count = topic, count
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.Version, req.TimeoutMillis, req.Topics = 3, 30_000, []kmsg.CreatePartitionsRequestTopic{ct}
	return req
}

func alterConfigsOf(kind kmsg.ConfigResourceType, resource, name string, op kmsg.IncrementalAlterConfigOp, value string) *kmsg.IncrementalAlterConfigsRequest {
	c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	c.Name, c.Op, c.Value = name, op, &value
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kind, resource
	r.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{c}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Version, req.Resources = 1, []kmsg.IncrementalAlterConfigsRequestResource{r}
	return req
}

// metadataOf returns a topic's metadata.
func metadataOf(w *wire, topic string) kmsg.MetadataResponseTopic {
	w.t.Helper()
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 12
	mt := kmsg.NewMetadataRequestTopic()
	mt.Topic = &topic
	req.Topics = []kmsg.MetadataRequestTopic{mt}
	return call[*kmsg.MetadataResponse](w, req).Topics[0]
}

func topicConfig(name, value string) kmsg.CreateTopicsRequestTopicConfig {
	c := kmsg.NewCreateTopicsRequestTopicConfig()
	c.Name, c.Value = name, &value
	return c
}

func with(ct kmsg.CreateTopicsRequestTopic, configs ...kmsg.CreateTopicsRequestTopicConfig) kmsg.CreateTopicsRequestTopic {
	ct.Configs = configs
	return ct
}

// fetchByID returns a Fetch of partition 0 without a session, version 13 (topics by id).
func fetchByID(id [16]byte, offset int64) *kmsg.FetchRequest {
	req := fetchOf("", offset)
	req.Version, req.Topics[0].TopicID, req.MaxWaitMillis = 13, id, 0
	return req
}

// inSession changes a Fetch into one that belongs to a session.
func inSession(req *kmsg.FetchRequest, id, epoch int32) *kmsg.FetchRequest {
	req.SessionID, req.SessionEpoch, req.MaxWaitMillis, req.MinBytes = id, epoch, 0, 0
	return req
}
