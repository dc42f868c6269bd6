package node_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/internal/base/vfs"
	"ottla/internal/config"
	"ottla/internal/metadata/initialusers"
	"ottla/internal/node"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/quorum"
	"ottla/internal/transport/memnet"
	"ottla/test/testnode"
)

// A scramCluster has nodes that accept nothing but SCRAM, at all listeners.
type scramCluster struct {
	t       *testing.T
	network *memnet.Network
	disks   []*vfs.Mem
	nodes   []*node.Node
}

const scramUsers = "SCRAM-SHA-512=[name=node,password=n],SCRAM-SHA-512=[name=alice,password=a]"

func newScramCluster(t *testing.T, size int) *scramCluster {
	c := &scramCluster{t: t, network: memnet.New(), nodes: make([]*node.Node, size)}
	for range size {
		c.disks = append(c.disks, testnode.NewDisk(t))
	}
	return c
}

// start starts all nodes. settings are further keys, each followed by its value.
func (c *scramCluster) start(initialUsers string, settings ...string) {
	const login = `org.apache.kafka.common.security.scram.ScramLoginModule required username="node" password="n";`
	voters := "1@n1:9093"
	for i := 2; i <= len(c.disks); i++ {
		voters += fmt.Sprintf(",%d@n%[1]d:9093", i)
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Minute)
	defer cancel()
	var starting sync.WaitGroup
	for i, disk := range c.disks {
		host := fmt.Sprint("n", i+1)
		all := map[string]string{
			"node.id": fmt.Sprint(i + 1), "controller.quorum.voters": voters, "listeners": "A://" + host + ":9092,CONTROLLER://" + host + ":9093",
			"listener.security.protocol.map": "A:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "inter.broker.listener.name": "A",
			"sasl.enabled.mechanisms": "SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512", "sasl.mechanism.controller.protocol": "SCRAM-SHA-512",
			"listener.name.a.scram-sha-512.sasl.jaas.config": login, "listener.name.controller.scram-sha-512.sasl.jaas.config": login,
			"ottla.scram.initial.users": initialUsers,
		}
		for pair := range slices.Chunk(settings, 2) {
			all[pair[0]] = pair[1]
		}
		o := testnode.Options(c.t, disk, all)
		o.Listen = func(_ context.Context, _, address string) (net.Listener, error) { return c.network.Listen(address) }
		o.Dial = c.network.Dialer(host)
		starting.Go(func() {
			var err error
			if c.nodes[i], err = node.Start(ctx, o); err != nil {
				c.t.Error(err)
			}
		})
	}
	if starting.Wait(); c.t.Failed() {
		c.t.FailNow()
	}
}

func (c *scramCluster) stop() {
	var stopping sync.WaitGroup
	for i, n := range c.nodes {
		if c.nodes[i] = nil; n != nil {
			stopping.Go(func() {
				if err := n.Close(); err != nil {
					c.t.Error(err)
				}
			})
		}
	}
	stopping.Wait()
}

func (c *scramCluster) client(address, user, password string) *kgo.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.Dialer(c.network.Dialer("client")), kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))
	if err != nil {
		c.t.Fatal(err)
	}
	return client
}

// wantLogin checks at all brokers whether a password is accepted.
func (c *scramCluster) wantLogin(user, password string, want bool) {
	c.t.Helper()
	for i := range c.nodes {
		client := c.client(fmt.Sprintf("n%d:9092", i+1), user, password)
		if err := client.Ping(c.t.Context()); (err == nil) != want {
			c.t.Errorf("node %d, %s with password %s: %v; want success: %t", i+1, user, password, err, want)
		}
		client.Close()
	}
}

// TestScramOnlyCluster: the initial users form the cluster. After that the metadata alone counts.
func TestScramOnlyCluster(t *testing.T) {
	for _, size := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			c := newScramCluster(t, size)
			defer c.stop()
			c.start(scramUsers)
			c.wantLogin("alice", "a", true)
			c.wantLogin("alice", "n", false)
			client := c.client("n1:9092", "alice", "a")
			answers, err := kadm.NewClient(client).AlterUserSCRAMs(t.Context(), []kadm.DeleteSCRAM{{User: "alice", Mechanism: kadm.ScramSha512}}, nil)
			client.Close()
			if err != nil || answers.Error() != nil {
				t.Fatal(err, answers.Error())
			}
			for _, users := range []string{scramUsers, ""} {
				c.stop()
				c.start(users)
				c.wantLogin("node", "n", true)
				c.wantLogin("alice", "a", false)
			}
		})
	}
}

// TestScramUsersOfFormat: controllers accept each other by the users of kafka-storage format.
func TestScramUsersOfFormat(t *testing.T) {
	with, err := config.Parse(config.Sources{Set: []string{"ottla.scram.initial.users=" + scramUsers}})
	if err != nil {
		t.Fatal(err)
	}
	users, err := initialusers.Credentials(with)
	if err != nil {
		t.Fatal(err)
	}
	level := &records.FeatureLevelRecord{Name: protocol.FeatureMetadataVersion, FeatureLevel: int16(protocol.MetadataVersionLatest)}
	values := [][]byte{records.AppendMetadata(nil, level, 0), records.AppendMetadata(nil, users[0], 0), records.AppendMetadata(nil, users[1], 0)}
	synctest.Test(t, func(t *testing.T) {
		c := newScramCluster(t, 3)
		defer c.stop()
		for i, disk := range c.disks {
			identity := fmt.Appendf(nil, "version=1\ncluster.id=4L6g3nShT-eMCtK--X86sw\nnode.id=%d\ndirectory.id=q%[1]dZr9a_tRk2xWb0hK3m7Ag\n", i+1)
			if err := vfs.WriteFileAtomic(disk, "/data/meta.properties", identity); err != nil {
				t.Fatal(err)
			}
			if err := quorum.Format(disk, "/data", nil, values); err != nil {
				t.Fatal(err)
			}
		}
		c.start("")
		c.wantLogin("alice", "a", true)
	})
}

func TestUnlimitedSASLMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newScramCluster(t, 1)
		defer c.stop()
		c.start(scramUsers, "sasl.server.max.receive.size", "-1")
		c.wantLogin("alice", "a", true)
	})
}
