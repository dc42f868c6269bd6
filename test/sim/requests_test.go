//go:build slow

package sim

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/record"
	"ottla/internal/transport"
)

// client returns a client of all brokers, on the host "client". The caller closes it.
func (w *world) client(options ...kgo.Opt) *kgo.Client {
	var seeds []string
	for _, n := range w.brokers() {
		seeds = append(seeds, n.address())
	}
	cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(seeds...), kgo.Dialer(w.dialer("client")))...)
	if err != nil {
		panic(err) // the options are ours
	}
	return cl
}

// ask sends a request to a node from the host "client".
func (w *world) ask(ctx context.Context, to *node, req kmsg.Request) (kmsg.Response, error) {
	client, err := transport.Dial(ctx, to.address(), transport.ClientOptions{Dial: w.dialer("client"), ClientID: "sim"})
	if err != nil {
		return nil, err
	}
	defer client.Close()
	return client.Call(ctx, req)
}

// askFor is ask, given up after a time.
func (w *world) askFor(d time.Duration, n *node, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	return w.ask(ctx, n, req)
}

// mustAsk is ask, and fails the test if there is no answer.
func mustAsk[R kmsg.Response](n *node, req kmsg.Request) R {
	n.w.t.Helper()
	resp, err := n.w.ask(context.Background(), n, req)
	if err != nil {
		n.w.t.Fatal(err)
	}
	return resp.(R)
}

// metadataOf asks for some topics; for all if none is named.
func metadataOf(topics ...string) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	req.SetVersion(12)
	for _, name := range topics {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = &name
		req.Topics = append(req.Topics, t)
	}
	return req
}

func createTopicOf(name string, partitions int32, replicas int16) *kmsg.CreateTopicsRequest {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.SetVersion(7)
	req.TimeoutMillis = 10_000
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, partitions, replicas
	req.Topics = append(req.Topics, t)
	return req
}

// produceOf writes a record to each of the first partitions of a topic.
func produceOf(topic uuid.UUID, partitions int32, value string, acks int16) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.SetVersion(13)
	req.Acks, req.TimeoutMillis = acks, 5_000
	t := kmsg.NewProduceRequestTopic()
	t.TopicID = topic
	for id := range partitions {
		b := record.NewBuilder(nil, record.BatchOptions{})
		b.Append(record.Record{Value: []byte(value)})
		p := kmsg.NewProduceRequestTopicPartition()
		p.Partition, p.Records = id, b.Bytes()
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	return req
}

// fetchOf reads partition 0 of some topics, each from its offset on. A consumer that knows no
// leader epoch names -1.
func fetchOf(offsets map[uuid.UUID]int64, leaderEpoch int32) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.SetVersion(13)
	req.ReplicaID, req.MaxBytes, req.SessionEpoch = -1, 64<<20, -1
	for topic, offset := range offsets {
		t, p := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
		p.PartitionMaxBytes, p.CurrentLeaderEpoch, p.FetchOffset = 64<<20, leaderEpoch, offset
		t.TopicID, t.Partitions = topic, append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
	}
	return req
}
