package tablehost_test

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/config"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/schema"
	"ottla/internal/table"
)

// Of the three brokers one leads the partition, one follows, and one has no replica.
func TestAllBrokersReadTheSame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newCluster(t, 3, sharedStore), t.Context()
		c.createTopic(2, nil)
		producer := c.client(kgo.TransactionalID("x"), kgo.ProducerBatchCompression(kgo.NoCompression()))
		for _, value := range []string{"trimmed", "aborted", "committed", "open"} { // at offsets 0, 2, 4 and 6
			c.ok(producer.BeginTransaction())
			c.ok(producer.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
			if value != "open" {
				c.ok(producer.EndTransaction(ctx, value != "aborted"))
			}
		}
		_, err := c.admin.DeleteRecords(ctx, kadm.Offsets{"t": {0: {Topic: "t", At: 2}}})
		c.ok(err)
		d := c.do(protocol.CreateTable, "t")
		for i, e := range c.engines {
			fetch := func(offset int64, epoch int32, size int) (table.Fetched, error) {
				return e.Host().Log.Fetch(ctx, d, table.Position{Offset: offset, Epoch: epoch}, make([]byte, size))
			}
			if got, err := e.Host().Log.Bounds(ctx, d); err != nil || got[0] != (table.Bounds{Start: 2, End: 6}) {
				t.Errorf("broker %d: bounds %v, %v", i, got, err)
			}
			got, err := fetch(2, 0, 4096)
			if !bytes.Contains(got.Batches, []byte("committed")) || bytes.Contains(got.Batches, []byte("open")) || got.End != 6 || len(got.Aborted) != 1 || got.Aborted[0].FirstOffset != 2 {
				t.Errorf("broker %d reads %+v, %v", i, got, err)
			}
			if got, err := fetch(4, 0, 1); !bytes.Contains(got.Batches, []byte("committed")) {
				t.Errorf("broker %d, with a small buffer: %+v, %v", i, got, err)
			}
			if got, err := fetch(6, 0, 4096); err != nil || len(got.Batches) > 0 {
				t.Errorf("broker %d, at the end: %+v, %v", i, got, err)
			}
			for _, epoch := range []int32{-1, 0} {
				_, err = fetch(1, epoch, 4096)
				if gap, ok := errors.AsType[*table.GapError](err); !ok || gap.Start != 2 {
					t.Errorf("broker %d, before the start: %v", i, err)
				}
				_, err = fetch(20, epoch, 4096)
				if diverged, ok := errors.AsType[*table.DivergedError](err); !ok || diverged.End < 6 || diverged.End > 7 {
					t.Errorf("broker %d, beyond the end: %v", i, err)
				}
			}
		}
	})
}

func TestFetchTellsOfPurgedTombstones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, sharedStore)
		c.createTopic(1, map[string]*string{"cleanup.policy": new("compact"), "delete.retention.ms": new("1"), "segment.ms": new("1000"), "min.cleanable.dirty.ratio": new("0"),
			"ottla.retention.wait.for.readers": new("false")})
		d, producer := c.do(protocol.CreateTable, "t"), c.client()
		for key := range byte(40) {
			c.ok(producer.ProduceSync(t.Context(), &kgo.Record{Key: []byte{key}}).FirstErr())
			c.settle()
		}
		for i, e := range c.engines {
			if got, err := e.Host().Log.Fetch(t.Context(), d, table.Position{Offset: 1}, nil); err != nil || got.Purged <= 1 {
				t.Errorf("broker %d: purged below %d, %v", i, got.Purged, err)
			}
		}
	})
}

