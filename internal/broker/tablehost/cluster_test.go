package tablehost_test

import (
	"context"
	"fmt"
	"maps"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/duty"
	"ottla/internal/base/sleep"
	"ottla/internal/base/vfs"
	"ottla/internal/errcode"
	"ottla/internal/node"
	"ottla/internal/objstore"
	"ottla/internal/objstore/s3"
	"ottla/internal/protocol"
	"ottla/internal/table"
	"ottla/internal/transport/memnet"
	"ottla/test/testnode"
)

func init() { objstore.Register("s3", s3.Open) }

// A cluster runs in a bubble. Its first node is the controller.
type cluster struct {
	t         *testing.T
	network   *memnet.Network
	settings  map[string]string
	disks     []*vfs.Mem
	store     objstore.Store
	storeDisk *vfs.Mem
	nodes     []*node.Node
	engines   []*testnode.TableEngine
	admin     *kadm.Client
}

// sharedStore names a store that start replaces by one in memory.
var sharedStore = map[string]string{"ottla.table.store.url": "s3://lake/tables?endpoint=http://127.0.0.1:1&region=r"}

func newCluster(t *testing.T, brokers int, settings map[string]string) *cluster {
	c := &cluster{t: t, network: memnet.New(), settings: settings, nodes: make([]*node.Node, brokers), engines: make([]*testnode.TableEngine, brokers)}
	c.storeDisk = vfs.NewMem()
	c.store = objstore.NewDirectory(c.storeDisk, "/store")
	t.Cleanup(func() {
		for i := brokers - 1; i >= 0; i-- {
			c.stop(i)
		}
	})
	for i := range brokers {
		c.disks = append(c.disks, testnode.NewDisk(t))
		c.start(i)
	}
	c.admin = kadm.NewClient(c.client())
	return c
}

func (c *cluster) start(i int) {
	host := fmt.Sprintf("n%d", i)
	settings := map[string]string{
		"node.id": strconv.Itoa(i), "process.roles": "broker", "listeners": "PLAINTEXT://" + host + ":9092", "controller.quorum.voters": "0@n0:9093",
		"controller.listener.names": "CONTROLLER", "transaction.state.log.num.partitions": "1",
	}
	if i == 0 {
		settings["process.roles"], settings["listeners"] = "broker,controller", "PLAINTEXT://n0:9092,CONTROLLER://n0:9093"
	}
	maps.Copy(settings, c.settings)
	o := testnode.Options(c.t, c.disks[i], settings)
	c.engines[i] = new(testnode.TableEngine)
	o.Tables = func(h table.Host) table.Engine { return waitingEngine{c.engines[i].New(h)} }
	o.Dial, o.Store = c.network.Dialer(host), c.store
	o.Listen = func(_ context.Context, _, address string) (net.Listener, error) { return c.network.Listen(address) }
	var err error
	c.nodes[i], err = node.Start(c.t.Context(), o)
	c.ok(err)
	c.settle()
}

func (c *cluster) stop(i int) {
	if c.nodes[i] != nil {
		testnode.MustClose(c.t, c.nodes[i])
		c.nodes[i] = nil
	}
}

// settle lets virtual time pass, in which all nodes learn of a change.
func (c *cluster) settle() { c.ok(sleep.For(c.t.Context(), 2*time.Second)) }

func (c *cluster) ok(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) refused(what string, err error, want *kerr.Error) {
	c.t.Helper()
	if errcode.Of(err) != want.Code {
		c.t.Errorf("%s: %v, want %s", what, err, want.Message)
	}
}

func (c *cluster) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers("n0:9092"), kgo.Dialer(c.network.Dialer("client")), kgo.DefaultProduceTopic("t"))...)
	c.ok(err)
	c.t.Cleanup(client.Close)
	return client
}

// createTopic creates the topic t, with one partition.
func (c *cluster) createTopic(replicas int16, settings map[string]*string) {
	_, err := c.admin.CreateTopic(c.t.Context(), 1, replicas, settings, "t")
	c.ok(err)
	c.settle()
}

func spec(name string) protocol.TableSpec {
	return protocol.TableSpec{Name: name, Topic: "t", Mode: protocol.TableLastValue}
}

func (c *cluster) alter(user string, req protocol.AlterTableRequest) error {
	_, err := c.nodes[0].Broker().Tables.Alter(testnode.As(c.t, user), &req)
	return err
}

// do changes a table as the user admin, and returns its definition afterwards.
func (c *cluster) do(op protocol.TableOp, name string) *table.Definition {
	c.t.Helper()
	c.ok(c.alter("admin", protocol.AlterTableRequest{Op: op, Spec: spec(name)}))
	c.settle()
	return c.table(name)
}

func (c *cluster) table(name string) *table.Definition { return c.nodes[0].View().Image().Table(name) }

// A waitingEngine reports storeError for each table.
type waitingEngine struct{ table.Engine }

const storeError = "the role lake-writer may not write"

func (waitingEngine) Status(string) (table.Status, bool) {
	return table.Status{Problem: storeError}, true
}

func (waitingEngine) Needed(*table.Definition) []int64 { return nil }

func (waitingEngine) Due() []duty.Work { return nil }
