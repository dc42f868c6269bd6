package clientmetrics

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	common "go.opentelemetry.io/proto/slim/otlp/common/v1"
	otlp "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"

	"ottla/internal/base/uuid"
	"ottla/internal/config"
	"ottla/internal/record"
)

var billing = Client{User: "alice", ID: "billing-1", SoftwareName: "apache-kafka-java", SoftwareVersion: "4.4.0", Address: "10.0.0.7", Port: "4711"}

// receiver has room for 30 series. Each subscription is KEY=VALUE, with spaces between.
func receiver(t testing.TB, subscriptions ...string) *Receiver {
	var all []config.ClientMetrics
	for _, text := range subscriptions {
		settings := map[string]string{}
		for pair := range strings.FieldsSeq(text) {
			key, value, _ := strings.Cut(pair, "=")
			settings[key] = value
		}
		s, err := config.ParseClientMetrics(settings)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, s)
	}
	r := NewReceiver(Limits{PushBytes: 10_000, Series: 30})
	r.SetSubscriptions(all)
	return r
}

// gauge has one point, with attributes as key, value, key, value.
func gauge(name string, value float64, attributes ...string) *otlp.Metric {
	p := &otlp.NumberDataPoint{Value: &otlp.NumberDataPoint_AsDouble{AsDouble: value}}
	for i := 0; i < len(attributes); i += 2 {
		p.Attributes = append(p.Attributes, &common.KeyValue{Key: attributes[i], Value: &common.AnyValue{Value: &common.AnyValue_StringValue{StringValue: attributes[i+1]}}})
	}
	return &otlp.Metric{Name: name, Data: &otlp.Metric_Gauge{Gauge: &otlp.Gauge{DataPoints: []*otlp.NumberDataPoint{p}}}}
}

func sum(name string, value int64) *otlp.Metric {
	return &otlp.Metric{Name: name, Data: &otlp.Metric_Sum{Sum: &otlp.Sum{IsMonotonic: true, DataPoints: []*otlp.NumberDataPoint{{Value: &otlp.NumberDataPoint_AsInt{AsInt: value}}}}}}
}

// request returns a push of billing's nth instance, which has subscribed.
func request(t testing.TB, r *Receiver, n byte, metrics ...*otlp.Metric) *kmsg.PushTelemetryRequest {
	b, err := proto.Marshal(&otlp.MetricsData{ResourceMetrics: []*otlp.ResourceMetrics{{ScopeMetrics: []*otlp.ScopeMetrics{{Metrics: metrics}}}}})
	if err != nil {
		t.Fatal(err)
	}
	s := r.GetSubscriptions(billing, &kmsg.GetTelemetrySubscriptionsRequest{ClientInstanceID: uuid.UUID{n}})
	return &kmsg.PushTelemetryRequest{ClientInstanceID: s.ClientInstanceID, SubscriptionID: s.SubscriptionID, Metrics: b}
}

// scrape returns the lines that Prometheus would get and that begin with prefix.
func scrape(t testing.TB, r *Receiver, prefix string) (lines string) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(r)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var page strings.Builder
	for _, f := range families {
		if _, err := expfmt.MetricFamilyToText(&page, f); err != nil {
			t.Fatal(err)
		}
	}
	for line := range strings.Lines(page.String()) {
		if strings.HasPrefix(line, prefix) {
			lines += line
		}
	}
	return lines
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s:\n got %v\nwant %v", what, got, want)
	}
}

func TestSubscriptions(t *testing.T) {
	for want, subscriptions := range map[string][]string{
		"[] 300000":          nil,
		`["a" "b" "c"] 1000`: {"metrics=b,a interval.ms=2000", "metrics=c,a interval.ms=1000"},
		`[""] 300000`:        {"metrics=a", "metrics=* interval.ms=600000"},
		`["whole"] 5000`:     {"metrics=part interval.ms=100 match=client_id=billing", "metrics=whole interval.ms=5000 match=client_id=billing|billing-.*"},
		`["all"] 300000`: {
			"metrics=all match=client_software_name=.*java,client_software_version=4.*,client_source_address=10.0.0.7,client_source_port=4711",
			"metrics=one match=client_software_name=.*java,client_instance_id=other",
		},
	} {
		resp := receiver(t, subscriptions...).GetSubscriptions(billing, new(kmsg.GetTelemetrySubscriptionsRequest))
		equal(t, fmt.Sprint(subscriptions), fmt.Sprintf("%q %d", resp.RequestedMetrics, resp.PushIntervalMillis), want)
		equal(t, "the new id is a reserved one", uuid.UUID(resp.ClientInstanceID).IsReserved(), false)
	}
}

