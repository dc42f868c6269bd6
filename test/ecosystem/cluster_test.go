//go:build ecosystem && linux

package ecosystem

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"ottla/test/testenv"
)

// password is that of all users but the administrator.
const password = "password-of-a-tool"

// plainUser may authenticate by PLAIN, as a client must that cannot use SCRAM.
const plainUser = "plain"

// A cluster is three nodes, secured as in docs/howto/security.md.
type cluster struct {
	Brokers []string // the nodes' addresses
	CA      string   // the file with the certificate of the authority

	binary  string
	dir     string    // of `ottla secure init`
	options []kgo.Opt // of the administrator
	client  *kgo.Client
	admin   *kadm.Client

	owner *testing.T // the test until whose end the nodes run
	args  [][]string // of each node
	nodes []*process
}

func startCluster(t *testing.T, binary string) *cluster {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "security")
	c := &cluster{CA: filepath.Join(dir, "authority.pem"), binary: binary, dir: dir, owner: t}
	_, err := run(exec.Command(binary, "secure", "init", "--dir", dir, "--host", "127.0.0.1"))
	must(t, err)
	properties, err := os.ReadFile(filepath.Join(dir, "client.properties"))
	must(t, err)
	admin := string(regexp.MustCompile(`password="(\w+)"`).FindSubmatch(properties)[1])

	ports, err := testenv.FreePorts(3)
	must(t, err)
	for i, port := range ports {
		m := testenv.Member{Ports: ports, Index: i, Data: t.TempDir()}
		args := []string{"serve", filepath.Join(dir, "server.properties")}
		for _, setting := range append(m.Settings(),
			fmt.Sprintf("listeners=CLIENTS://%s,CONTROLLER://127.0.0.1:%d", m.Address(), port+1),
			"advertised.listeners=CLIENTS://"+m.Address(),
			"ottla.console.listener=", "default.replication.factor=3", "min.insync.replicas=2",
			"listener.name.clients.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "+
				fmt.Sprintf(`username="admin" password=%q user_admin=%[1]q user_%s=%q;`, admin, plainUser, password),
		) {
			args = append(args, "--set", setting)
		}
		c.Brokers, c.args = append(c.Brokers, m.Address()), append(c.args, args)
		c.nodes = append(c.nodes, start(t, exec.Command(binary, args...)))
	}

	authority, err := os.ReadFile(c.CA)
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	c.options = []kgo.Opt{
		kgo.SeedBrokers(c.Brokers...), kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
		kgo.SASL(plain.Auth{User: "admin", Pass: admin}.AsMechanism()),
		kgo.MetadataMinAge(testenv.PollInterval / 2), kgo.RecordPartitioner(kgo.ManualPartitioner()),
	}
	c.client, err = kgo.NewClient(c.options...)
	must(t, err)
	t.Cleanup(c.client.Close)
	c.admin = kadm.NewClient(c.client)
	c.awaitReplicas(t)
	return c
}

// Bootstrap returns the value of bootstrap.servers.
func (c *cluster) Bootstrap() string { return strings.Join(c.Brokers, ",") }

// awaitReplicas waits until there are three brokers, and all replicas are in sync.
func (c *cluster) awaitReplicas(t *testing.T) {
	t.Helper()
	testenv.Eventually(t, timeout, func() error {
		metadata, err := c.admin.Metadata(t.Context())
		if err != nil {
			return err
		}
		for _, topic := range metadata.Topics {
			for _, p := range topic.Partitions {
				if len(p.ISR) < len(p.Replicas) {
					return fmt.Errorf("the ISR of %s-%d is %v", p.Topic, p.Partition, p.ISR)
				}
			}
		}
		return equal("brokers", len(metadata.Brokers), len(c.nodes))
	})
}

// withoutLeader kills the leader of a topic's partition 0, calls do, and starts the node again.
func (c *cluster) withoutLeader(t *testing.T, topic string, do func()) {
	t.Helper()
	i := c.topic(t, topic).Partitions[0].Leader - 1
	c.nodes[i].signal(t, syscall.SIGKILL)
	defer func() { // also if do fails the test, so that the next tool has three nodes
		c.nodes[i] = start(c.owner, exec.Command(c.binary, c.args[i]...))
		c.awaitReplicas(t)
	}()
	do()
}

