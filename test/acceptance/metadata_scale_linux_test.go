//go:build slow

package acceptance

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
)

var metadataPartitions = flag.Int("metadata.partitions", 2000, "of how many partitions TestMetadataOfManyPartitions has the metadata")

// TestMetadataOfManyPartitions: three controllers and a broker that hosts nothing know of
// partitions on three other brokers, which are only played. The broker restarts, and the active
// controller is killed. `make scale` does it with 100,000.
func TestMetadataOfManyPartitions(t *testing.T) {
	t.Parallel()
	c := &metadataCluster{t: t, dir: t.TempDir(), ports: freePorts(t, 4)}
	for id := 1; id <= 4; id++ {
		c.start(id)
	}
	t.Cleanup(func() {
		for _, node := range c.nodes[1:] {
			_ = node.Process.Kill() // it may have ended
			_ = node.Wait()
		}
	})
	c.playBrokers()
	began := time.Now()
	step := func(name string) {
		var memory []string
		for id := 1; id <= 4; id++ {
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.nodes[id].Process.Pid)) // the killed one has none
			if _, resident, ok := strings.Cut(string(status), "VmRSS:"); ok {
				memory = append(memory, strings.Join(strings.Fields(resident)[:2], " "))
			}
		}
		t.Logf("%-38s %8s; resident: %s", name, time.Since(began).Round(time.Millisecond), strings.Join(memory, ", "))
		began = time.Now()
	}
	client := clientOf(t, c.address(4))
	know := func(partitions int) {
		t.Helper()
		await(t, fmt.Sprint(partitions, " partitions"), func() string {
			new, err := kgo.NewClient(kgo.SeedBrokers(c.address(4)), kgo.RequestRetries(0)) // one that knows a broker waits before it connects again
			if err != nil {
				return err.Error()
			}
			defer new.Close()
			topics, err := kadm.NewClient(new).ListTopics(t.Context())
			if err != nil {
				return err.Error()
			}
			n := 0
			topics.EachPartition(func(kadm.PartitionDetail) { n++ })
			return fmt.Sprint(n, " partitions")
		})
	}
	know(0)
	step("start")
	made := 0
	for ; made < *metadataPartitions; made += 1000 {
		c.createTopic(client, fmt.Sprint("t", made), 1000)
	}
	know(made)
	step(fmt.Sprintf("%d partitions are made", made))
	if err := c.nodes[4].Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	_ = c.nodes[4].Wait() // says how it ended
	step("the broker stops")
	c.start(4)
	know(made)
	step("the broker starts, and knows all")
	active := c.active(client)
	if err := c.nodes[active].Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = c.nodes[active].Wait()
	c.createTopic(client, "after", 1)
	step("the active controller is killed")
	c.start(active)
	await(t, "it follows", func() string {
		if resp, err := describeQuorum(t.Context(), client); err == nil && slices.ContainsFunc(resp.CurrentVoters, func(v kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool {
			return int(v.ReplicaID) == active && v.LogEndOffset >= resp.HighWatermark
		}) {
			return "it follows"
		}
		return "it is behind"
	})
	step("it comes back, and has caught up")
}

const playedCluster = "AAAAAAAAAAAAAAAAAAAAAQ"

// A metadataCluster has the controllers 1 to 3 and the broker 4.
type metadataCluster struct {
	t     *testing.T
	dir   string
	ports []int
	nodes [5]*exec.Cmd
}

func (c *metadataCluster) address(id int) string { return fmt.Sprintf("127.0.0.1:%d", c.ports[id-1]) }

func (c *metadataCluster) start(id int) {
	c.t.Helper()
	roles, listener := "controller", "CONTROLLER://"
	if id == 4 {
		roles, listener = "broker", "PLAINTEXT://"
	}
	args := []string{"serve"}
	for _, set := range []string{
		fmt.Sprintf("node.id=%d", id), "process.roles=" + roles, "controller.listener.names=CONTROLLER", "listeners=" + listener + c.address(id),
		fmt.Sprintf("controller.quorum.voters=1@%s,2@%s,3@%s", c.address(1), c.address(2), c.address(3)),
		"log.dirs=" + filepath.Join(c.dir, fmt.Sprint(id)), "ottla.console.listener=", "ottla.cluster.id=" + playedCluster,
	} {
		args = append(args, "--set", set)
	}
	c.nodes[id] = ottlaCommand(context.Background(), c.t, args...)
	if err := c.nodes[id].Start(); err != nil {
		c.t.Fatal(err)
	}
}

