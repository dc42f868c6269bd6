//go:build interop && pipelines

package interop

import (
	"fmt"
	"os/exec"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/testenv"
)

// A site is a cluster of three ottla nodes, whose topics have three replicas.
type site struct {
	*broker  // one that runs
	owner    *testing.T
	members  []testenv.Member
	nodes    []*broker
	consoles []string // host:port of each node
	settings []string
}

// startSite starts a site, which runs until the end of the test.
func startSite(t *testing.T, settings ...string) *site {
	t.Helper()
	s, ports := &site{owner: t, settings: settings}, []int{freePort(t), freePort(t), freePort(t)}
	for i := range ports {
		s.members = append(s.members, testenv.Member{Ports: ports, Index: i, Data: t.TempDir()})
		s.consoles = append(s.consoles, fmt.Sprint("127.0.0.1:", freePort(t)))
		s.nodes = append(s.nodes, s.begin(i))
	}
	for _, n := range s.nodes {
		n.await(t)
	}
	s.broker = s.nodes[0]
	s.awaitBrokers(t, len(s.nodes))
	return s
}

func (s *site) begin(index int) *broker {
	m := s.members[index]
	cmd := exec.Command(ottla, "serve")
	for _, setting := range slices.Concat(m.Settings(), groupSettings, []string{
		"ottla.console.listener=" + s.consoles[index],
		"default.replication.factor=3", "min.insync.replicas=2", "transaction.state.log.num.partitions=2", "log.cleaner.backoff.ms=200",
	}, s.settings) {
		cmd.Args = append(cmd.Args, "--set", setting)
	}
	return begin(s.owner, cmd, m.Ports[index])
}

// killLeader kills the leader of a topic's first partition, and starts it again after meanwhile.
func (s *site) killLeader(t *testing.T, topic string, meanwhile func()) {
	t.Helper()
	s.killNode(t, s.partition(t, topic).Leader, topic, meanwhile)
}

// killNode kills a node, starts it again after meanwhile, and waits until it is in the ISR of a
// topic's first partition.
func (s *site) killNode(t *testing.T, id int32, topic string, meanwhile func()) {
	t.Helper()
	index := int(id) - 1
	s.broker = s.nodes[(index+1)%len(s.nodes)]
	s.nodes[index].kill(t)
	meanwhile()
	s.nodes[index] = s.begin(index)
	s.nodes[index].await(s.owner)
	eventually(t, "the node is in sync again", func() bool { return len(s.partition(t, topic).ISR) == len(s.nodes) })
}

func (b *broker) awaitBrokers(t *testing.T, count int) {
	t.Helper()
	eventually(t, fmt.Sprint("the cluster has ", count, " brokers"), func() bool { return b.brokers(t) == count })
}

// brokers asks for the number of brokers. Package kadm would take it from a cache.
func (b *broker) brokers(t *testing.T) int {
	t.Helper()
	m, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), b.client)
	if err != nil {
		t.Fatal(err)
	}
	return len(m.Brokers)
}

// partition returns a topic's first partition, once that has a leader.
func (b *broker) partition(t *testing.T, topic string) (p kadm.PartitionDetail) {
	t.Helper()
	eventually(t, topic+" has a leader", func() bool {
		topics, err := b.admin.ListTopics(t.Context(), topic)
		p = topics[topic].Partitions[0]
		return err == nil && p.Err == nil && p.Leader > 0
	})
	return p
}
