package mirror_test

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin/mirrors"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
	"ottla/internal/transport/memnet"
	"ottla/test/testenv/disguise"
)

// describing returns an edit by which all topics have three replicas, and inherit these settings.
// An empty value removes the key.
func describing(settings map[string]string) func() edit {
	type entry = kmsg.DescribeConfigsResponseResourceConfig
	e := func(_ kmsg.Request, resp kmsg.Response) {
		switch resp := resp.(type) {
		case *kmsg.MetadataResponse:
			for _, t := range resp.Topics {
				for i := range t.Partitions {
					t.Partitions[i].Replicas = []int32{1, 2, 3}
				}
			}
		case *kmsg.DescribeConfigsResponse:
			for i := range resp.Resources {
				r := &resp.Resources[i]
				for key, value := range settings {
					if r.Configs = slices.DeleteFunc(r.Configs, func(c entry) bool { return c.Name == key }); value != "" {
						r.Configs = append(r.Configs, entry{Name: key, Value: &value, Source: kmsg.ConfigSourceDefaultConfig})
					}
				}
			}
		}
	}
	return func() edit { return e }
}

// created returns the mirror m as `mirror create` shows it.
func (c *cluster) created() mirrors.Mirror {
	c.t.Helper()
	m, err := c.mirrors.AwaitTopics(c.t.Context(), "m")
	must(c.t, err)
	return m
}

func expectParts(t *testing.T, got any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(got), part) {
			t.Errorf("%q is missing in: %v", part, got)
		}
	}
}

func TestForeignSettings(t *testing.T) {
	withEditedSource(t, describing(map[string]string{"delete.retention.ms": "-1", "segment.ms": "-1", "redpanda.remote.write": "true"}), func(a, b *cluster) {
		t := a.t
		a.createTopic("t", 1, "flush.messages", "1")
		a.write("t", 0, "a")
		b.mirror(a, "t")
		notes := []string{"delete.retention.ms=-1 becomes", "redpanda.remote.write is left out", "flush.messages=1 is not copied", "factor is 1 here and 3"}
		expectParts(t, b.created().Notes, notes...)
		time.Sleep(20 * time.Second)
		b.expectHealth()
		plan, err := b.mirrors.PlanPromotion(t.Context(), "m", briefly)
		must(t, err)
		expectParts(t, plan.Notes, notes...)
		b.promote()
		expectParts(t, b.setting("t", "delete.retention.ms"), "9223372036854775807")
		b.write("t", 0, "b")
		b.expect("t", 0, "0:a 1:b")
	})
}

// A value without a translation shows in create, in health and in a plan, with a remedy that works.
// The topic waits for that, since the default would delete its records.
func TestUntranslatableSetting(t *testing.T) {
	withEditedSource(t, describing(map[string]string{"cleanup.policy": "archive"}), func(a, b *cluster) {
		const remedy = "ottla mirror update m -c cleanup.policy=VALUE"
		t := a.t
		a.createTopic("t", 1)
		b.mirror(a, "t")
		m := b.created()
		if expectParts(t, m.Problems, "archive", remedy); m.TopicCount != 0 {
			t.Error("the topic was created")
		}
		_, err := b.mirrors.PlanPromotion(t.Context(), "m", briefly)
		expectObstacle(t, err, remedy)
		time.Sleep(20 * time.Second)
		if text := b.expectHealth(health.MirrorBlocked); !strings.Contains(text, remedy) || strings.Contains(text, "credentials") {
			t.Error(text)
		}
		m.Spec.SourceConfig, m.Spec.TopicConfig = nil, []protocol.Setting{{Key: "cleanup.policy", Value: "compact"}}
		must(t, b.mirrors.Update(t.Context(), m.Spec, false))
		b.promote()
		expectParts(t, b.setting("t", "cleanup.policy"), "compact")
	})
}

func TestMissingRightsShowEarly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const read, flag = "Read on the topic", "--skip-group-check"
		network := memnet.New()
		a, b := startSecuredSource(t, network, nil), startCluster(t, network, "b", nil)
		a.createACLs("allow mirror describe topic literal orders", "allow mirror describeconfigs topic literal orders", "allow mirror describe group literal billing")
		must(t, b.mirrors.Create(t.Context(), a.byPassword("PLAIN", sourcePassword), false))
		m := b.created()
		expectParts(t, append(m.Blocked(), m.Notes...), read, flag)
		_, err := b.mirrors.PlanPromotion(t.Context(), "m", briefly)
		expectParts(t, err, read, flag)
		time.Sleep(20 * time.Second)
		expectParts(t, b.expectHealth(health.MirrorBlocked, health.MirrorNotReady), read, flag)
		a.createACLs("allow mirror read topic literal orders", describeOffsets)
		time.Sleep(time.Minute)
		b.expectHealth()
		b.promote()
	})
}

