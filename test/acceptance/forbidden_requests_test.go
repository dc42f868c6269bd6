//go:build slow

package acceptance

import (
	"iter"
	"reflect"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

// requests yields a request of an API about what is hidden. There are more if the API asks for
// different rights in different cases; the key is then " " and the case.
func (s *hidden) requests(key, version int16) iter.Seq2[string, kmsg.Request] {
	return func(yield func(string, kmsg.Request) bool) {
		for _, variant := range append([]string{""}, variants[kmsg.Key(key)]...) {
			req := kmsg.RequestForKey(key)
			if req == nil || key == int16(kmsg.Produce) && version < 3 && variant != "" { // it has no transactional id
				return
			}
			s.fill(reflect.ValueOf(req).Elem(), "")
			req.SetVersion(version)
			s.adjust(req, variant)
			protocol.Gate(req)
			if variant != "" {
				variant = " " + variant
			}
			if !yield(variant, req) {
				return
			}
		}
	}
}

// variants has the cases that adjust knows.
var variants = map[kmsg.Key][]string{
	kmsg.Produce:                 {"in a transaction"},
	kmsg.Fetch:                   {"as replica"},
	kmsg.Metadata:                {"by id", "of all", "of a new topic"},
	kmsg.DeleteTopics:            {"by id"},
	kmsg.FindCoordinator:         {"of a transaction", "of a share group"},
	kmsg.InitProducerID:          {"for transactions"},
	kmsg.DescribeConfigs:         {"of a broker", "of a group"},
	kmsg.AlterConfigs:            {"of a broker", "of a group"},
	kmsg.IncrementalAlterConfigs: {"of a broker", "of a group"},
}

// fill gives every text in a request the secret's name, every topic its id, and every list one
// element.
func (s *hidden) fill(v reflect.Value, field string) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && f.Name != "UnknownTags" {
				s.fill(v.Field(i), f.Name)
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		if d, ok := v.Index(0).Addr().Interface().(interface{ Default() }); ok {
			d.Default()
		}
		s.fill(v.Index(0), field)
	case reflect.String:
		v.SetString(secretName)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		s.fill(v.Elem(), field)
	case reflect.Array:
		if field == "TopicID" {
			v.Set(reflect.ValueOf(s.topicID))
		}
	}
}

// adjust makes the request a valid one, as far as that is looked at before the rights are.
func (s *hidden) adjust(req kmsg.Request, variant string) {
	kind, name := kmsg.ConfigResourceTypeTopic, secretName
	switch variant {
	case "of a broker":
		kind, name = kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(s.brokerID))
	case "of a group":
		kind = kmsg.ConfigResourceTypeGroupConfig
	}
	switch req := req.(type) {
	case *kmsg.ProduceRequest:
		b := newBatch("forged")
		if variant == "" {
			req.TransactionID = nil
		} else {
			b.attributes, b.producerID, b.producerEpoch, b.baseSequence = 1<<4, 1, 0, 0
		}
		req.Acks, req.TimeoutMillis, req.Topics[0].Partitions[0].Records = -1, 1000, b.bytes()
	case *kmsg.FetchRequest:
		req.MaxBytes, req.SessionEpoch, req.ForgottenTopics, req.ClusterID = 1<<20, -1, nil, nil
		req.Topics[0].Partitions[0].PartitionMaxBytes = 1 << 20
		req.ReplicaID, req.ReplicaState.ID = -1, -1
		if variant != "" {
			req.ReplicaID, req.ReplicaState.ID = s.brokerID+1, s.brokerID+1
		}
	case *kmsg.ApiVersionsRequest:
		req.ClusterID = nil
	case *kmsg.ListOffsetsRequest:
		req.ReplicaID, req.Topics[0].Partitions[0].Timestamp = -1, -1
	case *kmsg.MetadataRequest:
		req.IncludeClusterAuthorizedOperations, req.IncludeTopicAuthorizedOperations = true, true
		switch {
		case variant == "of all" && req.Version == 0:
			req.Topics = []kmsg.MetadataRequestTopic{}
		case variant == "of all":
			req.Topics = nil
		case variant == "by id" && req.Version >= 12:
			req.Topics[0].Topic = nil
		default:
			req.Topics[0].TopicID = [16]byte{}
			if variant == "of a new topic" {
				req.AllowAutoTopicCreation, req.Topics[0].Topic = true, kmsg.StringPtr("new")
			}
		}
	case *kmsg.CreateTopicsRequest:
		req.Topics[0].Topic, req.Topics[0].NumPartitions, req.Topics[0].ReplicationFactor = "new", 1, 1
		req.Topics[0].ReplicaAssignment, req.Topics[0].Configs = nil, nil
	case *kmsg.DeleteTopicsRequest:
		if variant == "by id" && req.Version >= 6 {
			req.Topics[0].Topic = nil
		} else {
			req.Topics[0].TopicID = [16]byte{}
		}
	case *kmsg.CreatePartitionsRequest:
		req.Topics[0].Count, req.Topics[0].Assignment = 2, nil
	case *kmsg.FindCoordinatorRequest:
		req.CoordinatorType = map[string]int8{"of a transaction": 1, "of a share group": 2}[variant]
	case *kmsg.InitProducerIDRequest:
		req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = 1000, -1, -1
		if variant == "" {
			req.TransactionalID = nil
		}
	case *kmsg.DescribeConfigsRequest:
		req.Resources[0].ResourceType, req.Resources[0].ResourceName, req.Resources[0].ConfigNames = kind, name, nil
	case *kmsg.AlterConfigsRequest:
		req.Resources[0].ResourceType, req.Resources[0].ResourceName, req.Resources[0].Configs = kind, name, nil
	case *kmsg.IncrementalAlterConfigsRequest:
		req.Resources[0].ResourceType, req.Resources[0].ResourceName, req.Resources[0].Configs = kind, name, nil
	case *kmsg.DescribeACLsRequest:
		req.ResourceType, req.ResourcePatternType, req.Operation, req.PermissionType = 1, 1, 1, 1
		req.ResourceName, req.Principal, req.Host = nil, nil, nil
	case *kmsg.CreateACLsRequest:
		req.Creations[0] = kmsg.CreateACLsRequestCreation{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: secretName, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:ANONYMOUS", Host: strangerHost, Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeAllow}
	case *kmsg.DeleteACLsRequest:
		req.Filters[0] = kmsg.DeleteACLsRequestFilter{ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1}
	case *kmsg.DescribeDelegationTokenRequest:
		req.Owners = nil
	case *kmsg.ListGroupsRequest:
		req.StatesFilter, req.TypesFilter = nil, nil
	case *kmsg.ListTransactionsRequest:
		req.StateFilters, req.TransactionalIDPattern, req.ProducerIDFilters = nil, nil, nil
	case *kmsg.ListConfigResourcesRequest:
		req.ResourceTypes = nil
	case *kmsg.DescribeClusterRequest:
		req.IncludeClusterAuthorizedOperations = true
	}
}
