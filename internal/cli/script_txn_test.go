package cli_test

import (
	"context"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"ottla/internal/record"
)

// opens ID TOPIC [commit] writes a record to partition 0 in a transaction, and leaves that open or
// commits it.
func opens(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: opens ID TOPIC [commit]")
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(ts.Getenv("OTTLA_BOOTSTRAP_SERVER")), kgo.TransactionalID(args[0]), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	ts.Check(err)
	ts.Defer(cl.Close)
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	ts.Check(cl.BeginTransaction())
	ts.Check(cl.ProduceSync(ctx, &kgo.Record{Topic: args[1], Value: []byte("v")}).FirstErr())
	if len(args) > 2 {
		ts.Check(cl.EndTransaction(ctx, kgo.TryCommit))
	}
}

// hangs TOPIC writes a record to partition 1 in a transaction that its producer has told no
// coordinator of. Brokers take that only with transaction.partition.verification.enable=false.
func hangs(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: hangs TOPIC")
	}
	ts.Check(hang(ts.Getenv("OTTLA_BOOTSTRAP_SERVER"), args[0], 1, 9000))
}

func hang(address, topic string, partition int32, producer int64) error {
	old := kversion.Stable()
	old.SetMaxKeyVersion(int16(kmsg.Produce), 11) // later ones add the partition
	cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.MaxVersions(old))
	if err != nil {
		return err
	}
	defer cl.Close()
	b := record.NewBuilder(nil, record.BatchOptions{Flags: record.FlagTransactional, Producer: &record.ProducerState{ID: producer}})
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("ghost")})
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition, p.Records = partition, b.Bytes()
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis, req.TransactionID = -1, 10_000, kmsg.StringPtr("ghost")
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{p}}}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	resp, err := cl.Broker(1).Request(ctx, req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}
