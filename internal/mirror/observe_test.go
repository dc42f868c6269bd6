package mirror_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
	"ottla/internal/admin/mirrors"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
	"ottla/internal/transport/memnet"
)

// series returns the mirrors' metrics, by name without the prefix and the values of their labels,
// as in "partitions m mirroring".
func (c *cluster) series(registry *prometheus.Registry) map[string]float64 {
	c.t.Helper()
	families, err := registry.Gather()
	must(c.t, err)
	values := map[string]float64{}
	for _, f := range families {
		name, ok := strings.CutPrefix(f.GetName(), "ottla_mirror_")
		for _, s := range f.Metric {
			key := name
			for _, l := range s.Label {
				key += " " + l.GetValue()
			}
			if ok {
				values[key] = s.GetGauge().GetValue() + s.GetCounter().GetValue()
			}
		}
	}
	return values
}

// expectSeries checks that metrics are within the bounds of want.
func (c *cluster) expectSeries(registry *prometheus.Registry, want map[string][2]float64) {
	c.t.Helper()
	values := c.series(registry)
	for key, bounds := range want {
		if value, ok := values[key]; !ok || value < bounds[0] || value > bounds[1] {
			c.t.Errorf("%s is not within %v: %v", key, bounds, values)
		}
	}
}

// expectHealth checks the kinds of the node's problems, and returns their texts.
func (c *cluster) expectHealth(want ...health.Kind) (text string) {
	c.t.Helper()
	var kinds []health.Kind
	for _, p := range c.node.Problems() {
		kinds, text = append(kinds, p.Kind), text+p.What+". "+p.Means+"\n"
	}
	if !slices.Equal(kinds, want) {
		c.t.Errorf("cluster %s has the problems %v, want %v:\n%s", c.host, kinds, want, text)
	}
	return text
}

func TestMetricsAndHealth(t *testing.T) {
	inBubble(t, func(a, b *cluster) {
		t := a.t
		a.createTopic("orders", 2, "cleanup.policy", "compact", "delete.retention.ms", "100000")
		a.write("orders", 0, "a", "b")
		if n := len(b.series(b.metrics)) + len(b.series(b.partitionMetrics)); n > 0 {
			t.Errorf("%d series without a mirror", n)
		}
		b.mirror(a, "orders")
		b.awaitCopy(a, "orders")
		b.expectHealth()
		b.expectSeries(b.metrics, map[string][2]float64{
			"state m mirroring": {1, 1}, "partitions m mirroring": {2, 2}, "lag_records m": {0, 0}, "lag_seconds m": {0, 1}, "copied_bytes_total m": {61, 200},
		})

		must(t, b.mirrors.Pause(t.Context(), "m"))
		time.Sleep(time.Second)
		a.write("orders", 1, "c", "d", "e")
		time.Sleep(59 * time.Second)
		b.expectSeries(b.metrics, map[string][2]float64{
			"state m paused": {1, 1}, "state m mirroring": {0, 0}, "lag_records m": {3, 3}, "lag_seconds m": {59, 62}, "lag_limit_ratio m": {0.59, 0.62},
			"problem_partitions m lag_nears_limit": {1, 1},
		})
		b.expectSeries(b.partitionMetrics, map[string][2]float64{
			"partition_lag_records m 0 orders": {0, 0}, "partition_lag_records m 1 orders": {3, 3}, "partition_lag_seconds m 1 orders": {59, 62},
			"partition_problem m 1 lag_nears_limit orders": {1, 1},
		})
		if n := len(b.series(b.metrics)); n != 24 { // as docs/reference/metrics.md says
			t.Errorf("a mirror has %d series", n)
		}
		if text := b.expectHealth(health.MirrorLag); !strings.Contains(text, "mirror m") || !strings.Contains(text, "orders-1: The lag is") {
			t.Error(text)
		}

		must(t, b.mirrors.Resume(t.Context(), "m", nil))
		b.awaitCopy(a, "orders")
		b.promote()
		b.expectHealth()
		a.write("orders", 0, "f")
		b.awaitProblem("orders", 0, protocol.LateWrites)
		b.expectHealth(health.MirrorLateWrites)
		b.expectSeries(b.metrics, map[string][2]float64{"state m promoted": {1, 1}, "partitions m stopped": {2, 2}, "problem_partitions m late_writes": {1, 1}})
	})
}

// TestLostSourceIsTheOnlyProblem: a transaction that was open when the source went away does not
// hang, and a group that reads at the source is not behind here.
func TestLostSourceIsTheOnlyProblem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		a, b := startCluster(t, network, "a", nil), startCluster(t, network, "b", map[string]string{"transaction.max.timeout.ms": "10000"})
		a.createTopic("orders", 1)
		a.write("orders", 0, "a", "b")
		a.commit("billing", "orders", 0, 1)
		b.mirror(a, "orders")
		time.Sleep(health.BehindAfter + 20*time.Second)
		a.expectHealth(health.GroupBehind)
		if offset := b.committed("billing", "orders", 0); offset != 1 {
			t.Fatalf("the group is at offset %d", offset)
		}
		b.expectHealth()

		a.beginTransaction("orders", 0, "c")
		b.awaitCopy(a, "orders")
		must(t, a.node.Close())
		time.Sleep(time.Minute) // longer than a transaction may take here
		if problems := b.node.Problems(); len(problems) != 1 || problems[0].What != "Mirror m cannot follow its source" {
			t.Errorf("%+v", problems)
		}
		if m := b.await("a problem", func(m mirrors.Mirror) bool { return m.ProblemCount > 0 }); m.ProblemCount != 1 || !strings.HasPrefix(m.Problems[0], protocol.MirrorSourceDown) {
			t.Errorf("%d problems: %q", m.ProblemCount, m.Problems)
		}
		b.expectSeries(b.metrics, map[string][2]float64{"link_problems m": {1, 1}, "lag_seconds m": {55, 120}})
		producers, describeErr := b.admin.DescribeProducers(t.Context(), map[string]map[int32]struct{}{"orders": {0: {}}})
		hanging, err := admin.FindHangingTxns(t.Context(), admin.New(b.client, time.Minute), nil, time.Minute)
		must(t, errors.Join(describeErr, err))
		if open := producers.SortedProducers(); len(hanging) > 0 || !slices.ContainsFunc(open, isOpen) {
			t.Errorf("of the producers %+v, these hang: %+v", open, hanging)
		}
	})
}

func isOpen(p kadm.DescribedProducer) bool { return p.CurrentTxnStartOffset >= 0 }