// ottla runs a command as the administrator, with the password as its input.
func (c *cluster) ottla(t *testing.T, line string) string {
	t.Helper()
	cmd := exec.Command(c.binary, append(strings.Fields(line), "--timeout", timeout.String(),
		"-b", c.Bootstrap(), "--command-config", filepath.Join(c.dir, "client.properties"))...)
	cmd.Stdin = strings.NewReader(password + "\n")
	out, err := run(cmd)
	must(t, err)
	return out
}

// A login is what a tool needs to connect. The templates in testdata are filled in with it.
type login struct {
	*cluster
	User, Password string
}

// user creates a SCRAM user, and calls allow.
func (c *cluster) user(t *testing.T, name string, acls ...string) login {
	t.Helper()
	c.ottla(t, "user create --password-stdin "+name)
	return c.allow(t, name, acls...)
}

// allow gives a user permissions. Each of acls has the flags of one `ottla acl create`.
func (c *cluster) allow(t *testing.T, name string, acls ...string) login {
	t.Helper()
	for _, flags := range acls {
		c.ottla(t, "acl create --allow-principal "+name+" "+flags)
	}
	return login{c, name, password}
}

// topic waits until a topic exists, and describes it.
func (c *cluster) topic(t *testing.T, name string) (topic kadm.TopicDetail) {
	t.Helper()
	testenv.Eventually(t, timeout, func() error {
		topics, err := c.admin.ListTopics(t.Context(), name)
		if err != nil {
			return err
		}
		topic = topics[name]
		return topic.Err
	})
	return topic
}

// numbered returns the values that format makes of the numbers from first up to, but without, end.
func numbered(format string, first, end int) (values []string) {
	for n := first; n < end; n++ {
		values = append(values, fmt.Sprintf(format, n))
	}
	return values
}

// produce writes values to the partitions 0, 1 and 2 in turn.
func (c *cluster) produce(t *testing.T, topic string, values []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	var records []*kgo.Record
	for i, value := range values {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % 3), Value: []byte(value)})
	}
	must(t, c.client.ProduceSync(ctx, records...).FirstErr())
}

// consume returns the values of a topic up to its present end, partition by partition.
func (c *cluster) consume(ctx context.Context, topic string, level kgo.IsolationLevel) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	list := c.admin.ListEndOffsets
	if level == kgo.ReadCommitted() {
		list = c.admin.ListCommittedOffsets
	}
	listed, err := list(ctx, topic)
	if err == nil {
		err = listed.Error()
	}
	if err != nil {
		return nil, err
	}
	ends := map[int32]int64{} // of the partitions that are not read to their end yet
	listed.Each(func(end kadm.ListedOffset) {
		if end.Offset > 0 {
			ends[end.Partition] = end.Offset
		}
	})
	// The last offset of a partition may be that of a transaction's marker.
	consumer, err := kgo.NewClient(slices.Concat(c.options,
		[]kgo.Opt{kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(level), kgo.KeepControlRecords()})...)
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	values := make([][]string, len(listed[topic]))
	for len(ends) > 0 {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		for r := range fetches.RecordsAll() {
			if !r.Attrs.IsControl() {
				values[r.Partition] = append(values[r.Partition], string(r.Value))
			}
			if r.Offset+1 >= ends[r.Partition] {
				delete(ends, r.Partition)
			}
		}
	}
	return slices.Concat(values...), nil
}

// holds returns a check that a topic's committed values are those of want, in any order. want must
// be sorted.
func (c *cluster) holds(t *testing.T, topic string, want []string) func() error {
	return func() error {
		got, err := c.consume(t.Context(), topic, kgo.ReadCommitted())
		if err != nil {
			return err
		}
		slices.Sort(got)
		return equal(fmt.Sprintf("%d values of %s", len(got), topic), got, want)
	}
}

// committed returns a check that the offsets of a group in a topic add up to want.
func (c *cluster) committed(t *testing.T, group, topic string, want int64) func() error {
	return func() error {
		offsets, err := c.admin.FetchOffsets(t.Context(), group)
		if err != nil {
			return err
		}
		var sum int64
		for _, offset := range offsets[topic] {
			sum += offset.At
		}
		return equal("the committed offsets of "+group, sum, want)
	}
}
