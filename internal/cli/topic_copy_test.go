package cli_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
	"ottla/internal/admin"
	"ottla/internal/admin/topiccopy"
	"ottla/internal/cli"
	"ottla/internal/record"
	"ottla/test/testenv"
)

func clientOf(t *testing.T, b *ottla.Broker, opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(b.Addr()), kgo.MetadataMinAge(50*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// TestTopicCopyResumes: a copy to another cluster dies again and again in the middle of a round. In
// the end a read_uncommitted consumer gets each committed record of the source once.
func TestTopicCopyResumes(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ctx := t.Context()
	from := startBroker(t, ottla.Config{Properties: map[string]string{"log.retention.ms": "-1", "transaction.state.log.num.partitions": "1"}})
	to := startBroker(t, ottla.Config{Properties: map[string]string{"offsets.topic.num.partitions": "1", "log.message.timestamp.type": "LogAppendTime"}})
	command(t, from.Addr(), "", "topic", "create", "a", "-p", "2", "-c", "max.message.bytes=1000")
	producer := clientOf(t, from, kgo.TransactionalID("p"), kgo.ProducerBatchMaxBytes(900))
	var want [2]strings.Builder
	for txn := range 9 { // the last one stays open
		var records []*kgo.Record
		for i := range 40 {
			r := &kgo.Record{
				Topic: "a", Partition: int32(i % 2), Timestamp: time.UnixMilli(1e12 - int64(i)), Key: fmt.Appendf(nil, "%d.%d", txn, i),
				Value: []byte(strings.Repeat("\xff\x00", 50)), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte{1}}, {Key: "h"}},
			}
			if records = append(records, r); txn%2 == 0 && txn < 8 {
				fmt.Fprintf(&want[r.Partition], "%d %s %x h=01 h= \n", r.Timestamp.UnixMilli(), r.Key, r.Value)
			}
		}
		err := producer.BeginTransaction()
		if err == nil {
			err = producer.ProduceSync(ctx, records...).FirstErr()
		}
		if err == nil && txn < 8 {
			err = producer.EndTransaction(ctx, txn%2 == 0)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	var left []int64
	for run := range 3 {
		c := topiccopy.Copier{From: "a", To: "b", Source: clientOf(t, from), Destination: clientOf(t, to), Replicas: -1, Timeout: time.Minute, Patience: time.Minute}
		c.DialProducer = func(_ context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
			return clientOf(t, to, append(opts, kgo.Dialer(new(dyingClient).dial), kgo.RecordRetries(1), kgo.AllowIdempotentProduceCancellation())...), nil
		}
		plan, err := c.Plan(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if left = append(left, plan.Result.Offsets); run > 0 && left[run] >= left[run-1] {
			t.Fatalf("the offsets left to copy are %v", left)
		}
		if err := plan.Run(ctx); err == nil {
			t.Fatalf("run %d was not interrupted", run)
		}
	}
	code, stdout, stderr := tryCommand(t, "", "topic", "copy", "a", "b", "-b", from.Addr(), "--to-bootstrap-server", to.Addr(), "--to-property", "acks=0")
	if code != cli.ExitDone || !strings.Contains(stdout, "continuing an earlier copy") {
		t.Fatalf("exit code %d: %s%s", code, stdout, stderr)
	}
	for p := range want {
		got := command(t, to.Addr(), "", "consume", "b", "-e", "-p", fmt.Sprint(p), "-f", `%d %k %v{hex} %h{%k=%v{hex} }\n`)
		if got != want[p].String() {
			t.Errorf("partition %d has\n%s\nwant\n%s", p, got, &want[p])
		}
	}
	if got := command(t, to.Addr(), "", "topic", "describe", "b", "-o", "jsonl"); !strings.Contains(got, `"retention.ms":"-1"`) || !strings.Contains(got, `"max.message.bytes":"1000"`) {
		t.Errorf("the copy lacks the source's settings: %s", got)
	}
}

// TestTopicCopyWaitsForReplication: an interrupted round has left a record above the destination's
// high watermark. A resumed copy must not write it again.
func TestTopicCopyWaitsForReplication(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ctx := t.Context()
	c := startTiered(t, t.TempDir(), 3)
	c.expect("topic create a --replica-assignment 1", cli.ExitDone)
	c.expect("topic create b --replica-assignment 1:3 -c min.insync.replicas=2", cli.ExitDone)
	c.produce("a", 0)
	topics, err := c.admin.ListTopics(ctx, "a", "b")
	if err != nil {
		t.Fatal(err)
	}
	checkpoint := kadm.Offsets{}
	checkpoint.Add(kadm.Offset{Topic: "b", LeaderEpoch: -1, Metadata: fmt.Sprintf( // the runs are offsets 0 to 99
		`{"version":1,"source":%q,"from":0,"next":100,"runs":"AGQ=","producer_id":9000,"producer_epoch":0,"producer_base":0}`, admin.ID(topics["a"].ID))})
	c.until("the checkpoint is committed", func() bool { return c.admin.CommitAllOffsets(ctx, "ottla-copy-b", checkpoint) == nil })
	if err := c.brokers[2].Close(); err != nil {
		t.Fatal(err)
	}
	c.brokers = c.brokers[:2]

	batch := record.NewBuilder(nil, record.BatchOptions{Producer: &record.ProducerState{ID: 9000}})
	batch.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("record 0")})
	req := kmsg.NewPtrProduceRequest()
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "b", TopicID: topics["b"].ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Bytes()}}}}
	resp, err := req.RequestWith(ctx, clientOf(t, c.brokers[0], kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()).Broker(1))
	if err != nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("%+v, %v", resp, err)
	}
	c.awaitOutput("topic copy a b --timeout 500ms", "wait for the last records of the interrupted copy: NOT_ENOUGH_REPLICAS_AFTER_APPEND")
	c.expect("config set topic b min.insync.replicas=1 --yes", cli.ExitDone)
	c.expect("topic copy a b", cli.ExitDone, "^copied 99 records")
	c.expectRecords("b", 0)
}

