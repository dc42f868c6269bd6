package broker_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/capacity"
	"ottla/internal/config"
	"ottla/internal/host/localapi"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/test/testnode"
)

// A node that restarts with less memory serves all its topics, and refuses only new ones.
func TestTopicsBeyondTheLimitAreLoaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := testnode.NewDisk(t)
		b, dial := testnode.StartInBubble(t, disk, nil)
		topic := dial().CreateTopic("t", 20)
		testnode.MustClose(t, b)

		b, dial = testnode.StartInBubble(t, disk, map[string]string{"ottla.memory.partitions.bytes": "10000"})
		defer testnode.MustClose(t, b)
		time.Sleep(time.Second) // until it leads
		c := dial()
		c.Produce(topic, 19, testnode.Batch(10))
		c.CommitOffset("g", 1) // which creates a topic of one partition
		refused := testnode.Ask[*kmsg.CreateTopicsResponse](c, &kmsg.CreateTopicsRequest{
			Version: 7, TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "new", NumPartitions: 1, ReplicationFactor: 1}},
		}).Topics[0]
		if refused.ErrorCode != kerr.PolicyViolation.Code || !strings.Contains(*refused.ErrorMessage, "ottla.memory.partitions.bytes") {
			t.Errorf("got %+v", refused)
		}
		if u := b.View().Trackers[capacity.Partitions].Usage(); u.Used != 21*metadata.ReplicaBytes || u.Refusals != 1 {
			t.Errorf("the tracker has %+v", u)
		}
	})
}

// TestListingsReserveTheirMemory compares each estimate with all that a request allocates. Most of
// that is garbage of slices that grow, which is never live at once.
func TestListingsReserveTheirMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, dial := testnode.StartInBubble(t, testnode.NewDisk(t), map[string]string{"authorizer.class.name": config.StandardAuthorizer, "super.users": "User:ANONYMOUS"})
		defer testnode.MustClose(t, b)
		c := dial()
		c.CreateTopic("t", 300)
		configs := &kmsg.DescribeConfigsRequest{Version: 4, IncludeSynonyms: true, IncludeDocumentation: true}
		brokerConfigs := *configs
		brokerConfigs.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(b.View().NodeID)}}
		for i := range 100 {
			name := fmt.Sprint("team.application-", i)
			createOneOfEach(c, name)
			configs.Resources = append(configs.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
		}
		createTransactionalIDs(t, c, 500)
		commit := testnode.CommitRequest("wide", 1)
		named := kmsg.OffsetFetchRequestTopic{Topic: "t"}
		for id := int32(1); id < 300; id++ {
			named.Partitions = append(named.Partitions, id)
			commit.Topics[0].Partitions = append(commit.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: id})
		}
		testnode.Ask[kmsg.Response](c, commit)
		for _, req := range []kmsg.Request{
			&kmsg.MetadataRequest{Version: 12}, &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}},
			&kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 2000}, &kmsg.DescribeLogDirsRequest{Version: 4},
			configs, &brokerConfigs, &kmsg.ListConfigResourcesRequest{Version: 1},
			&kmsg.DescribeACLsRequest{Version: 3, ResourceType: 1, ResourcePatternType: 1, Operation: 1, PermissionType: 1}, // any
			&kmsg.ListTransactionsRequest{DurationFilterMillis: -1},
			&kmsg.DescribeUserSCRAMCredentialsRequest{}, &kmsg.ListGroupsRequest{Version: 5}, &kmsg.OffsetFetchRequest{Version: 7, Group: "wide"},
			&kmsg.OffsetFetchRequest{Version: 7, Group: "wide", Topics: []kmsg.OffsetFetchRequestTopic{named}},
			&kmsg.OffsetFetchRequest{Version: 8, Groups: []kmsg.OffsetFetchRequestGroup{
				{Group: "wide", Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: named.Partitions}}}}},
		} {
			frame := protocol.AppendRequest(nil, req, 1, nil)
			encoded := int64(len(c.Exchange(frame)))
			var before, after runtime.MemStats
			synctest.Wait()
			runtime.GC()
			runtime.GC() // which empties the pools
			runtime.ReadMemStats(&before)
			c.Exchange(frame)
			runtime.ReadMemStats(&after)
			allocated, reserved := int64(after.TotalAlloc-before.TotalAlloc), localapi.ResponseMemory(b.View(), req)
			t.Logf("%T: %d bytes encoded, %d allocated, %d reserved", req, encoded, allocated, reserved)
			if encoded < 1000 || reserved < 2*encoded || reserved < allocated/4 {
				t.Errorf("%T lists nothing, or reserves too little", req)
			}
		}
		named.Partitions = named.Partitions[:100]
		consumer := &kmsg.OffsetFetchRequest{Version: 7, Group: "wide", Topics: []kmsg.OffsetFetchRequestTopic{named}}
		if reserved := localapi.ResponseMemory(b.View(), consumer); reserved != 0 {
			t.Errorf("an ordinary consumer waits for %d bytes", reserved)
		}
	})
}

func createOneOfEach(c *testnode.Client, name string) {
	c.CreateTopic(name, 1)
	c.CommitOffset(name, 1)
	testnode.Ask[kmsg.Response](c, &kmsg.CreateACLsRequest{Version: 3, Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:" + name, Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}})
	testnode.Ask[kmsg.Response](c, &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{{
		Name: name, Mechanism: 1, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: []byte("salted"),
	}}})
}

func createTransactionalIDs(t *testing.T, c *testnode.Client, n int) {
	testnode.Ask[kmsg.Response](c, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "job", CoordinatorType: 1})
	time.Sleep(time.Second) // of the bubble, in which the coordinator loads
	for i := range n {
		req := &kmsg.InitProducerIDRequest{TransactionalID: new(fmt.Sprint("job-", i)), TransactionTimeoutMillis: 1000}
		if code := testnode.Ask[*kmsg.InitProducerIDResponse](c, req).ErrorCode; code != 0 {
			t.Fatalf("InitProducerId: error code %d", code)
		}
	}
}

// Listings that nobody reads hold up further ones, but no producer.
func TestListingsWaitForTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, dial := testnode.StartInBubble(t, testnode.NewDisk(t), map[string]string{"ottla.memory.limit": "64MiB"})
		defer testnode.MustClose(t, b)
		c := dial()
		topic := c.CreateTopic("t", 1)
		c.Produce(topic, 0, testnode.Batch(10))
		listing := &kmsg.DescribeConfigsRequest{Version: 4, IncludeSynonyms: true, IncludeDocumentation: true}
		for i := range 200 {
			listing.Resources = append(listing.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: fmt.Sprint(i)})
		}
		size := len(c.Exchange(protocol.AppendRequest(nil, listing, 1, nil)))
		for range 4<<20/size + 1 { // a quarter of the budget, which is a quarter of the memory
			dial().Send(listing)
			synctest.Wait()
		}
		begin := time.Now()
		if c.Produce(topic, 0, testnode.Batch(500_000)); time.Since(begin) > 100*time.Millisecond {
			t.Errorf("a producer waited for %s", time.Since(begin))
		}
		if testnode.Ask[kmsg.Response](c, listing); time.Since(begin) < time.Second {
			t.Errorf("a listing of %d bytes did not wait", size)
		}
	})
}
