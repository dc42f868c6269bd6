package coordinator

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/coordinator/share"
	"ottla/internal/protocol"
)

// This file translates between the five APIs of share coordinators and the operations of package
// share. It has no rules.

// shareAPIs has for each kind of operation how it is asked of another broker.
var shareAPIs = [...]struct {
	request func(group string, topics map[uuid.UUID][]share.Op) kmsg.Request
	results func(group string, resp kmsg.Response) map[share.Key]share.Result
}{
	share.Initialize:  {initializeRequest, initializeResults},
	share.Read:        {readRequest, readResults},
	share.Write:       {writeRequest, writeResults},
	share.Delete:      {deleteRequest, deleteResults},
	share.ReadSummary: {readSummaryRequest, readSummaryResults},
}

// A sharePart is one share-partition of a request. fill puts its result into the answer.
type sharePart struct {
	op   share.Op
	fill func(share.Result)
}

// splitShareRequest returns the parts of a request, and the answer that they fill.
func splitShareRequest(req kmsg.Request) (kmsg.Response, []sharePart) {
	switch req := req.(type) {
	case *kmsg.InitializeShareGroupStateRequest:
		return splitInitialize(req)
	case *kmsg.ReadShareGroupStateRequest:
		return splitRead(req)
	case *kmsg.WriteShareGroupStateRequest:
		return splitWrite(req)
	case *kmsg.DeleteShareGroupStateRequest:
		return splitDelete(req)
	case *kmsg.ReadShareGroupStateSummaryRequest:
		return splitReadSummary(req)
	}
	panic("coordinator: no share-partitions in " + kmsg.NameForKey(req.Key()))
}

func shareKey(group string, topic uuid.UUID, partition int32) share.Key {
	return share.Key{Group: group, TopicID: topic, Partition: partition}
}

func splitInitialize(req *kmsg.InitializeShareGroupStateRequest) (_ kmsg.Response, parts []sharePart) {
	resp := req.ResponseKind().(*kmsg.InitializeShareGroupStateResponse)
	for _, t := range req.Topics {
		out := make([]kmsg.InitializeShareGroupStateResponseTopicPartition, len(t.Partitions))
		resp.Topics = append(resp.Topics, kmsg.InitializeShareGroupStateResponseTopic{TopicID: t.TopicID, Partitions: out})
		for i, p := range t.Partitions {
			op := share.Op{Kind: share.Initialize, Key: shareKey(req.GroupID, t.TopicID, p.Partition)}
			op.State.StateEpoch, op.State.StartOffset = p.StateEpoch, p.StartOffset
			parts = append(parts, sharePart{op, func(r share.Result) {
				out[i].Partition, out[i].ErrorCode, out[i].ErrorMessage = p.Partition, r.Code, r.Message
			}})
		}
	}
	return resp, parts
}