// playBrokers registers the brokers 11 to 13 and heartbeats for them until the test ends.
func (c *metadataCluster) playBrokers() {
	ctx, stop := context.WithCancel(context.Background())
	var playing sync.WaitGroup
	c.t.Cleanup(func() { stop(); playing.Wait() })
	for id := int32(11); id <= 13; id++ {
		registration := playedRegistration(id)
		epoch := c.askActive(ctx, registration).(*kmsg.BrokerRegistrationResponse).BrokerEpoch
		playing.Go(func() {
			for ctx.Err() == nil {
				req := kmsg.NewPtrBrokerHeartbeatRequest()
				req.BrokerID, req.BrokerEpoch, req.CurrentMetadataOffset, req.CordonedLogDirs = id, epoch, 1<<40, [][16]byte{}
				c.askActive(ctx, req)
				select {
				case <-time.After(500 * time.Millisecond):
				case <-ctx.Done():
				}
			}
		})
	}
}

func playedRegistration(id int32) *kmsg.BrokerRegistrationRequest {
	req := kmsg.NewPtrBrokerRegistrationRequest()
	req.ClusterID, req.BrokerID, req.IncarnationID, req.LogDirs = playedCluster, id, uuid.Random(), [][16]byte{uuid.Random()}
	l := kmsg.NewBrokerRegistrationRequestListener()
	l.Name, l.Host, l.Port = "PLAINTEXT", "127.0.0.1", uint16(id)
	req.Listeners = append(req.Listeners, l)
	for _, known := range protocol.Features() {
		f := kmsg.NewBrokerRegistrationRequestFeature()
		f.Name, f.MinSupportedVersion, f.MaxSupportedVersion = known.Name, known.Min, known.Max
		req.Features = append(req.Features, f)
	}
	return req
}

// askActive asks one controller after the other, until the active one answers or ctx ends.
func (c *metadataCluster) askActive(ctx context.Context, req kmsg.Request) (resp kmsg.Response) {
	for next := 0; ctx.Err() == nil; next++ {
		client, err := kgo.NewClient(kgo.SeedBrokers(c.address(1+next%3)), kgo.RequestRetries(0))
		if err == nil {
			resp, err = client.SeedBrokers()[0].Request(ctx, req)
			client.Close()
		}
		code := int16(0)
		switch r := resp.(type) {
		case *kmsg.BrokerRegistrationResponse:
			code = r.ErrorCode
		case *kmsg.BrokerHeartbeatResponse:
			code = r.ErrorCode
		}
		if err == nil && code == 0 {
			return resp
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
		}
	}
	return resp
}

// createTopic creates a topic whose partitions are on the brokers that are only played.
func (c *metadataCluster) createTopic(client *kgo.Client, name string, partitions int) {
	c.t.Helper()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, -1, -1
	for p := range int32(partitions) {
		a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		a.Partition, a.Replicas = p, []int32{11 + p%3, 11 + (p+1)%3, 11 + (p+2)%3}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, a)
	}
	await(c.t, "made", func() string {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Topics = append(req.Topics, topic)
		resp, err := req.RequestWith(c.t.Context(), client)
		if err != nil {
			return err.Error()
		}
		if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil && err != kerr.TopicAlreadyExists {
			return err.Error()
		}
		return "made"
	})
}

func (c *metadataCluster) active(client *kgo.Client) int {
	c.t.Helper()
	p, err := describeQuorum(c.t.Context(), client)
	if err != nil || p.LeaderID < 1 {
		c.t.Fatalf("the quorum is %+v, %v", p, err)
	}
	return int(p.LeaderID)
}
