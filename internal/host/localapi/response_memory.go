package localapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/capacity"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// The bytes that one entry of a response takes, as a struct and encoded, with room for the slices
// that grow meanwhile.
const (
	topicEntryBytes     = 512
	partitionEntryBytes = 320
	configsBytes        = 32 << 10  // all settings of a topic or a group, with synonyms and docs
	brokerConfigsBytes  = 512 << 10 // the same of a broker
	newTopicBytes       = 8 << 10   // CreateTopics returns all settings, without these
	patternBytes        = 8 << 20   // compiling the largest expression that a coordinator accepts
)

// A listing takes at most so many times the memory that its state is charged with. Committed
// offsets and idle transactional ids are stored more compactly than other state.
const (
	listingFactor      = 2
	offsetsFactor      = 6
	transactionsFactor = 5
)

// ResponseMemory estimates the bytes that a request takes because of the node's state, for
// transport.Request.Reserve. It is 0 if they follow from the size of the request, which package
// transport has charged already. [DropRepetitions] comes first.
//
// It goes by what exists, and ignores ACLs and filters. Of the coordinators' state only the sums
// are known here.
func ResponseMemory(v *view.View, req kmsg.Request) int64 {
	img := v.Image()
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		return metadataMemory(img, req)
	case *kmsg.DescribeTopicPartitionsRequest:
		return min(allTopicsMemory(img), v.Config().Long("max.request.partition.size.limit")*(topicEntryBytes+partitionEntryBytes))
	case *kmsg.ElectLeadersRequest:
		if req.Topics == nil {
			return allTopicsMemory(img)
		}
	case *kmsg.DescribeLogDirsRequest, *protocol.DescribeReplicasRequest:
		return img.Used(metadata.ReplicaPool(v.NodeID)) / metadata.ReplicaBytes * (topicEntryBytes + partitionEntryBytes)
	case *protocol.DescribeTopicUseRequest:
		return allTopicsMemory(img)
	case *protocol.DescribeHistoryRequest:
		if len(req.Names) == 0 && req.Largest == 0 {
			return 4 << 20 // a week of all the groups that a broker records
		}
	case *kmsg.CreateTopicsRequest:
		return int64(len(req.Topics)) * newTopicBytes
	case *kmsg.DescribeConfigsRequest:
		return configsMemory(img, req)
	case *kmsg.ListConfigResourcesRequest:
		return listingMemory(v, capacity.Topics)
	case *kmsg.DescribeACLsRequest, *kmsg.DeleteACLsRequest:
		return listingMemory(v, capacity.ACLs)
	case *kmsg.DescribeUserSCRAMCredentialsRequest, *kmsg.DescribeClientQuotasRequest, *kmsg.DescribeDelegationTokenRequest:
		return listingMemory(v, capacity.Users)
	case *kmsg.DescribeProducersRequest: // one partition may have them all
		return capacity.Producers.Share(v.MemoryLimit())
	case *kmsg.ListGroupsRequest:
		return listingMemory(v, capacity.Groups)
	case *kmsg.DescribeGroupsRequest, *kmsg.ConsumerGroupDescribeRequest, *kmsg.ShareGroupDescribeRequest, *kmsg.StreamsGroupDescribeRequest:
		return listingMemory(v, capacity.Members)
	case *kmsg.OffsetFetchRequest:
		return offsetsMemory(v, req)
	case *kmsg.DescribeShareGroupOffsetsRequest:
		return min(int64(len(req.Groups))*allTopicsMemory(img), offsetsFactor*v.Trackers[capacity.Groups].Usage().Used)
	case *kmsg.DescribeTransactionsRequest:
		return min(int64(len(req.TransactionalIDs))*allTopicsMemory(img), listingMemory(v, capacity.Transactions))
	case *kmsg.ListTransactionsRequest:
		bytes := transactionsFactor * v.Trackers[capacity.Transactions].Usage().Used
		if req.TransactionalIDPattern != nil {
			bytes += patternBytes
		}
		return bytes
	}
	return 0
}

func listingMemory(v *view.View, kind capacity.Kind) int64 {
	return listingFactor * v.Trackers[kind].Usage().Used
}

func allTopicsMemory(img *metadata.Image) int64 {
	return int64(img.TopicCount())*topicEntryBytes + int64(img.PartitionCount())*partitionEntryBytes
}

// WantsAllTopics reports whether the request asks for all topics. Version 0 does so with an empty
// list, later ones with null.
func WantsAllTopics(req *kmsg.MetadataRequest) bool {
	return req.Topics == nil || req.Version == 0 && len(req.Topics) == 0
}

func metadataMemory(img *metadata.Image, req *kmsg.MetadataRequest) (bytes int64) {
	if WantsAllTopics(req) {
		return allTopicsMemory(img)
	}
	for i := range req.Topics {
		t := img.Topic(req.Topics[i].TopicID)
		if name := req.Topics[i].Topic; t == nil && name != nil {
			t = img.TopicByName(*name)
		}
		if t != nil {
			bytes += int64(t.PartitionCount()) * partitionEntryBytes
		}
	}
	return bytes
}

func configsMemory(img *metadata.Image, req *kmsg.DescribeConfigsRequest) (bytes int64) {
	for i := range req.Resources {
		r := metadata.Resource{Type: metadata.ResourceType(req.Resources[i].ResourceType), Name: req.Resources[i].ResourceName}
		bytes += configsBytes + 2*listingFactor*int64(metadata.SettingsBytes(img.Config(r))) // a value is its own synonym too
		if r.Type == metadata.BrokerConfig {
			bytes += brokerConfigsBytes
		}
	}
	return bytes
}

// consumerPartitions is how many partitions an OffsetFetch may name without a reservation, so that
// an ordinary consumer does not wait behind listings. By default their metadata has up to 1 MiB.
const consumerPartitions = 256

// offsetsMemory assumes that each offset has the longest metadata, as far as the groups' charges
// allow. A named partition has an entry in the response even if it has no offset.
func offsetsMemory(v *view.View, req *kmsg.OffsetFetchRequest) int64 {
	whole, named := wantedOffsets(req)
	if whole == 0 && named <= consumerPartitions {
		return 0
	}
	img, metadataBytes := v.Image(), v.Config().Bytes("offset.metadata.max.bytes")
	ofGroup := allTopicsMemory(img) + int64(img.PartitionCount())*metadataBytes
	stored := min(whole*ofGroup+named*metadataBytes, offsetsFactor*v.Trackers[capacity.Groups].Usage().Used)
	return stored + named*partitionEntryBytes
}

// wantedOffsets counts the groups of which all offsets are wanted, and the named partitions.
func wantedOffsets(req *kmsg.OffsetFetchRequest) (whole, named int64) {
	if req.Version < 8 && req.Topics == nil {
		whole++
	}
	for _, t := range req.Topics {
		named += int64(len(t.Partitions))
	}
	for _, g := range req.Groups {
		if g.Topics == nil {
			whole++
		}
		for _, t := range g.Topics {
			named += int64(len(t.Partitions))
		}
	}
	return whole, named
}
