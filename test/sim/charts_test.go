//go:build slow

package sim

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/observe/history"
	"ottla/internal/protocol/handshake"
)

// withAdmin calls f with a new client of ottla's own.
func (w *world) withAdmin(f func(*admin.Cluster, *kgo.Client) error) {
	w.t.Helper()
	var seeds []string
	for _, n := range w.brokers() {
		if n.process != nil {
			seeds = append(seeds, n.address())
		}
	}
	client, err := kgo.NewClient(append(admin.ClientOptions("test"), kgo.SeedBrokers(seeds...), handshake.Dialer(w.dialer("client")))...)
	if err == nil {
		defer client.Close()
		err = f(admin.New(client, time.Minute), client)
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

// topicUses returns the use of each topic, and why it is unknown if it is.
func (w *world) topicUses() (uses map[string]admin.TopicUse, unknown error) {
	w.t.Helper()
	uses = map[string]admin.TopicUse{}
	w.withAdmin(func(c *admin.Cluster, client *kgo.Client) error {
		listed, err := kadm.NewClient(client).ListTopics(w.t.Context())
		if err != nil {
			return err
		}
		topics, err := c.Topics(w.t.Context(), listed.Sorted())
		for _, t := range topics {
			uses[t.Name] = t.TopicUse
		}
		unknown = c.WhyUseIsUnknown()
		return err
	})
	return uses, unknown
}

// readOne reads the first record of a topic as a consumer.
func (w *world) readOne(topic string) {
	w.t.Helper()
	client := w.client(kgo.ConsumeTopics(topic))
	defer client.Close()
	if err := client.PollFetches(w.t.Context()).Err(); err != nil {
		w.t.Fatal(err)
	}
}

// TestLastUseOutlastsItsBroker: a write and a read that only the leader has seen stay known after
// it has lost its disk and all brokers have crashed. Followers are not readers.
func TestLastUseOutlastsItsBroker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 3)
		read, unread := w.createReplicated("read", 3, 2), w.createReplicated("unread", 3, 2)
		w.createReplicated("idle", 3, 2)
		time.Sleep(15 * time.Second)
		began := time.Now()
		time.Sleep(time.Second)
		w.write("read", read, "x")
		w.write("unread", unread, "x")
		w.readOne("read")
		time.Sleep(80 * time.Second)

		leader, _ := w.leaderAndFollower("read")
		leader.crash()
		time.Sleep(15 * time.Second)
		uses, unknown := w.topicUses()
		if _, known := uses["idle"].Unused(began); known || unknown == nil || !strings.Contains(unknown.Error(), "out of service") {
			t.Errorf("without a broker the idle topic has %+v, because of %v", uses["idle"], unknown)
		}
		for _, n := range w.brokers() {
			if n.process != nil {
				n.crash()
			}
		}
		leader.fs, leader.formatNew = emptyDisk(t), []string{"/data"}
		w.startAll()

		uses, unknown = w.topicUses()
		near := func(at *time.Time) bool { return at != nil && at.After(began) && at.Sub(began) < 15*time.Second }
		if r, u := uses["read"], uses["unread"]; unknown != nil || !near(r.LastWrite) || !near(r.LastRead) || !near(u.LastWrite) || u.LastRead != nil {
			t.Errorf("the topics that were used at %v have %+v and %+v, error %v", began, r, u, unknown)
		}
		for _, x := range []struct {
			topic         string
			since         time.Time
			unused, known bool
		}{
			{"idle", began, true, true}, {"idle", began.Add(-time.Hour), false, false},
			{"read", began, false, true}, {"read", began.Add(time.Minute), true, true},
		} {
			if unused, known := uses[x.topic].Unused(x.since); unused != x.unused || known != x.known {
				t.Errorf("topic %s since %v: unused %t, known %t", x.topic, x.since, unused, known)
			}
		}
	})
}

// TestChartsOfAnIncident: traffic, lag and the replicas of a killed broker are in each span after
// all brokers have restarted. The traffic of two leaders adds up.
func TestChartsOfAnIncident(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 3)
		topic, value := w.createReplicated("t", 3, 2), strings.Repeat("x", 10_000)
		w.write("t", topic, value)
		w.withAdmin(func(_ *admin.Cluster, client *kgo.Client) error {
			offsets := kadm.Offsets{}
			offsets.AddOffset("t", 0, 0, -1)
			return kadm.NewClient(client).CommitAllOffsets(t.Context(), "g", offsets)
		})
		time.Sleep(70 * time.Second)
		leader, _ := w.leaderAndFollower("t")
		leader.kill()
		w.write("t", topic, value)
		time.Sleep(30 * time.Second)
		w.startAll()
		w.awaitInSync("t", 3)
		time.Sleep(time.Minute)
		w.stopAll()
		w.startAll()

		for _, span := range []history.Span{history.Hour, history.Day, history.Week} {
			w.withAdmin(func(c *admin.Cluster, _ *kgo.Client) error {
				peak := func(kind history.Kind, metric int, names ...string) float32 {
					h, err := c.History(t.Context(), history.Query{Kind: kind, Span: span}, names...)
					if err != nil || len(h.Series) == 0 || len(h.Missing) > 0 {
						t.Fatalf("kind %d of the %s: %+v, %v", kind, span, h, err)
					}
					return slices.Max(h.Series[0].Metrics[metric])
				}
				if lag, age := peak(history.Group, history.LagRecords, "g"), peak(history.Group, history.LagSeconds, "g"); lag != 2 || age < 100 || age > 240 {
					t.Errorf("the %s has a lag of %v records and %v s", span, lag, age)
				}
				if ill, p99, used := peak(history.Broker, history.UnderReplicated), peak(history.Broker, history.ProduceP99), peak(history.Disk, history.Used); ill < 1 || p99 <= 0 || used <= 0 {
					t.Errorf("the %s has %v partitions out of sync, a latency of %v ms, and %v bytes on a disk", span, ill, p99, used)
				}
				if rate := peak(history.Topic, history.Written, "t"); span == history.Hour && (rate < 10_000/30 || rate > 11_000/30) {
					t.Errorf("one batch in a step is %v bytes a second", rate)
				}
				u, err := c.UsageOver(t.Context(), span)
				u = u.WithPrefixes(nil, nil, func(name string) bool { return name == "t" })
				if err != nil || len(u.Prefixes) != 1 {
					t.Fatalf("the usage of the %s: %+v, %v", span, u, err)
				}
				for _, rate := range []float64{u.Users[0].Produced, u.Prefixes[0].Produced} {
					if total := rate * u.Seconds; total < 20_000 || total > 21_000 {
						t.Errorf("the %s has %v bytes of two batches: %+v", span, total, u)
					}
				}
				return nil
			})
		}
	})
}