func TestEmptyTailIsNoError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, sharedStore)
		c.createTopic(1, map[string]*string{"segment.ms": new("1000"), "ottla.retention.wait.for.readers": new("false")})
		d, producer := c.do(protocol.CreateTable, "t"), c.client(kgo.DisableIdempotentWrite())
		c.ok(producer.ProduceSync(t.Context(), kgo.KeyStringRecord("a", "x")).FirstErr())
		c.ok(producer.ProduceSync(t.Context(), kgo.StringRecord("no key")).FirstErr())
		_, err := c.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, "t")
		c.ok(err)
		c.settle()
		open := c.client(kgo.TransactionalID("x"), kgo.TransactionTimeout(10*time.Minute)) // rolls the segment, and stays unreadable
		c.ok(open.BeginTransaction())
		c.ok(open.ProduceSync(t.Context(), kgo.KeyStringRecord("c", "x")).FirstErr())
		for range 60 {
			c.settle()
		}
		for i, e := range c.engines {
			if got, err := e.Host().Log.Fetch(t.Context(), d, table.Position{Offset: 1}, nil); err != nil || len(got.Batches) > 0 || got.End != 2 {
				t.Errorf("broker %d reads %+v, %v", i, got, err)
			}
		}
	})
}

func TestTieredRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, map[string]string{
			"remote.log.storage.system.enable": "true", "ottla.remote.url": "file:///cold", "log.retention.check.interval.ms": "1000",
			"rlmm.config.remote.log.metadata.topic.num.partitions": "1", "rlmm.config.remote.log.metadata.topic.replication.factor": "1",
			"rlmm.config.remote.log.metadata.topic.min.isr": "1",
		})
		c.createTopic(1, map[string]*string{"remote.storage.enable": new("true"), "local.retention.ms": new("1000"), "segment.ms": new("1000")})
		d, producer := c.do(protocol.CreateTable, "t"), c.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
		for i := range 50 {
			c.ok(producer.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprintf("<%d>", i))).FirstErr())
			c.settle()
		}
		if local, err := c.admin.ListLocalLogStartOffsets(t.Context(), "t"); err != nil || local["t"][0].Offset <= 11 {
			t.Fatalf("the records are still local: %+v, %v", local, err)
		}
		for i, e := range c.engines {
			offset := int64(1 + 10*i) // in a segment that is not cached
			if got, err := e.Host().Log.Fetch(t.Context(), d, table.Position{Offset: offset}, nil); !bytes.Contains(got.Batches, fmt.Appendf(nil, "<%d>", offset)) {
				t.Errorf("broker %d reads %+v, %v", i, got, err)
			}
		}
		stores := c.engines[0].Host().Stores
		if _, prefix, err := stores.Open(d, d.Placement.Location); !strings.HasPrefix(prefix, "ottla-tables/ottla/t-") {
			t.Errorf("the table is at %q, %v", prefix, err)
		}
		if _, _, err := stores.Open(d, "file:///cold/t-"+d.TopicID); err == nil {
			t.Error("a table may be among the segments")
		}
		_, err := c.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "remote.storage.enable", Value: new("false")}, {Name: "remote.log.delete.on.disable", Value: new("true")}}, "t")
		c.ok(err)
		c.settle()
		if a := c.engines[c.nodes[0].View().Image().TableWriter(d)].Assigned(); !a[0].Tiered {
			t.Error("the writer is not told that the topic was tiered")
		}
	})
}

func TestSchemas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newCluster(t, 1, map[string]string{"ottla.schema.registry.listener": "n0:8081"}), t.Context()
		c.createTopic(1, nil)
		c.do(protocol.CreateTable, "t")
		host := c.engines[0].Host()
		if _, err := host.Schemas.Schema(ctx, schema.ID{Number: 1}, "t-value"); !errors.Is(err, table.ErrNoSchema) {
			t.Errorf("an unknown id: %v", err)
		}
		resp, err := host.HTTP.Post("http://n0:8081/subjects/t-value/versions", "application/json", strings.NewReader(`{"schema":"\"long\""}`))
		c.ok(err)
		if c.ok(resp.Body.Close()); resp.StatusCode != http.StatusOK {
			t.Fatal(resp.Status)
		}
		parsed, err := host.Schemas.Schema(ctx, schema.ID{Number: 1}, "t-value")
		c.ok(err)
		if text, _, err := parsed.Decode([]byte{6}); string(text) != "3" {
			t.Errorf("decoded %s, %v", text, err)
		}
		if _, format, err := host.Schemas.Latest(ctx, "t-value"); err != nil || format != schema.Avro {
			t.Errorf("the latest schema: %v, %v", format, err)
		}
	})
}

func TestSchemaMustBeOfTheTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newCluster(t, 1, map[string]string{"ottla.schema.registry.listener": "n0:8081"}), t.Context()
		c.createTopic(1, nil)
		c.do(protocol.CreateTable, "t")
		host, subjects := c.engines[0].Host(), []string{"t-eu-value", "shop.Order", "t-Refund", "part", "t-value"}
		for i, subject := range subjects {
			var references string
			if subject == "t-value" {
				references = `{"name":"r3","subject":"part","version":1}`
			}
			body := fmt.Sprintf(`{"schema":%q,"references":[%s]}`, fmt.Sprintf(`{"type":"record","name":"r%d","fields":[]}`, i), references)
			resp, err := host.HTTP.Post("http://n0:8081/subjects/"+subject+"/versions", "application/json", strings.NewReader(body))
			c.ok(err)
			c.ok(resp.Body.Close())
		}
		expect := func(want string) {
			var found []string
			for i, subject := range subjects {
				if _, err := host.Schemas.Schema(ctx, schema.ID{Number: int32(i + 1)}, "t-value"); !errors.Is(err, table.ErrNoSchema) {
					c.ok(err)
					found = append(found, subject)
				}
			}
			if got := strings.Join(found, " "); got != want {
				t.Errorf("the topic has the schemas of %s, want %s", got, want)
			}
		}
		expect("t-Refund part t-value")
		_, err := c.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "confluent.value.subject.name.strategy", Value: new(config.RecordNameStrategy)}}, "t")
		c.ok(err)
		c.settle()
		expect("shop.Order t-Refund part t-value")
	})
}

// The second of three batches becomes corrupt under running brokers. Each broker reads in its turn:
// the leader, the follower, and one without a replica.
func TestCorruptBatch(t *testing.T) {
	for _, copies := range []int{1, 2} {
		for role := range 3 {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, sharedStore)
				c.createTopic(2, nil)
				d, producer := c.do(protocol.CreateTable, "t"), c.client()
				for range 3 {
					c.ok(producer.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr())
				}
				c.settle()
				replicas := c.nodes[0].View().Image().TableTopic(d).Partition(0).Replicas
				log := c.engines[[]int32{replicas[0], replicas[1], 3 - replicas[0] - replicas[1]}[role]].Host().Log
				got, err := log.Fetch(t.Context(), d, table.Position{Epoch: -1}, nil)
				c.ok(err)
				for i := range copies { // first the replica that is read
					c.ok(c.disks[replicas[(role+i)%2]].Flip("/data/t-0/00000000000000000000.log", int64(2*len(got.Batches)-2), 1))
				}
				for range 60 {
					c.settle()
					got, err = log.Fetch(t.Context(), d, table.Position{Offset: 1}, nil)
					if h, _ := record.ParseHeader(got.Batches); err == nil && h.BaseOffset != 1 {
						t.Fatalf("role %d, %d corrupt copies: the batch is skipped", role, copies)
					}
					if copies == 1 && errors.As(err, new(*table.GapError)) {
						t.Fatalf("role %d: a batch that can be repaired: %v", role, err)
					}
				}
				if err == nil {
					err = record.CheckCRC(got.Batches)
				}
				if gap, ok := errors.AsType[*table.GapError](err); copies == 1 && err != nil || copies == 2 && (!ok || gap.Start != 2) {
					t.Errorf("role %d, %d corrupt copies: %v", role, copies, err)
				}
				if got, err := log.Fetch(t.Context(), d, table.Position{Offset: 2, Epoch: -1}, nil); len(got.Batches) == 0 {
					t.Errorf("role %d, %d corrupt copies: after the batch: %v", role, copies, err)
				}
			})
		}
	}
}
