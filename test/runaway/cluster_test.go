//go:build chaos && linux

package runaway

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"ottla/test/testenv"
)

const (
	nodes  = 3
	memory = 512 << 20
	// patience is how long the cluster may take for what it should do in seconds.
	patience = 3 * time.Minute
	password = "secret"
)

// A cluster is three combined nodes on the loopback interface, with default limits. Its users are
// node, careless, hasty and steady. They are super users, which gives them no more memory.
type cluster struct {
	t     *testing.T
	nodes []*node
	admin *kadm.Client
}

type node struct {
	t                         *testing.T
	id                        int
	broker, console, registry string // addresses
	args                      []string
	group                     *testenv.MemoryLimit
	log                       *os.File

	process *os.Process // nil while it is down
	exited  chan struct{}
	killed  atomic.Bool
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startCluster(t *testing.T) *cluster {
	dir, logs := t.TempDir(), filepath.Join(os.TempDir(), "ottla-runaway")
	binary := *ottlaFlag
	if binary == "" {
		binary = filepath.Join(dir, "ottla")
		must(t, testenv.Run(exec.Command("go", "build", "-o", binary, "ottla/cmd/ottla")))
	}
	must(t, os.MkdirAll(logs, 0o755))
	t.Logf("the nodes log to %s", logs)
	ports, err := testenv.FreePorts(4 * nodes)
	must(t, err)
	address := func(node, listener int) string { return fmt.Sprint("127.0.0.1:", ports[4*node+listener]) }
	c := &cluster{t: t}
	for i := range nodes {
		group, err := testenv.NewMemoryLimit(memory)
		must(t, err)
		t.Cleanup(func() { must(t, group.Close()) })
		n := &node{t: t, id: i + 1, broker: address(i, 1), console: address(i, 2), registry: address(i, 3), args: []string{binary, "serve"}, group: group}
		n.log, err = os.Create(filepath.Join(logs, fmt.Sprintf("node%d.log", n.id)))
		must(t, err)
		for _, s := range []string{
			fmt.Sprint("node.id=", n.id), fmt.Sprintf("log.dirs=%s/%d", dir, n.id), "process.roles=broker,controller", "controller.listener.names=CONTROLLER",
			fmt.Sprintf("controller.quorum.voters=1@%s,2@%s,3@%s", address(0, 0), address(1, 0), address(2, 0)),
			"listeners=CLIENTS://" + n.broker + ",CONTROLLER://" + address(i, 0), "inter.broker.listener.name=CLIENTS",
			"listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN",
			fmt.Sprintf("listener.name.clients.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "+
				`username="node" password=%q user_node=%[1]q user_careless=%[1]q user_hasty=%[1]q user_steady=%[1]q;`, password),
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:node;User:careless;User:hasty;User:steady;User:ANONYMOUS",
			"ottla.console.listener=" + n.console, "ottla.schema.registry.listener=" + n.registry,
			"default.replication.factor=3", "min.insync.replicas=2", "group.initial.rebalance.delay.ms=0",
		} {
			n.args = append(n.args, "--set", s)
		}
		t.Cleanup(func() { n.kill(); must(t, n.log.Close()) })
		n.start()
		c.nodes = append(c.nodes, n)
	}
	c.admin = kadm.NewClient(c.client("node"))
	c.awaitInSync(nodes)
	return c
}

func (n *node) start() {
	cmd := n.group.Command(n.args...)
	cmd.Stdout, cmd.Stderr, cmd.Env = n.log, n.log, []string{}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(n.t, cmd.Start())
	n.process, n.exited = cmd.Process, make(chan struct{})
	n.killed.Store(false)
	go func() {
		defer close(n.exited)
		if err := cmd.Wait(); !n.killed.Load() {
			n.t.Errorf("node %d has ended by itself: %v", n.id, err)
		}
	}()
}

func (n *node) kill() {
	if n.process != nil {
		n.killed.Store(true)
		_ = n.process.Kill() // fails if it has ended
		<-n.exited
		n.process = nil
	}
}

// running returns the nodes that have a process.
func (c *cluster) running() (out []*node) {
	for _, n := range c.nodes {
		if n.process != nil {
			out = append(out, n)
		}
	}
	return out
}

func (c *cluster) client(user string, options ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.nodes[0].broker, c.nodes[1].broker, c.nodes[2].broker), kgo.AlwaysRetryEOF(),
		kgo.MetadataMinAge(250*time.Millisecond), kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism()))...)
	must(c.t, err)
	c.t.Cleanup(cl.Close)
	return cl
}

// retry calls attempt until it returns nil, the test has failed, or patience is over.
func (c *cluster) retry(attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	for {
		err := attempt(ctx)
		if err == nil || c.t.Failed() {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(500 * time.Millisecond):
		}
	}
}

// awaitInSync waits until so many brokers are in service, and in the ISR of each partition.
func (c *cluster) awaitInSync(brokers int) {
	c.t.Helper()
	must(c.t, c.retry(func(ctx context.Context) error {
		m, err := c.admin.Metadata(ctx)
		if err == nil && len(m.Brokers) != brokers {
			return fmt.Errorf("the brokers are %v", m.Brokers.NodeIDs())
		}
		m.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if err == nil && len(p.ISR) != brokers {
				err = fmt.Errorf("%s-%d has the ISR %v", p.Topic, p.Partition, p.ISR)
			}
		})
		return err
	}))
}

// callHTTP returns the body of a response, or an error with it if the status is not 200.
func callHTTP(ctx context.Context, user, method, url, body string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.SetBasicAuth(user, password)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", resp.Status, text)
	}
	return string(text), err
}

// figure returns the number after a name at the start of a line, or 0.
func figure(text, name string) float64 {
	m := regexp.MustCompile(`\n` + regexp.QuoteMeta(name) + `\s+(\S+)`).FindStringSubmatch(text)
	if m == nil {
		return 0
	}
	n, _ := strconv.ParseFloat(m[1], 64)
	return n
}

// scrape returns a page of metrics of each running node.
func (c *cluster) scrape(path string) (pages []string) {
	c.t.Helper()
	for _, n := range c.running() {
		page, err := callHTTP(c.t.Context(), "node", http.MethodGet, n.console+path, "")
		must(c.t, err)
		pages = append(pages, page)
	}
	return pages
}

// peakMiB returns the most resident memory that a running node has had.
func (c *cluster) peakMiB() (peak int) {
	for _, n := range c.running() {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.process.Pid))
		must(c.t, err)
		peak = max(peak, int(figure(string(status), "VmHWM:"))>>10)
	}
	return peak
}
