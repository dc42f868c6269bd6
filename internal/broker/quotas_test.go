package broker_test

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/node"
	"ottla/internal/protocol"
	"ottla/internal/quota"
	"ottla/internal/transport/memnet"
	"ottla/test/testnode"
)

// TestRequestQuotaAmongBrokers: at the listener that brokers use, only they are free of the quota.
func TestRequestQuotaAmongBrokers(t *testing.T) {
	for nodes, delayed := range map[string]bool{"User:node": true, "User:ANONYMOUS": false} {
		b := testnode.Start(t, testnode.NewDisk(t), map[string]string{
			"listeners":                      "PLAINTEXT://127.0.0.1:0,OTHER://localhost:0,CONTROLLER://127.0.0.1:0",
			"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,OTHER:PLAINTEXT,CONTROLLER:PLAINTEXT",
			"authorizer.class.name":          config.StandardAuthorizer, "super.users": nodes,
		})
		limitUsers(b, "request_percentage", 1e-12)
		if resp := testnode.Ask[*kmsg.MetadataResponse](testnode.Dial(t, b), &kmsg.MetadataRequest{Version: 12}); resp.ThrottleMillis > 0 != delayed {
			t.Errorf("nodes are %s, and User:ANONYMOUS is delayed by %d ms", nodes, resp.ThrottleMillis)
		}
	}
}

// limitUsers gives each user a quota.
func limitUsers(b *node.Node, key string, limit float64) {
	b.Broker().Quotas().SetRules(quota.NewRules(slices.Values([]*metadata.ClientQuota{
		{Entity: []metadata.QuotaComponent{{Type: "user"}}, Limits: map[string]float64{key: limit}},
	})))
}

// TestRequestQuotaOfFollower: where clients and brokers share a listener, a quota for all users
// does not hold up replication.
func TestRequestQuotaOfFollower(t *testing.T) {
	b := testnode.Start(t, testnode.NewDisk(t), nil)
	limitUsers(b, "request_percentage", 1e-12)
	req := testnode.FetchRequest(0, testnode.FinalEpoch)
	req.ReplicaID, req.ReplicaState.ID = 2, 2
	if resp := testnode.Ask[*kmsg.FetchResponse](testnode.Dial(t, b), req); resp.ThrottleMillis > 0 {
		t.Errorf("a follower is delayed by %d ms", resp.ThrottleMillis)
	}
}

// TestFetchQuota: a consumer gets about what its quota allows, whether it waits as it is told or
// takes a new connection for each Fetch.
func TestFetchQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := testnode.StartInBubble(t, testnode.NewDisk(t), nil)
		defer b.Close()
		c, one := connect(), len(testnode.Batch(1000))
		topic := c.CreateTopic("t", 1)
		for range 100 {
			c.Produce(topic, 0, testnode.Batch(1000))
		}
		limitUsers(b, "consumer_byte_rate", float64(one))
		got := 0
		for range 10 {
			got += testnode.Fetched(testnode.Ask[*kmsg.FetchResponse](connect(), testnode.FetchRequest(0, testnode.FinalEpoch, testnode.From(topic, 0, 0))))[0] / one
		}
		if got < 10 || got > 20 {
			t.Errorf("ten connections at once got %d seconds' worth", got)
		}
		// The session begins while the quota is used up. Its partition must not be forgotten.
		began := time.Now()
		resp := testnode.Ask[*kmsg.FetchResponse](c, testnode.FetchRequest(0, testnode.InitialEpoch, testnode.From(topic, 0, 0)))
		for epoch, offset := int32(1), 0; offset < 100 && epoch < 100; epoch++ {
			time.Sleep(time.Duration(resp.ThrottleMillis) * time.Millisecond)
			var moved []testnode.Position
			if n := testnode.Fetched(resp)[0] / one; n > 0 {
				offset += n
				moved = append(moved, testnode.From(topic, 0, int64(offset)))
			}
			resp, got = testnode.Ask[*kmsg.FetchResponse](c, testnode.FetchRequest(resp.SessionID, epoch, moved...)), offset
		}
		if took := time.Since(began); got != 100 || took < 50*time.Second || took > 150*time.Second {
			t.Errorf("%d of 100 seconds' worth were read in %s", got, took)
		}
	})
}

// TestMutationQuota: only the partitions count that are made, also if their number is the default.
func TestMutationQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := testnode.StartInBubble(t, testnode.NewDisk(t), map[string]string{"num.partitions": "13"})
		defer b.Close()
		connect().CreateTopic("there", 1)
		limitUsers(b, "controller_mutation_rate", 1) // 11 are saved up
		for _, c := range []struct {
			topic               string
			partitions, seconds int32
		}{{"there", 50, 0}, {"huge", 1 << 30, 0}, {"usual", -1, 2}} {
			resp := testnode.Ask[*kmsg.CreateTopicsResponse](connect(), &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 5000,
				Topics: []kmsg.CreateTopicsRequestTopic{{Topic: c.topic, NumPartitions: c.partitions, ReplicationFactor: 1}}})
			if resp.ThrottleMillis/1000 != c.seconds {
				t.Errorf("%s: error %d, and a delay of %d ms; want %d s", c.topic, resp.Topics[0].ErrorCode, resp.ThrottleMillis, c.seconds)
			}
		}
	})
}

// TestMutationQuotaAtController: the quota also holds for a client that asks a controller itself.
// It does not hold for whoever may act as a broker.
func TestMutationQuotaAtController(t *testing.T) {
	b := testnode.Start(t, testnode.NewDisk(t), nil)
	var asBroker atomic.Bool
	b.Broker().Authorizer().Decide = func(ctx context.Context, op auth.Operation, _ auth.ResourceType, _ string) bool {
		return auth.IsNode(ctx) || op != auth.ClusterAction || asBroker.Load()
	}
	limitUsers(b, "controller_mutation_rate", 1e-6)
	for i, want := range []int16{0, kerr.ThrottlingQuotaExceeded.Code, 0} {
		asBroker.Store(i == 2)
		resp := exchangeOnce(t, b.Listeners().Advertised(protocol.OnController)[0].HostPort(), &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 5000,
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: strconv.Itoa(i), NumPartitions: 1, ReplicationFactor: 1}}})
		if got := resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode; got != want {
			t.Errorf("topic %d: error %d, want %d", i, got, want)
		}
	}
}

// TestConnectionQuota: an address that connects too often is turned away, and no other.
func TestConnectionQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		b, dial, err := testnode.StartIn(t, network, testnode.Options(t, testnode.NewDisk(t), map[string]string{"listeners": "PLAINTEXT://node:9092,CONTROLLER://node:9093"}))
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		testnode.Ask[*kmsg.AlterClientQuotasResponse](dial(), &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "ip", Name: kmsg.StringPtr("10.0.0.1")}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "connection_creation_rate", Value: 2}},
		}}})
		synctest.Wait()
		// The limited address has a second's worth at once, and the connection that is due now.
		for host, want := range map[string]int{"10.0.0.1": 3, "10.0.0.2": 10} {
			before := b.Listeners().Server.Connections()
			for range 10 {
				conn, err := network.Dialer(host)(t.Context(), "tcp", "node:9092")
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
			}
			synctest.Wait()
			if got := b.Listeners().Server.Connections() - before; got != want {
				t.Errorf("%s keeps %d of 10 connections, want %d", host, got, want)
			}
		}
	})
}
