//go:build legacy && linux

package legacy

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/messageset"
)

func (c *comparison) topics(t *testing.T) {
	for version := range int16(2) {
		name := fmt.Sprint("created-", version)
		create := func(name string, partitions int32, replicas int16, key string) *kmsg.CreateTopicsRequest {
			return &kmsg.CreateTopicsRequest{Version: version, TimeoutMillis: 10_000, Topics: []kmsg.CreateTopicsRequestTopic{{
				Topic: name, NumPartitions: partitions, ReplicationFactor: replicas, Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: key, Value: new("60000")}},
			}}}
		}
		c.same(t, "no partitions", create(name, 0, 1, "retention.ms"))
		c.same(t, "too many replicas", create(name, 1, 2, "retention.ms"))
		c.same(t, "an unknown setting", create(name, 1, 1, "retention"))
		c.same(t, "an invalid name", create("a b", 1, 1, "retention.ms"))
		if dryRun := create(name, 2, 1, "retention.ms"); version == 1 {
			dryRun.ValidateOnly = true
			c.same(t, "a dry run", dryRun)
		}
		c.same(t, "a new topic", create(name, 2, 1, "retention.ms"))
		c.same(t, "an existing topic", create(name, 2, 1, "retention.ms"))
	}

	c.createTopic(t, "described", "retention.ms=60000")
	describe := func(name string) kmsg.Request {
		return &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: []string{"cleanup.policy"},
		}}}
	}
	c.same(t, "settings", describe("described"), "IsDefault")
	c.same(t, "settings of an unknown topic", describe("unknown"))
	differs(t, c, "a default, which Apache never marks", describe("described"),
		func(r *kmsg.DescribeConfigsResponse) any { return r.Resources[0].Configs[0].IsDefault }, [2]string{"true", "false"})

	c.same(t, "a deletion", &kmsg.DeleteTopicsRequest{TopicNames: []string{"described"}, TimeoutMillis: 10_000})
	c.same(t, "an unknown topic", &kmsg.DeleteTopicsRequest{TopicNames: []string{"unknown"}, TimeoutMillis: 10_000})
}

func (c *comparison) partitions(t *testing.T) {
	c.createTopic(t, "p")
	c.same(t, "a record", produceRequest(2, "p", messageset.Encode(1, messageset.None, message{Timestamp: -1})))
	for _, topic := range []string{"p", "unknown"} {
		for version := range int16(2) {
			for _, epoch := range []int32{0, 5} {
				c.same(t, fmt.Sprint("the end of an epoch of ", topic), &kmsg.OffsetForLeaderEpochRequest{Version: version, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{
					Topic: topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{LeaderEpoch: epoch}},
				}}})
			}
		}
		c.same(t, "the directory of "+topic, &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: topic, Partitions: []int32{0}}}}, "Dir")
		c.same(t, "a marker for "+topic, &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{
			ProducerID: 1, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic, Partitions: []int32{0}}},
		}}})
	}
	c.same(t, "a move to an unknown directory", &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{
		Dir: "/unknown", Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "p", Partitions: []int32{0}}},
	}}})
}

// acls: version 0 knows only literal patterns, and neither lists nor deletes others.
func (c *comparison) acls(t *testing.T) {
	create := func(version int16, pattern kmsg.ACLResourcePatternType) kmsg.Request {
		return &kmsg.CreateACLsRequest{Version: version, Creations: []kmsg.CreateACLsRequestCreation{{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "a", ResourcePatternType: pattern,
			Principal: "User:reader", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
		}}}
	}
	describe := func(version int16) kmsg.Request {
		return &kmsg.DescribeACLsRequest{Version: version, ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
			Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}
	}
	awaitACLs := func(n int) {
		for _, b := range c.brokers {
			b.await(t, "apply the ACLs", func() bool { return len(b.ask(t, "admin", describe(1)).(*kmsg.DescribeACLsResponse).Resources) == n })
		}
	}
	c.same(t, "a literal ACL", create(0, 0))
	c.same(t, "a prefixed ACL", create(1, kmsg.ACLResourcePatternTypePrefixed))
	awaitACLs(2)
	c.same(t, "all ACLs", describe(0))
	c.same(t, "a deletion of all", &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeAny, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}}})
	awaitACLs(1)
	c.same(t, "what is left", describe(1))
}

func (c *comparison) delegationTokens(t *testing.T) {
	own := []string{"TokenID", "HMAC", "IssueTimestamp", "ExpiryTimestamp", "MaxTimestamp"}
	c.same(t, "a new token", &kmsg.CreateDelegationTokenRequest{MaxLifetimeMillis: -1}, own...)
	describe := &kmsg.DescribeDelegationTokenRequest{Owners: []kmsg.DescribeDelegationTokenRequestOwner{{PrincipalType: "User", PrincipalName: "admin"}}}
	hmacs := map[*broker][]byte{}
	for _, b := range c.brokers {
		b.await(t, "list the token", func() bool {
			for _, token := range b.ask(t, "admin", describe).(*kmsg.DescribeDelegationTokenResponse).TokenDetails {
				hmacs[b] = token.HMAC
			}
			return hmacs[b] != nil
		})
	}
	c.same(t, "the tokens of admin", describe, own...)
	c.sameFor(t, "a renewal", func(b *broker) kmsg.Request {
		return &kmsg.RenewDelegationTokenRequest{HMAC: hmacs[b], RenewTimeMillis: 60_000}
	}, own...)
	c.sameFor(t, "an expiry", func(b *broker) kmsg.Request {
		return &kmsg.ExpireDelegationTokenRequest{HMAC: hmacs[b], ExpiryPeriodMillis: -1}
	}, own...)
	c.same(t, "an unknown token", &kmsg.RenewDelegationTokenRequest{HMAC: []byte("unknown")}, own...)
}
