//go:build slow

package acceptance

import (
	_ "embed"
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
)

//go:embed testdata/kafka_metrics.txt
var kafkaMetrics string

// TestKafkaMetrics: /metrics/kafka serves what dashboards for Apache Kafka ask for, by their names
// and labels, and with the values that ottla's own metrics have.
func TestKafkaMetrics(t *testing.T) {
	t.Parallel()
	b := start(t, ottla.Config{Properties: map[string]string{"ottla.console.listener": "127.0.0.1:0"}})
	createTopic(t, b, "read", 2)
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.DefaultProduceTopic("read"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"read": {0: kgo.NewOffset()}}))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	for range 10 {
		if err := cl.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if err := cl.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	var offsets kadm.Offsets
	offsets.AddOffset("read", 0, 6, -1)
	if _, err := kadm.NewClient(cl).CommitOffsets(t.Context(), "readers", offsets); err != nil {
		t.Fatal(err)
	}

	served := kafkaPage(t, b)
	parser := expfmt.NewTextParser(model.LegacyValidation)
	if _, err := parser.TextToMetricFamilies(strings.NewReader(served)); err != nil {
		t.Error(err)
	}
	for series, want := range map[string]string{
		`kafka_server_brokertopicmetrics_messagesin_total{topic="read"}`:              "10",
		`kafka_topic_partition_current_offset{partition="0",topic="read"}`:            "10",
		`kafka_topic_partitions{topic="read"}`:                                        "2",
		`kafka_consumergroup_lag{consumergroup="readers",partition="0",topic="read"}`: "4",
		`kafka_consumergroup_lag_sum{consumergroup="readers",topic="read"}`:           "4",
	} {
		equal(t, series, value(served, series), want)
	}
	for line := range strings.Lines(kafkaMetrics) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		if kafkas, ottlas, isServed := strings.Cut(line, " = "); isServed {
			compare(t, b, kafkas, ottlas)
		} else if name, _, _ := strings.Cut(line, ": "); strings.Contains(served, "\n"+name+"{") || strings.Contains(served, "\n"+name+" ") {
			t.Errorf("%s is served, so testdata/kafka_metrics.txt should say from what", name)
		}
	}
}

// compare checks that Kafka's series has the value of ottla's. A counter of the whole process may
// never stand still, so the value may lie between those of two scrapes. Others are compared again.
func compare(t *testing.T, b *ottla.Broker, kafkas, ottlas string) {
	t.Helper()
	if kafkas == ottlas {
		if value(kafkaPage(t, b), kafkas) == "" {
			t.Errorf("%s is not served", kafkas)
		}
		return
	}
	await(t, kafkas+" is "+ottlas, func() string {
		own := func() string { return value(metrics(t, b)+page(t, b, "/metrics/partitions"), ottlas) }
		before, got, want := own(), value(kafkaPage(t, b), kafkas), own()
		if !isBetween(before, got, want) {
			return kafkas + " is " + got + ", " + ottlas + " is " + want
		}
		return kafkas + " is " + ottlas
	})
}

// isBetween reports whether three values are numbers, and ascend or are equal.
func isBetween(low, middle, high string) bool {
	var l, m, h float64
	_, err := fmt.Sscan(low+" "+middle+" "+high, &l, &m, &h)
	return err == nil && l <= m && m <= h
}

func kafkaPage(t *testing.T, b *ottla.Broker) string {
	t.Helper()
	return "\n" + page(t, b, "/metrics/kafka")
}

// value returns the value of a series on a page of metrics, or an empty string if it is not there.
func value(page, series string) string {
	_, rest, _ := strings.Cut(page, "\n"+series+" ")
	v, _, _ := strings.Cut(rest, "\n")
	return v
}
