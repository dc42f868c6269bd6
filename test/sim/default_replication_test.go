//go:build slow

package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// newUnsetWorld returns a world whose files say nothing about replication.
func newUnsetWorld(t *testing.T, controllers, brokers int) *world {
	w := newWorld(t, 1, controllers, brokers)
	w.factorUnset = true
	t.Cleanup(w.stopAll)
	return w
}

// create creates a topic without settings, and returns the response for it.
func (w *world) create(name string, replicas int16) kmsg.CreateTopicsResponseTopic {
	w.t.Helper()
	resp := mustAsk[*kmsg.CreateTopicsResponse](w.brokers()[0], createTopicOf(name, 1, replicas)).Topics[0]
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		w.t.Fatalf("create topic %s: %v", name, err)
	}
	return resp
}

// createOffsetsTopic waits until a group has a coordinator.
func (w *world) createOffsetsTopic() {
	w.t.Helper()
	client := w.client()
	defer client.Close()
	for end := time.Now().Add(20 * time.Second); kadm.NewClient(client).FindGroupCoordinators(w.t.Context(), "g").Error() != nil; time.Sleep(time.Second) {
		if time.Now().After(end) {
			w.t.Fatal("the group has no coordinator")
		}
	}
}

// asAdmin calls do with an administrator's client.
func (w *world) asAdmin(do func(*admin.Cluster) error) {
	w.t.Helper()
	client := w.client(kgo.SoftwareNameAndVersion(protocol.OwnSoftware, "1"))
	defer client.Close()
	if err := do(admin.New(client, time.Minute)); err != nil {
		w.t.Fatal(err)
	}
	time.Sleep(5 * time.Second) // until all nodes have the change, and have sent a heartbeat
}

// expectMinISR checks the value and the source that DescribeConfigs has for a topic.
func (w *world) expectMinISR(topic, want string) {
	w.t.Helper()
	w.asAdmin(func(c *admin.Cluster) error {
		s, err := c.Settings(w.t.Context(), admin.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: topic}, []string{"min.insync.replicas"})
		if err == nil && *s[0].Value+" by "+s[0].Source != want {
			w.t.Errorf("min.insync.replicas of %s is %s by %s, want %s", topic, *s[0].Value, s[0].Source, want)
		}
		return err
	})
}

// setClusterMinISR sets the cluster's min.insync.replicas, or unsets it if value is empty.
func (w *world) setClusterMinISR(value string) {
	w.t.Helper()
	set, drop := map[string]string{"min.insync.replicas": value}, []string(nil)
	if value == "" {
		set, drop = nil, []string{"min.insync.replicas"}
	}
	w.asAdmin(func(c *admin.Cluster) error {
		_, _, err := c.Alter(w.t.Context(), admin.Resource{Kind: kmsg.ConfigResourceTypeBroker}, set, drop, false)
		return err
	})
}

// TestDefaultFactorWhileForming: topics that are created before the third broker has ever started
// get a replica on it, also after the controller's restart. One with its own factor does not.
func TestDefaultFactorWhileForming(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newUnsetWorld(t, 1, 3)
		late := w.nodes[3]
		w.nodes = w.nodes[:3]
		w.startAll()
		w.create("default", -1)
		w.create("chosen", 2)
		w.createOffsetsTopic()
		w.nodes[0].stop()
		w.nodes = append(w.nodes, late)
		w.startAll()
		w.awaitInSync("default", 3)
		w.awaitInSync(records.GroupTopic, 3)
		w.expectMinISR("default", "2 by default")
		if got := w.partitionOf("chosen").Replicas; len(got) != 2 {
			t.Errorf("a topic with a factor of 2 has the replicas %v", got)
		}
	})
}

// TestDefaultFactorWaitsForBrokers: beside three controllers, a topic waits for a broker that
// starts a little later than the others.
func TestDefaultFactorWaitsForBrokers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newUnsetWorld(t, 3, 3)
		late := w.nodes[5]
		w.nodes = w.nodes[:5]
		w.startAll()
		w.nodes = append(w.nodes, late)
		var starting sync.WaitGroup
		defer starting.Wait()
		starting.Go(func() {
			time.Sleep(time.Second)
			if err := late.start(t.Context()); err != nil {
				t.Error(err)
			}
		})
		req := createTopicOf("t", 1, -1)
		req.TimeoutMillis = 30_000
		if got := mustAsk[*kmsg.CreateTopicsResponse](w.nodes[3], req).Topics[0].ReplicationFactor; got != 3 {
			t.Errorf("the topic has %d replicas, want 3", got)
		}
	})
}

// TestRaiseAllTopics: a topic that takes after one with a single replica gets three, and one plan
// raises the topics with fewer.
func TestRaiseAllTopics(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newUnsetWorld(t, 1, 4)
		w.startAll()
		w.create("one", 1)
		w.create("four", 4)
		client := w.client()
		defer client.Close()
		if request, gets := admin.InheritedFactor(t.Context(), client, createTopicOf("copy", 1, 1).Topics[0]); request != -1 || gets != 3 {
			t.Errorf("a copy asks for %d replicas and gets %d, want -1 and 3", request, gets)
		}
		w.asAdmin(func(c *admin.Cluster) error {
			topics, err := kadm.NewClient(client).ListTopics(t.Context())
			if err != nil {
				return err
			}
			moves, err := admin.PlanReplicationFactor(t.Context(), c, admin.WithFewerReplicas(topics.Sorted(), 3), 3)
			if len(moves) != 1 || moves[0].Topic != "one" || len(moves[0].To) != 3 {
				t.Errorf("the plan is %v, want three replicas for topic one", moves)
			}
			return err
		})
	})
}