func TestReplicationIsKept(t *testing.T) {
	t.Parallel()
	const minISR = "min.insync.replicas"
	for _, c := range []struct {
		name         string
		brokers      int
		sourceMinISR string
		settings     map[string]string
		spec         protocol.MirrorSpec
		want         string // replicas/min.insync.replicas
		notes        int
	}{
		{name: "as at the source", brokers: 3, sourceMinISR: "2", want: "3/2"},
		{name: "majority", brokers: 3, want: "3/2"},
		{name: "too few brokers", brokers: 2, sourceMinISR: "3", want: "2/2", notes: 2},
		{name: "two replicas stay writable", brokers: 2, sourceMinISR: "2", want: "2/1", notes: 2},
		{name: "destination", brokers: 3, sourceMinISR: "2", settings: map[string]string{"default.replication.factor": "2", minISR: "1"}, want: "2/1", notes: 2},
		{name: "flags", brokers: 3, sourceMinISR: "2", spec: protocol.MirrorSpec{ReplicationFactor: 2, TopicConfig: []protocol.Setting{{Key: minISR, Value: "1"}}}, want: "2/1", notes: 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			network := memnet.New()
			startCluster(t, network, "a", nil).createTopic("t", 1)
			b := startBrokers(t, network, c.brokers, c.settings, describing(map[string]string{minISR: c.sourceMinISR})())
			c.spec.Name, c.spec.Source, c.spec.Topics, c.spec.Settings = "m", "a:9092", "t", true
			must(t, b.mirrors.Create(t.Context(), c.spec, false))
			m := b.created()
			awaitSync()
			topics, err := b.admin.ListTopics(t.Context(), "t")
			must(t, err)
			if got := fmt.Sprint(len(topics["t"].Partitions[0].Replicas), "/", b.setting("t", minISR)); got != c.want || len(m.Notes) != c.notes {
				t.Errorf("%s: got %s, want %s; notes %q, problems %q", c.name, got, c.want, m.Notes, m.Problems)
			}
		})
	}
}

// startBrokers starts a cluster that gets the responses of the host a through an edit.
func startBrokers(t *testing.T, network *memnet.Network, n int, settings map[string]string, e edit) (last *cluster) {
	wrap := func(conn net.Conn) net.Conn {
		if conn.RemoteAddr().String() == "a:9092" {
			return disguise.Edited(conn, e)
		}
		return conn
	}
	for id := 1; id <= n; id++ {
		host := fmt.Sprint("b", id)
		all := map[string]string{"node.id": fmt.Sprint(id), "controller.quorum.voters": "1@b1:9093", "process.roles": "broker,controller"}
		if maps.Copy(all, settings); id > 1 {
			all["process.roles"], all["listeners"] = "broker", "PLAINTEXT://"+host+":9092"
		}
		last = startClusterWith(t, network, host, all, wrap)
	}
	return last
}

func TestValidationFollows(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const key = "confluent.value.schema.validation"
		network := memnet.New()
		a := startCluster(t, network, "a", map[string]string{"ottla.schema.registry.listener": "a:8081"})
		b := startCluster(t, network, "b", map[string]string{"ottla.schema.registry.listener": "b:8081"})
		alter := func(c kadm.AlterConfig) {
			_, err := a.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{c}, "t")
			must(t, err)
			awaitSync()
		}
		a.createTopic("t", 1)
		a.write("t", 0, "unchecked")
		alter(kadm.AlterConfig{Name: key, Value: new("true")})
		must(t, b.mirrors.Create(t.Context(), protocol.MirrorSpec{Name: "m", Source: "a:9092", Topics: "t", Settings: true, Schemas: true}, false))
		b.awaitCopy(a, "t")
		expectParts(t, b.setting("t", key), "true")
		if alter(kadm.AlterConfig{Op: kadm.DeleteConfig, Name: key}); b.setting("t", key) != "" {
			t.Error("validation stays after the source has removed it")
		}
	})
}
