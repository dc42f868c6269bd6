package node_test

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/node"
	"ottla/test/testnode"
)

// Only a lone voter invents a cluster id. A node that cannot reach the others formats nothing.
func TestClusterIDIsNotMadeUp(t *testing.T) {
	for name, test := range map[string]struct {
		settings map[string]string
		want     string
	}{
		"one of two voters": {map[string]string{"controller.quorum.voters": "1@127.0.0.1:9093,2@127.0.0.1:9094"}, "waiting for 2@127.0.0.1:9094"},
		"broker without a controller": {map[string]string{
			"process.roles": "broker", "listeners": "PLAINTEXT://127.0.0.1:0", "controller.quorum.voters": "9@127.0.0.1:1",
		}, "no controller has reported the cluster id"},
	} {
		t.Run(name, func(t *testing.T) {
			disk := testnode.NewDisk(t)
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			defer cancel()
			b, err := node.Start(ctx, testnode.Options(t, disk, test.settings))
			if err == nil {
				t.Fatal("it started", b.Close())
			}
			if !strings.Contains(err.Error(), test.want) {
				t.Errorf("error %q, want one about %q", err, test.want)
			}
			if _, err := disk.Stat("/data/meta.properties"); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("the directory was formatted (%v)", err)
			}
		})
	}
}

// A topic's size is that of all its partitions here.
func TestTopicSize(t *testing.T) {
	b := testnode.Start(t, testnode.NewDisk(t), nil)
	c := testnode.Dial(t, b)
	one := testnode.Batch(100)
	for name, partitions := range map[string]int32{"a": 1, "b": 3, "empty": 1} {
		topic := c.CreateTopic(name, partitions)
		for p := range partitions {
			if name != "empty" {
				c.Produce(topic, p, one)
			}
		}
	}
	// Partitions without records may not have a log yet.
	empty, err := b.Broker().Replicas.GetByName("empty", 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := empty.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	families, err := b.Registerer().(*prometheus.Registry).Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]int{}
	for _, family := range families {
		for _, m := range family.Metric {
			if family.GetName() == "ottla_topic_size_bytes" {
				// The labels are sorted by name: tier, topic.
				got[m.Label[1].GetValue()+" "+m.Label[0].GetValue()] = int(m.GetGauge().GetValue())
			}
		}
	}
	if diff := cmp.Diff(map[string]int{"a local": len(one), "b local": 3 * len(one), "empty local": 0}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
