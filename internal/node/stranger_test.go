package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/node"
	"ottla/internal/quorum"
	"ottla/test/testnode"
)

// TestHeartbeatOfAStranger: a heartbeat in the broker's name with another epoch changes nothing.
// Anybody can read the right epoch in the metadata log. After a heartbeat with that, the broker
// comes back by itself.
func TestHeartbeatOfAStranger(t *testing.T) {
	for _, test := range []struct {
		name    string
		forge   func(*node.Node, *kmsg.BrokerHeartbeatRequest)
		refused bool
	}{
		{"wrong epoch", func(_ *node.Node, r *kmsg.BrokerHeartbeatRequest) { r.BrokerEpoch++; r.WantShutdown = true }, true},
		{"unset epoch", func(_ *node.Node, r *kmsg.BrokerHeartbeatRequest) { r.BrokerEpoch = -1; r.WantShutdown = true }, true},
		{"unknown broker", func(_ *node.Node, r *kmsg.BrokerHeartbeatRequest) { r.BrokerID++ }, true},
		{"wants to be fenced", func(_ *node.Node, r *kmsg.BrokerHeartbeatRequest) { r.WantFence = true }, false},
		{"wants to stop", func(_ *node.Node, r *kmsg.BrokerHeartbeatRequest) { r.WantShutdown = true }, false},
		{"says that a directory failed", func(b *node.Node, r *kmsg.BrokerHeartbeatRequest) {
			r.OfflineLogDirs = [][16]byte{b.Dirs().All()[0].ID()}
		}, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := testnode.NewDisk(t)
				if err := disk.MkdirAll("/more", 0o755); err != nil {
					t.Fatal(err)
				}
				b, connect := testnode.StartInBubble(t, disk, map[string]string{"log.dirs": "/data,/more"})
				defer b.Close()
				c := connect()
				defer c.Conn.Close()
				const partitions = 4 // in both directories
				topic := c.CreateTopic("t", partitions)
				produce := func() (failed int) {
					for id := range int32(partitions) {
						if testnode.Ask[*kmsg.ProduceResponse](c, testnode.ProduceRequest(topic, id, testnode.Batch(10))).Topics[0].Partitions[0].ErrorCode != 0 {
							failed++
						}
					}
					return failed
				}
				time.Sleep(2 * b.View().Static.Duration("broker.heartbeat.interval.ms")) // the broker tells which directories are cordoned
				registered := *b.View().Image().Broker(b.View().NodeID)

				stranger, err := b.Peers().Controllers.Connect(t.Context(), "node:9093", "stranger")
				if err != nil {
					t.Fatal(err)
				}
				req := kmsg.NewPtrBrokerHeartbeatRequest()
				req.SetVersion(1)
				req.BrokerID, req.BrokerEpoch, req.CurrentMetadataOffset = b.View().NodeID, b.BrokerEpoch(), b.View().Image().Offset
				test.forge(b, req)
				resp, err := stranger.Call(t.Context(), req)
				if err != nil {
					t.Fatal(err)
				}
				if code := resp.(*kmsg.BrokerHeartbeatResponse).ErrorCode; (code == 77) != test.refused {
					t.Errorf("answered with error code %d; refused as STALE_BROKER_EPOCH: want %v", code, test.refused)
				}
				synctest.Wait()
				if failed := produce(); test.refused && failed > 0 {
					t.Errorf("%d partitions do not take records any more", failed)
				}
				time.Sleep(2 * b.View().Static.Duration("broker.heartbeat.interval.ms"))
				if failed := produce(); failed > 0 {
					t.Errorf("after two heartbeats %d partitions do not take records", failed)
				}
				if d := cmp.Diff(registered, *b.View().Image().Broker(b.View().NodeID)); d != "" {
					t.Errorf("after two heartbeats the metadata has another registration (-before +after):\n%s", d)
				}
			})
		})
	}
}

// TestForeignCandidate: a controller of Apache Kafka that wants to lead is refused.
func TestForeignCandidate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := testnode.StartInBubble(t, testnode.NewDisk(t), nil)
		defer b.Close()
		candidate, err := b.Peers().Controllers.Connect(t.Context(), "node:9093", "candidate")
		if err != nil {
			t.Fatal(err)
		}
		req := kmsg.NewPtrVoteRequest()
		req.SetVersion(2)
		topic, p := kmsg.NewVoteRequestTopic(), kmsg.NewVoteRequestTopicPartition()
		p.CandidateID, p.CandidateEpoch = 7, 100
		topic.Topic, topic.Partitions = quorum.Topic, append(topic.Partitions, p)
		req.Topics = append(req.Topics, topic)
		resp, err := candidate.Call(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		if code := resp.(*kmsg.VoteResponse).ErrorCode; code != kerr.InconsistentVoterSet.Code {
			t.Errorf("answered with error code %d", code)
		}
		if id, epoch := b.Controller().Voter().Leader(); id != b.View().NodeID || epoch >= 100 {
			t.Errorf("node %d leads in epoch %d", id, epoch)
		}
	})
}
