package broker_test

import (
	"io"
	"log/slog"
	"path"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
	"ottla/internal/node"
	"ottla/internal/objstore"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/transport"
	"ottla/internal/transport/memnet"
	"ottla/test/testenv"
	"ottla/test/testnode"
)

// A nodeLog has the lines that a node has logged.
type nodeLog struct{ testenv.Log }

// has reports whether a notice was logged with the client and a remedy.
func (l *nodeLog) has(n transport.Notice) bool {
	return l.matches(string(n) + `.* host=client clientId=.* remedy="\w`)
}

func (l *nodeLog) matches(pattern string) bool {
	return regexp.MustCompile(pattern).MatchString(l.String())
}

// startLogged is testnode.StartInBubble for a node whose log is kept.
func startLogged(t *testing.T, key, value string) (*node.Node, func() *testnode.Client, *nodeLog) {
	log := new(nodeLog)
	o := testnode.Options(t, testnode.NewDisk(t), map[string]string{"listeners": "PLAINTEXT://node:9092,CONTROLLER://node:9093", key: value})
	o.Logger = slog.New(slog.NewTextHandler(log, nil))
	b, connect, err := testnode.StartIn(t, memnet.New(), o)
	if err != nil {
		t.Fatal(err)
	}
	return b, connect, log
}

func TestShortenedFetchIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect, log := startLogged(t, "ottla.max.producer.ids", "0")
		defer b.Close()
		b.Broker().SetMaxRanges(2)
		c := connect()
		topic := c.CreateTopic("t", 8)
		for p := range int32(8) {
			c.Produce(topic, p, testnode.Batch(100_000))
		}
		req := testnode.FetchRequest(0, testnode.FinalEpoch, testnode.From(topic, 0, 0), testnode.From(topic, 1, 0))
		if testnode.Ask[*kmsg.FetchResponse](c, req); log.has(transport.ShortenedFetch) {
			t.Error("a whole response is logged")
		}
		for range 10 {
			connect().Send(req)
		}
		if synctest.Wait(); !log.has(transport.ShortenedFetch) {
			t.Error("no shortened response is logged")
		}
	})
}

// TestTooManyProducersAreLogged: the line names a client that adds producers, not one that only
// begins a new epoch.
func TestTooManyProducersAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect, log := startLogged(t, "ottla.max.producer.ids", "10")
		defer b.Close()
		c := connect()
		topic := c.CreateTopic("t", 1)
		begin := func(id int64, epoch int16) {
			c.Produce(topic, 0, firstBatchOf(id, epoch))
		}
		for id := range int64(9) {
			begin(id, 0)
		}
		if begin(0, 1); log.has(transport.TooManyProducers) {
			t.Error("a producer is logged that makes no other expire")
		}
		if begin(9, 0); !log.has(transport.TooManyProducers) {
			t.Error("the tenth producer is not logged")
		}
	})
}

func firstBatchOf(producerID int64, epoch int16) []byte {
	batch := record.NewBuilder(nil, record.BatchOptions{Producer: &record.ProducerState{ID: producerID, Epoch: epoch}})
	batch.Append(record.Record{Timestamp: time.Now().UnixMilli()})
	return batch.Bytes()
}

// TestMemoryLimitsAreLogged: these responses have no message. One client must not hide another.
func TestMemoryLimitsAreLogged(t *testing.T) {
	for key, req := range map[string]kmsg.Request{
		"ottla.memory.groups.bytes":       testnode.CommitRequest("new", 1),
		"ottla.memory.transactions.bytes": &kmsg.InitProducerIDRequest{TransactionalID: new(strings.Repeat("x", 20_000)), TransactionTimeoutMillis: 1000},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, connect, log := startLogged(t, key, "10000")
			defer b.Close()
			c := connect()
			c.CreateTopic("t", 1)
			c.CommitOffset(strings.Repeat("g", 20_000), 1) // which fills a small limit
			testnode.Ask[kmsg.Response](c, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "x", CoordinatorType: 1})
			time.Sleep(time.Second) // in which the coordinator loads
			for _, client := range []string{"one", "two"} {
				c.Exchange(protocol.AppendRequest(nil, req, 1, &client))
				if !log.matches(string(transport.MemoryLimit) + ".* host=client clientId=" + client + " .* raise " + key + `.* remedy="\w`) {
					t.Errorf("%s: client %s is not logged", key, client)
				}
			}
		})
	}
}

func TestRefusedAutoCreationIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect, log := startLogged(t, "ottla.memory.partitions.bytes", "1000")
		defer b.Close()
		req := &kmsg.MetadataRequest{Version: 12, AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}
		code := testnode.Ask[*kmsg.MetadataResponse](connect(), req).Topics[0].ErrorCode
		if code != kerr.PolicyViolation.Code || !log.matches(`clientId=.* api=Metadata error=POLICY_VIOLATION .* remedy="\w`) {
			t.Errorf("error code %d, or no line for it", code)
		}
	})
}

func TestOversizedJoinIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect, log := startLogged(t, "message.max.bytes", "10000")
		defer b.Close()
		c := connect()
		c.CreateTopic("t", 1)
		c.CommitOffset("g", 1)
		code := testnode.Ask[*kmsg.JoinGroupResponse](c, &kmsg.JoinGroupRequest{
			Version: 3, Group: "g", SessionTimeoutMillis: 10_000, RebalanceTimeoutMillis: 10_000, ProtocolType: "other",
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "p", Metadata: make([]byte, 20_000)}},
		}).ErrorCode
		if !log.matches(`clientId=.* api=JoinGroup error=UNKNOWN_SERVER_ERROR .* remedy=".*raise message.max.bytes`) {
			t.Errorf("error code %d is not logged", code)
		}
	})
}

// TestLostRemoteResponseIsLogged: the cache is corrupted while the client reads another partition.
func TestLostRemoteResponseIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startRemote(t)
		defer n.stop()
		n.produce(0, 30)
		n.consume(0, 30)
		c := n.dial()
		large := c.CreateTopic("large", 1)
		c.Produce(large, 0, testnode.Batch(500_000))
		c.Send(testnode.FetchRequest(0, testnode.FinalEpoch, testnode.From(large, 0, 0), testnode.From(n.View().Image().TopicByName("t").ID, 0, 0)))
		time.Sleep(time.Second) // until the response is under way
		disk := n.disk.(*vfs.Mem)
		for _, name := range disk.OpenFiles() {
			if strings.Contains(name, "remote-log-index-cache") {
				if err := disk.Flip(name, 100, 1); err != nil {
					t.Fatal(err)
				}
			}
		}
		disk.DropCaches()
		if _, err := io.Copy(io.Discard, c.Conn); err != nil || !n.log.has(transport.EvictedResponse) {
			t.Errorf("the closed connection is not logged: %v", err)
		}
	})
}

// TestMissingProducerStateIsLogged: the only producer snapshots are in a store that is away.
func TestMissingProducerStateIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cold := vfs.NewMem()
		n := startRemoteIn(t, objstore.NewDirectory(cold, "/cold"))
		n.produce(0, 30)
		dir := path.Join(n.Broker().Dirs().Metadata().Path(), "t-0")
		n.stop()
		files, err := n.disk.ReadDir(dir)
		for _, f := range files {
			if err == nil && path.Ext(f.Name()) == ".snapshot" {
				err = n.disk.Remove(path.Join(dir, f.Name()))
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		cold.Inject(func(vfs.Op) error { return syscall.EIO })
		n.start(nil)
		defer n.stop()
		time.Sleep(time.Second) // until it leads
		req := testnode.ProduceRequest(n.View().Image().TopicByName("t").ID, 0, firstBatchOf(7, 0))
		code := testnode.Ask[*kmsg.ProduceResponse](n.dial(), req).Topics[0].Partitions[0].ErrorCode
		if code != kerr.NotLeaderForPartition.Code || !n.log.has(transport.ProducersLoading) {
			t.Errorf("error code %d, or no line for it", code)
		}
	})
}
