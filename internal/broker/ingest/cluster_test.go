package ingest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/node"
	"ottla/internal/transport/memnet"
	"ottla/test/testnode"
)

// A cluster has two brokers on a network in memory. Requests by HTTP go to the first.
type cluster struct {
	t       *testing.T
	network *memnet.Network
	nodes   [2]*node.Node
	admin   *kadm.Client
	http    http.Client
	url     string
}

// inCluster runs a test in a bubble. The topic t has partition 0 at the first broker, and partition
// 1 at the second. In a setting, $HOST is the node's, and $LISTENERS are its usual ones.
func inCluster(t *testing.T, settings map[string]string, test func(c *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, network: memnet.New(), url: "http://n1:8082"}
		for i, roles := range []string{"broker,controller", "broker"} {
			host := fmt.Sprint("n", i+1)
			all := map[string]string{
				"node.id": fmt.Sprint(i + 1), "process.roles": roles, "controller.quorum.voters": "1@n1:9093", "controller.listener.names": "CONTROLLER",
				"listeners":                      strings.NewReplacer("broker", "A://"+host+":9092", "controller", "CONTROLLER://n1:9093").Replace(roles),
				"listener.security.protocol.map": "A:PLAINTEXT,CONTROLLER:PLAINTEXT", "inter.broker.listener.name": "A",
				"ottla.http.produce.listener": host + ":8082",
			}
			for key, value := range settings {
				all[key] = strings.NewReplacer("$HOST", host, "$LISTENERS", all[key]).Replace(value)
			}
			o := testnode.Options(t, testnode.NewDisk(t), all)
			o.Listen = func(_ context.Context, _, address string) (net.Listener, error) { return c.network.Listen(address) }
			o.Dial = c.network.Dialer(host)
			c.nodes[i] = testnode.StartWith(t, o)
		}
		c.admin = kadm.NewClient(c.client())
		c.http.Transport = &http.Transport{DialContext: c.network.Dialer("web"), DisableKeepAlives: true}
		c.createTopic("t", nil)
		test(c)
	})
}

func (c *cluster) client(opts ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers("n1:9092"), kgo.Dialer(c.network.Dialer("admin"))}, opts...)...)
	c.must(err)
	c.t.Cleanup(cl.Close)
	return cl
}

func (c *cluster) createTopic(name string, settings map[string]string) {
	req, topic := kmsg.NewPtrCreateTopicsRequest(), kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Partition: 0, Replicas: []int32{1}}, {Partition: 1, Replicas: []int32{2}}}}
	for key, value := range settings {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(c.t.Context(), c.client())
	c.must(err)
	c.must(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	c.pass(time.Second)
}

// pass lets time pass in the bubble.
func (c *cluster) pass(d time.Duration) { time.Sleep(d) }

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// post returns the status and the body of the response. headers are names and values in turn.
func (c *cluster) post(path, mediaType, body string, headers ...string) string {
	method, path, _ := strings.Cut(path, " ")
	req, err := http.NewRequestWithContext(c.t.Context(), method, c.url+path, strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	for pair := range slices.Chunk(append(headers, "Content-Type", mediaType), 2) {
		req.Header.Add(pair[0], pair[1])
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return err.Error()
	}
	text, err := io.ReadAll(resp.Body)
	if err := errors.Join(err, resp.Body.Close()); err != nil || !json.Valid(text) {
		c.t.Errorf("the response is %s, %v", text, err)
	}
	return fmt.Sprint(resp.StatusCode, " ", strings.TrimSpace(string(text)))
}

// expect fails the test unless got has all the parts.
func (c *cluster) expect(got string, parts ...string) {
	c.t.Helper()
	for _, want := range parts {
		if !strings.Contains(got, want) {
			c.t.Errorf("got %.600s\nwant %s", got, want)
		}
	}
}

// stored returns the records of a topic, each as partition/offset key=value and its headers.
func (c *cluster) stored(topic string) (all []string) {
	cl := c.client(kgo.ConsumeTopics(topic))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Second)
	defer cancel()
	text := func(b []byte) string {
		if b == nil {
			return "<null>"
		}
		return string(b)
	}
	for ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			line := fmt.Sprintf("%d/%d %s=%s", r.Partition, r.Offset, text(r.Key), text(r.Value))
			for _, h := range r.Headers {
				line += fmt.Sprintf(" %s:%s", h.Key, h.Value)
			}
			all = append(all, line)
		})
	}
	slices.SortStableFunc(all, func(a, b string) int { return int(a[0]) - int(b[0]) })
	return all
}

func (c *cluster) expectStored(topic string, want ...string) {
	c.t.Helper()
	if diff := cmp.Diff(want, c.stored(topic)); diff != "" {
		c.t.Errorf("%s differs from what is wanted (-):\n%.2000s", topic, diff)
	}
}