func initializeRequest(group string, topics map[uuid.UUID][]share.Op) kmsg.Request {
	req := &kmsg.InitializeShareGroupStateRequest{GroupID: group}
	for id, ops := range topics {
		t := kmsg.InitializeShareGroupStateRequestTopic{TopicID: id}
		for _, op := range ops {
			p := kmsg.InitializeShareGroupStateRequestTopicPartition{Partition: op.Key.Partition}
			p.StateEpoch, p.StartOffset = op.State.StateEpoch, op.State.StartOffset
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

func initializeResults(group string, resp kmsg.Response) map[share.Key]share.Result {
	results := map[share.Key]share.Result{}
	for _, t := range resp.(*kmsg.InitializeShareGroupStateResponse).Topics {
		for _, p := range t.Partitions {
			r := share.Result{Code: p.ErrorCode, Message: p.ErrorMessage}
			results[shareKey(group, t.TopicID, p.Partition)] = r
		}
	}
	return results
}

func splitRead(req *kmsg.ReadShareGroupStateRequest) (_ kmsg.Response, parts []sharePart) {
	resp := req.ResponseKind().(*kmsg.ReadShareGroupStateResponse)
	for _, t := range req.Topics {
		out := make([]kmsg.ReadShareGroupStateResponseTopicPartition, len(t.Partitions))
		resp.Topics = append(resp.Topics, kmsg.ReadShareGroupStateResponseTopic{TopicID: t.TopicID, Partitions: out})
		for i, p := range t.Partitions {
			op := share.Op{Kind: share.Read, Key: shareKey(req.GroupID, t.TopicID, p.Partition)}
			op.State.LeaderEpoch = p.LeaderEpoch
			parts = append(parts, sharePart{op, func(r share.Result) {
				out[i].Partition, out[i].ErrorCode, out[i].ErrorMessage = p.Partition, r.Code, r.Message
				out[i].StateEpoch, out[i].StartOffset = r.State.StateEpoch, r.State.StartOffset
				for _, b := range r.State.Batches {
					out[i].StateBatches = append(out[i].StateBatches, kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch{
						FirstOffset: b.FirstOffset, LastOffset: b.LastOffset, DeliveryState: b.DeliveryState, DeliveryCount: b.DeliveryCount,
					})
				}
			}})
		}
	}
	return resp, parts
}

func readRequest(group string, topics map[uuid.UUID][]share.Op) kmsg.Request {
	req := &kmsg.ReadShareGroupStateRequest{GroupID: group}
	for id, ops := range topics {
		t := kmsg.ReadShareGroupStateRequestTopic{TopicID: id}
		for _, op := range ops {
			p := kmsg.ReadShareGroupStateRequestTopicPartition{Partition: op.Key.Partition}
			p.LeaderEpoch = op.State.LeaderEpoch
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

func readResults(group string, resp kmsg.Response) map[share.Key]share.Result {
	results := map[share.Key]share.Result{}
	for _, t := range resp.(*kmsg.ReadShareGroupStateResponse).Topics {
		for _, p := range t.Partitions {
			r := share.Result{Code: p.ErrorCode, Message: p.ErrorMessage}
			r.State.StateEpoch, r.State.StartOffset = p.StateEpoch, p.StartOffset
			for _, b := range p.StateBatches {
				r.State.Batches = append(r.State.Batches, share.Batch{
					FirstOffset: b.FirstOffset, LastOffset: b.LastOffset, DeliveryState: b.DeliveryState, DeliveryCount: b.DeliveryCount,
				})
			}
			results[shareKey(group, t.TopicID, p.Partition)] = r
		}
	}
	return results
}

func splitWrite(req *kmsg.WriteShareGroupStateRequest) (_ kmsg.Response, parts []sharePart) {
	resp := req.ResponseKind().(*kmsg.WriteShareGroupStateResponse)
	for _, t := range req.Topics {
		out := make([]kmsg.WriteShareGroupStateResponseTopicPartition, len(t.Partitions))
		resp.Topics = append(resp.Topics, kmsg.WriteShareGroupStateResponseTopic{TopicID: t.TopicID, Partitions: out})
		for i, p := range t.Partitions {
			op := share.Op{Kind: share.Write, Key: shareKey(req.GroupID, t.TopicID, p.Partition)}
			op.State.StateEpoch, op.State.LeaderEpoch = p.StateEpoch, p.LeaderEpoch
			op.State.StartOffset, op.State.DeliveryCompleteCount = p.StartOffset, p.DeliveryCompleteCount
			for _, b := range p.StateBatches {
				op.State.Batches = append(op.State.Batches, share.Batch{
					FirstOffset: b.FirstOffset, LastOffset: b.LastOffset, DeliveryState: b.DeliveryState, DeliveryCount: b.DeliveryCount,
				})
			}
			parts = append(parts, sharePart{op, func(r share.Result) {
				out[i].Partition, out[i].ErrorCode, out[i].ErrorMessage = p.Partition, r.Code, r.Message
			}})
		}
	}
	return resp, parts
}

func writeRequest(group string, topics map[uuid.UUID][]share.Op) kmsg.Request {
	req := &kmsg.WriteShareGroupStateRequest{Version: 1, GroupID: group}
	for id, ops := range topics {
		t := kmsg.WriteShareGroupStateRequestTopic{TopicID: id}
		for _, op := range ops {
			p := kmsg.WriteShareGroupStateRequestTopicPartition{Partition: op.Key.Partition}
			p.StateEpoch, p.LeaderEpoch = op.State.StateEpoch, op.State.LeaderEpoch
			p.StartOffset, p.DeliveryCompleteCount = op.State.StartOffset, op.State.DeliveryCompleteCount
			for _, b := range op.State.Batches {
				p.StateBatches = append(p.StateBatches, kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch{
					FirstOffset: b.FirstOffset, LastOffset: b.LastOffset, DeliveryState: b.DeliveryState, DeliveryCount: b.DeliveryCount,
				})
			}
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

func writeResults(group string, resp kmsg.Response) map[share.Key]share.Result {
	results := map[share.Key]share.Result{}
	for _, t := range resp.(*kmsg.WriteShareGroupStateResponse).Topics {
		for _, p := range t.Partitions {
			r := share.Result{Code: p.ErrorCode, Message: p.ErrorMessage}
			results[shareKey(group, t.TopicID, p.Partition)] = r
		}
	}
	return results
}

func splitDelete(req *kmsg.DeleteShareGroupStateRequest) (_ kmsg.Response, parts []sharePart) {
	resp := req.ResponseKind().(*kmsg.DeleteShareGroupStateResponse)
	for _, t := range req.Topics {
		out := make([]kmsg.DeleteShareGroupStateResponseTopicPartition, len(t.Partitions))
		resp.Topics = append(resp.Topics, kmsg.DeleteShareGroupStateResponseTopic{TopicID: t.TopicID, Partitions: out})
		for i, p := range t.Partitions {
			op := share.Op{Kind: share.Delete, Key: shareKey(req.GroupID, t.TopicID, p.Partition)}
			op.State.StateEpoch = protocol.GroupEpoch(&p)
			parts = append(parts, sharePart{op, func(r share.Result) {
				out[i].Partition, out[i].ErrorCode, out[i].ErrorMessage = p.Partition, r.Code, r.Message
			}})
		}
	}
	return resp, parts
}

func deleteRequest(group string, topics map[uuid.UUID][]share.Op) kmsg.Request {
	req := &kmsg.DeleteShareGroupStateRequest{GroupID: group}
	for id, ops := range topics {
		t := kmsg.DeleteShareGroupStateRequestTopic{TopicID: id}
		for _, op := range ops {
			p := kmsg.DeleteShareGroupStateRequestTopicPartition{Partition: op.Key.Partition}
			protocol.SetGroupEpoch(&p, op.State.StateEpoch)
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

func deleteResults(group string, resp kmsg.Response) map[share.Key]share.Result {
	results := map[share.Key]share.Result{}
	for _, t := range resp.(*kmsg.DeleteShareGroupStateResponse).Topics {
		for _, p := range t.Partitions {
			r := share.Result{Code: p.ErrorCode, Message: p.ErrorMessage}
			results[shareKey(group, t.TopicID, p.Partition)] = r
		}
	}
	return results
}

func splitReadSummary(req *kmsg.ReadShareGroupStateSummaryRequest) (_ kmsg.Response, parts []sharePart) {
	resp := req.ResponseKind().(*kmsg.ReadShareGroupStateSummaryResponse)
	for _, t := range req.Topics {
		out := make([]kmsg.ReadShareGroupStateSummaryResponseTopicPartition, len(t.Partitions))
		resp.Topics = append(resp.Topics, kmsg.ReadShareGroupStateSummaryResponseTopic{TopicID: t.TopicID, Partitions: out})
		for i, p := range t.Partitions {
			op := share.Op{Kind: share.ReadSummary, Key: shareKey(req.GroupID, t.TopicID, p.Partition)}
			parts = append(parts, sharePart{op, func(r share.Result) {
				out[i].Partition, out[i].ErrorCode, out[i].ErrorMessage = p.Partition, r.Code, r.Message
				out[i].StateEpoch, out[i].LeaderEpoch = r.State.StateEpoch, r.State.LeaderEpoch
				out[i].StartOffset, out[i].DeliveryCompleteCount = r.State.StartOffset, r.State.DeliveryCompleteCount
			}})
		}
	}
	return resp, parts
}

func readSummaryRequest(group string, topics map[uuid.UUID][]share.Op) kmsg.Request {
	req := &kmsg.ReadShareGroupStateSummaryRequest{Version: 1, GroupID: group}
	for id, ops := range topics {
		t := kmsg.ReadShareGroupStateSummaryRequestTopic{TopicID: id}
		for _, op := range ops {
			p := kmsg.ReadShareGroupStateSummaryRequestTopicPartition{Partition: op.Key.Partition}
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

func readSummaryResults(group string, resp kmsg.Response) map[share.Key]share.Result {
	results := map[share.Key]share.Result{}
	for _, t := range resp.(*kmsg.ReadShareGroupStateSummaryResponse).Topics {
		for _, p := range t.Partitions {
			r := share.Result{Code: p.ErrorCode, Message: p.ErrorMessage}
			r.State.StateEpoch, r.State.LeaderEpoch = p.StateEpoch, p.LeaderEpoch
			r.State.StartOffset, r.State.DeliveryCompleteCount = p.StartOffset, p.DeliveryCompleteCount
			results[shareKey(group, t.TopicID, p.Partition)] = r
		}
	}
	return results
}