// TestTopicCopyRefusesForeignRound: a run was killed between its checkpoint and its first write,
// and another producer has written since. Counting that record would skip the source's first.
func TestTopicCopyRefusesForeignRound(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b := startBroker(t, ottla.Config{Properties: map[string]string{"offsets.topic.num.partitions": "1"}})
	command(t, b.Addr(), "one\ntwo\n", "produce", "a", "--create")
	c := topiccopy.Copier{From: "a", To: "b", Source: clientOf(t, b), Destination: clientOf(t, b), Replicas: -1, Timeout: time.Minute, Patience: time.Minute}
	c.DialProducer = func(_ context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
		dying := new(dyingClient)
		dying.produced.Store(1) // so it sends none
		return clientOf(t, b, append(opts, kgo.Dialer(dying.dial), kgo.RecordRetries(1), kgo.AllowIdempotentProduceCancellation())...), nil
	}
	plan, err := c.Plan(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := plan.Run(t.Context()); err == nil {
		t.Fatal("the run was not interrupted")
	}
	command(t, b.Addr(), "foreign\n", "produce", "b")
	code, stdout, stderr := tryCommand(t, "", "topic", "copy", "a", "b", "-b", b.Addr())
	if code != cli.ExitExists || !strings.Contains(stderr, "another producer has written to it") {
		t.Errorf("exit code %d: %s%s", code, stdout, stderr)
	}
}

// TestTopicCopyPermissions: the ACLs that the manual names suffice, and another cluster gets none
// of the source's credentials.
func TestTopicCopyPermissions(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := startSecured(t, "file://"+t.TempDir(), "first", nil)
	n.expect("", "topic create a", cli.ExitDone)
	n.expect("v\n", "produce a", cli.ExitDone)
	n.expect("secret\n", "user create alice --password-stdin", cli.ExitDone)
	for _, acl := range []string{"read,describe-configs --topic a", "read,describe-configs,create,write --topic b", "read --group b.ottla-copy"} {
		n.expect("", "acl create --allow-principal alice --operation "+acl, cli.ExitDone)
	}
	alice := n.as("alice", "secret")
	alice.expect("", "topic copy a b", cli.ExitDone, "^copied 1 record ")
	alice.expect("", "topic copy a b", cli.ExitDone, "^copied 0 records ")
	alice.expect("", "topic copy a a --to-bootstrap-server "+startBroker(t, ottla.Config{}).Addr(), cli.ExitDone, "^copied 1 record ")
}

// A dyingClient sends one Produce request, and fails from the next on, as if it had been killed.
// kgo awaits its first response before it sends a second request, so the broker has then appended
// the first, and no request is in flight.
type dyingClient struct{ produced atomic.Int32 }

func (c *dyingClient) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	return dyingConn{conn, c}, err
}

type dyingConn struct {
	net.Conn
	of *dyingClient
}

// Write takes one whole request, whose API key follows its size.
func (c dyingConn) Write(request []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.Produce {
		c.of.produced.Add(1)
	}
	if c.of.produced.Load() > 1 {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(request)
}
