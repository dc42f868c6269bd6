package mirror_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/admin/schemas"
	"ottla/internal/protocol"
	"ottla/internal/transport/memnet"
)

func TestOffsetsFollow(t *testing.T) {
	inBubble(t, func(a, b *cluster) {
		t := a.t
		expect := func(when, group string, want int64) {
			t.Helper()
			time.Sleep(11 * time.Second)
			if got := b.committed(group, "t", 0); got != want {
				t.Errorf("%s: group %s is at %d, want %d", when, group, got, want)
			}
		}
		a.createTopic("t", 1)
		a.write("t", 0, "a", "b", "c", "d")
		a.commit("g", "t", 0, 100)
		b.mirror(a, "t")
		expect("beyond the log's end", "g", 4)
		a.commit("g", "t", 0, 1)
		expect("after a rewind at the source", "g", 1)

		consumer := b.newClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		must(t, consumer.CommitRecords(t.Context(), consumer.PollRecords(t.Context(), 2).Records()...))
		a.commit("g", "t", 0, 4)
		expect("while it has a member here", "g", 3)
		a.commit("g", "t", 0, 2)
		consumer.Close()
		expect("after it has read on here", "g", 3)
		_, err := b.mirrors.AwaitTopics(t.Context(), "m")
		must(t, err)
		expect("after an update of the mirror", "g", 3)
		a.commit("g", "t", 0, 4)
		expect("after the source has passed it", "g", 4)
		a.commit("g", "t", 0, 1)
		b.promote()
		expect("after a rewind at the source, and the promotion", "g", 1)
	})
}

// TestTopicCreatedMeanwhile: a topic is created and written here while a slow source is asked for
// the settings of its own.
func TestTopicCreatedMeanwhile(t *testing.T) {
	withEditedSource(t, func() edit {
		return func(req kmsg.Request, _ kmsg.Response) {
			if req.Key() == kmsg.DescribeConfigs.Int16() {
				time.Sleep(5 * time.Second)
			}
		}
	}, func(a, b *cluster) {
		a.createTopic("t", 1, "retention.ms", "1000")
		b.mirror(a, "t")
		time.Sleep(time.Second)
		b.createTopic("t", 1)
		b.write("t", 0, "own")
		awaitSync()
		if got := b.setting("t", "retention.ms"); got == "1000" {
			a.t.Fatalf("the topic here has got retention.ms=%s", got)
		}
		b.awaitText("topic t: it exists here")
		b.write("t", 0, "more")
		b.expect("t", 0, "0:own 1:more")
	})
}

func TestShareGroupsFollow(t *testing.T) {
	inBubble(t, func(a, b *cluster) {
		t := a.t
		a.createTopic("t", 1)
		a.write("t", 0, "a", "b", "c")
		must(t, admin.New(a.client, 10*time.Second).CommitOffsets(t.Context(), "queue", true, offsetsOf("t", 0, 2)))
		b.mirror(a, "t")
		b.promote()
		req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "queue"}}}
		resp, err := req.RequestWith(t.Context(), b.client)
		must(t, err)
		if topics := resp.Groups[0].Topics; len(topics) != 1 || topics[0].Partitions[0].StartOffset != 2 {
			t.Errorf("the share group has %+v", resp.Groups)
		}
	})
}

// register registers an Avro schema, and returns its id.
func (c *cluster) register(subject, text string) (int32, error) {
	content, err := schemas.Read("schema.avsc", strings.NewReader(text), "avro")
	must(c.t, err)
	v, err := schemas.BuiltIn(c.client, 10*time.Second).Register(c.t.Context(), subject, content, false)
	return v.ID, err
}

func TestSchemasFollow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		a := startCluster(t, network, "a", map[string]string{"ottla.schema.registry.listener": "a:8081"})
		b := startCluster(t, network, "b", map[string]string{"ottla.schema.registry.listener": "b:8081"})
		_, err := a.register("first", `"string"`)
		must(t, err)
		time.Sleep(5 * time.Second) // b's registry creates its own _schemas
		must(t, b.mirrors.Create(t.Context(), protocol.MirrorSpec{Name: "m", Source: "a:9092", Topics: "none", Schemas: true}, false))
		b.awaitCopy(a, "_schemas")
		id, err := a.register("second", `"long"`)
		must(t, err)
		b.awaitCopy(a, "_schemas")
		if v, err := schemas.BuiltIn(b.client, 10*time.Second).Version(t.Context(), "second", 1); err != nil || v.ID != id {
			t.Errorf("the mirrored version is %+v, %v; want the id %d", v, err, id)
		}
		if _, err := b.register("third", `"int"`); err == nil || !strings.Contains(err.Error(), "read-only copy by mirror m") {
			t.Errorf("a registration while _schemas is mirrored: %v", err)
		}
		// To b, a record of Confluent's registry at the source is no sign of a second writer.
		foreign := &kgo.Record{Topic: "_schemas", Key: []byte(`{"keytype":"CONFIG","subject":"first","magic":0}`), Value: []byte(`{"compatibilityLevel":"FULL"}`)}
		must(t, a.client.ProduceSync(t.Context(), foreign).FirstErr())
		b.promote()
		if next, err := b.register("third", `"int"`); err != nil || next <= id {
			t.Errorf("a registration after the promotion has the id %d, %v; want one above %d", next, err, id)
		}
	})
}

// The source has assigned ids that were not copied. Records that were copied may have them, so the
// destination skips them, once, whatever its first write is. They are ahead of the clock here.
func TestSchemaIDsAfterFailover(t *testing.T) {
	t.Parallel()
	for _, deleted := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			network := memnet.New()
			a := startCluster(t, network, "a", map[string]string{"ottla.schema.registry.listener": "a:8081"})
			b := startCluster(t, network, "b", map[string]string{"ottla.schema.registry.listener": "b:8081"})
			expect := func(c *cluster, subject, text string, want int32) {
				t.Helper()
				if id, err := c.register(subject, text); err != nil || id != want {
					t.Errorf("%s has the id %d, %v; want %d", subject, id, err, want)
				}
			}
			const last = 2_000_000_000
			ahead := &protocol.CallSchemaRegistryRequest{Method: "PUT", URI: "/ottla/last-id/:.__GLOBAL:", Body: []byte(`{"id":2000000000}`)}
			_, err := a.client.Request(t.Context(), ahead)
			must(t, err)
			expect(a, "copied", `"string"`, last+1)
			time.Sleep(5 * time.Second) // b's registry creates its own _schemas
			must(t, b.mirrors.Create(t.Context(), protocol.MirrorSpec{Name: "m", Source: "a:9092", Topics: "none", Schemas: true}, false))
			b.awaitCopy(a, "_schemas")
			plan, err := b.mirrors.PlanFailover(t.Context(), "m")
			must(t, err)
			_, err = b.mirrors.FailOver(t.Context(), plan, nil)
			must(t, err)
			expect(a, "lost", `"long"`, last+2)
			expect(a, ":.new:lost", `"long"`, last+1)
			if deleted {
				must(t, b.mirrors.Delete(t.Context(), "m"))
			}
			expect(b, "alias", `"string"`, last+1)
			expect(b, "next", `"int"`, last+100_002)
			expect(b, ":.new:next", `"int"`, last+100_001)
		})
	}
}