// TestDefaultFactorWithBrokerDown: a broker that is down gets its replica.
func TestDefaultFactorWithBrokerDown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newUnsetWorld(t, 1, 3)
		w.startAll()
		w.brokers()[2].stop()
		created := w.create("t", -1)
		if created.ReplicationFactor != 3 {
			t.Errorf("the topic has %d replicas, want 3", created.ReplicationFactor)
		}
		w.write("t", created.TopicID, "x")
	})
}

// TestDefaultFactorWithFewBrokers: three controllers do not make a smaller cluster wait for ever.
func TestDefaultFactorWithFewBrokers(t *testing.T) {
	t.Parallel()
	for _, brokers := range []int{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			w := newUnsetWorld(t, 3, brokers)
			w.startAll()
			if got := int(w.create("t", -1).ReplicationFactor); got != brokers {
				t.Errorf("the topic has %d replicas on %d brokers", got, brokers)
			}
			w.createOffsetsTopic()
		})
	}
}

// TestDefaultMinISRFollowsFactor: three replicas acknowledge on two, and two on one. A replica that
// is being added stops no write.
func TestDefaultMinISRFollowsFactor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newUnsetWorld(t, 1, 3)
		w.startAll()
		topic, brokers := w.create("t", 1).TopicID, w.brokers()
		ids := []int32{2, 3, 4}
		alone := func(want error) {
			t.Helper()
			brokers[1].stop()
			brokers[2].stop()
			time.Sleep(time.Second)
			if err := w.writeOnce(brokers[0], topic, "x"); !errors.Is(err, want) {
				t.Errorf("a write to the last of the replicas %v: %v, want %v", w.partitionOf("t").Replicas, err, want)
			}
		}
		w.reassign("t", ids[:1])
		w.awaitReassigned("t")
		alone(nil)
		w.reassign("t", ids)
		alone(nil)
		w.startAll()
		w.awaitReassigned("t")
		w.expectMinISR("t", "2 by default")
		alone(kerr.NotEnoughReplicas)
		w.startAll()
		w.reassign("t", ids[:2])
		w.awaitReassigned("t")
		w.expectMinISR("t", "1 by default")
		alone(nil)
	})
}

// TestChosenReplicationIsObeyed: a value of 1 holds whether it is in a broker's file, which the
// controller does not have, or set for the cluster.
func TestChosenReplicationIsObeyed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newUnsetWorld(t, 1, 3)
		w.nodes[1].settings = map[string]string{"default.replication.factor": "1", "min.insync.replicas": "1"}
		w.startAll()
		if got := w.create("default", -1).ReplicationFactor; got != 1 {
			t.Errorf("the topic has %d replicas, want 1", got)
		}
		topic := w.create("t", 3).TopicID
		w.expectMinISR("t", "1 by cluster")

		w.nodes[1].stop()
		w.nodes[1].settings = nil
		w.startAll()
		w.setClusterMinISR("")
		w.expectMinISR("t", "2 by default")
		w.setClusterMinISR("1")
		w.brokers()[1].stop()
		w.brokers()[2].stop()
		w.write("t", topic, "x")
	})
}

// TestUpgradeBringsDefaults: an old cluster keeps Kafka's defaults until the upgrade, whose plan
// says what changes. A min.insync.replicas of 1 that was set stays.
func TestUpgradeBringsDefaults(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ chosen, effect, after string }{
		{"", "rises from 1 to 2 for topics with three or more replicas that do not set it, now 1 topic (three)", "2 by default"},
		{"1", "min.insync.replicas stays 1", "1 by cluster"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newUnsetWorld(t, 1, 3)
			old := &records.FeatureLevelRecord{Name: protocol.FeatureMetadataVersion, FeatureLevel: int16(protocol.ELRSince) - 1}
			w.nodes[0].format(uuid.Random(), nil, records.AppendMetadata(nil, old, 0))
			w.startAll()
			w.create("one", -1)
			w.create("three", 3)
			w.expectMinISR("three", "1 by default")
			if c.chosen != "" {
				w.setClusterMinISR(c.chosen)
			}
			w.asAdmin(func(cluster *admin.Cluster) error {
				plan, err := admin.PlanUpgrade(t.Context(), cluster, 0)
				if err != nil {
					return err
				}
				missing := slices.DeleteFunc([]string{"new topics get 3 replicas", c.effect, "stay in 1 topic (one)"}, func(want string) bool {
					return strings.Contains(fmt.Sprint(plan), want)
				})
				if len(missing) > 0 {
					t.Errorf("the plan %v lacks %q", plan, missing)
				}
				_, err = admin.Upgrade(t.Context(), cluster, plan)
				return err
			})
			w.expectMinISR("three", c.after)
			if got := w.create("new", -1).ReplicationFactor; got != 3 {
				t.Errorf("a new topic has %d replicas, want 3", got)
			}
		})
	}
}