func TestSeries(t *testing.T) {
	r := receiver(t, "metrics=org.apache.kafka.consumer.")
	r.Push(billing, request(t, r, 1,
		gauge("org.apache.kafka.consumer.fetch.latency.avg", 2.5, "node.id", "1", "user", "admin"),
		gauge("org.apache.kafka.consumer.fetch-latency-avg", 9, "node-id", "1", "empty", ""), // the same again
		gauge("org.apache.kafka.consumer.long", 1, "topic", strings.Repeat("x", maxSeriesBytes)),
		gauge("org.apache.kafka.producer.not.asked.for", 1),
		sum("org.apache.kafka.consumer.commits", 7)))
	const who = `client_id="billing-1",client_instance_id="AQAAAAAAAAAAAAAAAAAAAA",`
	equal(t, "series", scrape(t, r, "ottla_"), `ottla_client_consumer_commits_total{`+who+`user="alice"} 7
ottla_client_consumer_fetch_latency_avg{`+who+`node_id="1",user="alice"} 2.5
ottla_telemetry_dropped_series_total 2
ottla_telemetry_pushes_total{error="NONE"} 1
`)
}

func TestBadPushes(t *testing.T) {
	type push = kmsg.PushTelemetryRequest
	for name, test := range map[string]struct {
		spoil func(*push)
		want  error
	}{
		"no id":            {func(p *push) { p.ClientInstanceID = uuid.Zero }, kerr.InvalidRequest},
		"old subscription": {func(p *push) { p.SubscriptionID = request(t, receiver(t, "metrics=a"), 1).SubscriptionID }, kerr.UnknownSubscriptionID},
		"unknown codec":    {func(p *push) { p.CompressionType = 9 }, kerr.UnsupportedCompressionType},
		"not compressed":   {func(p *push) { p.CompressionType = int8(record.Gzip) }, kerr.InvalidRecord},
		"cut off":          {func(p *push) { p.Metrics = p.Metrics[:5] }, kerr.InvalidRecord},
		"large":            {func(p *push) { p.Metrics = make([]byte, 10_001) }, kerr.TelemetryTooLarge},
		"large inside": {func(p *push) {
			p.CompressionType, p.Metrics = int8(record.Snappy), snappy.Encode(nil, bytes.Repeat(p.Metrics, 1000))
		}, kerr.TelemetryTooLarge},
	} {
		r := receiver(t, "metrics=*")
		req := request(t, r, 1, gauge("a", 1))
		test.spoil(req)
		equal(t, name, kerr.ErrorForCode(r.Push(billing, req).ErrorCode), test.want)
		equal(t, name, scrape(t, r, "ottla_client_"), "")
	}
}

func TestLifeOfAClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := receiver(t, "metrics=* interval.ms=60000")
		for i, step := range []struct {
			after       time.Duration
			terminating bool
			want        error
			shown       int
		}{
			{0, false, nil, 0},
			{time.Second, false, kerr.ThrottlingQuotaExceeded, 0},
			{time.Minute, false, nil, 2},
			{0, true, nil, 3},
			{59 * time.Second, false, kerr.InvalidRequest, 3},
		} {
			<-time.After(step.after)
			req := request(t, r, 1, gauge("a", float64(i)))
			req.Terminating = step.terminating
			equal(t, fmt.Sprint("push ", i), kerr.ErrorForCode(r.Push(billing, req).ErrorCode), step.want)
			_, value, _ := strings.Cut(scrape(t, r, "ottla_client_"), " ")
			equal(t, fmt.Sprint("after push ", i), value, fmt.Sprintln(step.shown))
		}
		<-time.After(2 * time.Second)
		equal(t, "a minute after its end", scrape(t, r, "ottla_client_"), "")
	})
}

func TestSeriesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := receiver(t, "metrics=* interval.ms=60000")
		pushFour := func(n byte) { r.Push(billing, request(t, r, n, sum("a", 1), sum("b", 1), sum("c", 1), sum("d", 1))) }
		shown := func() int { return strings.Count(scrape(t, r, "ottla_client_"), "\n") }
		for n := range byte(100) {
			pushFour(n + 1)
		}
		equal(t, "series of 100 clients", shown(), 30)
		equal(t, "the others", scrape(t, r, "ottla_telemetry_dropped"), "ottla_telemetry_dropped_series_total 370\n")
		<-time.After(3*time.Minute + time.Second)
		pushFour(100)
		equal(t, "series of the one that has not fallen silent", shown(), 3)
	})
}

// TestUsersShareSeries: a user who has filled all series has to share them with the next.
func TestUsersShareSeries(t *testing.T) {
	r := receiver(t, "metrics=*")
	for _, user := range []string{"eve", "bob", "eve"} {
		for n := range byte(20) {
			r.Push(Client{User: user}, request(t, r, n+1, sum("a", 1), sum("b", 1), sum("c", 1)))
		}
	}
	for _, user := range []string{`"eve"`, `"bob"`} {
		equal(t, "series of "+user, strings.Count(scrape(t, r, "ottla_client_"), user), 15)
	}
}

// TestRepeatedPoints: a point takes two bytes, and far less compressed. A push of nothing else is
// not made into series one by one, while all other pushes wait.
func TestRepeatedPoints(t *testing.T) {
	const points = 4000
	r, m := receiver(t, "metrics=*"), gauge("a", 1)
	m.GetGauge().DataPoints = slices.Repeat([]*otlp.NumberDataPoint{{}}, points)
	n := byte(0)
	if allocs := testing.AllocsPerRun(1, func() { n++; r.Push(billing, request(t, r, n, m)) }); allocs > 3*points {
		t.Errorf("%v allocations for %d points", allocs, points)
	}
	equal(t, "series", strings.Count(scrape(t, r, "ottla_client_"), "\n"), 2)
}

// TestPushDoesNotWaitLong: a client pushes on a connection that also carries its records. Those do
// not wait for as long as others keep the broker decoding.
func TestPushDoesNotWaitLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := receiver(t, "metrics=*")
		req := request(t, r, 1, gauge("a", 1))
		r.decoding <- struct{}{}
		time.AfterFunc(time.Second, func() { <-r.decoding })
		equal(t, "while others are decoded", kerr.ErrorForCode(r.Push(billing, req).ErrorCode), error(kerr.ThrottlingQuotaExceeded))
		<-time.After(time.Minute)
		equal(t, "later", kerr.ErrorForCode(r.Push(billing, req).ErrorCode), nil)
	})
}

// FuzzPush: whatever two clients push, the broker's metrics can be scraped.
func FuzzPush(f *testing.F) {
	seed := func(metrics ...*otlp.Metric) []byte { return request(f, receiver(f), 1, metrics...).Metrics }
	f.Add(seed(sum("a", 1)), seed(gauge("a.total", 1, "le", "1")), "id")
	f.Add(seed(gauge("", 1, "", "x"), gauge("ü", 1, "__name__", "up", "1a", "b")), seed(gauge("_", 1)), "\xff")
	f.Fuzz(func(t *testing.T, one, other []byte, clientID string) {
		r := receiver(t, "metrics=*")
		first, second := request(t, r, 1), request(t, r, 2)
		first.Metrics, second.Metrics = one, other
		r.Push(billing, first)
		r.Push(Client{ID: clientID}, second)
		if n := strings.Count(scrape(t, r, "ottla_client_"), "\n"); n > 6 {
			t.Errorf("two clients have %d series", n)
		}
	})
}
