package clientmetrics

import (
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	common "go.opentelemetry.io/proto/slim/otlp/common/v1"
	otlp "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"
)

// The bounds of one series.
const (
	maxAttributes  = 12   // of the client and of the point together
	maxSeriesBytes = 1024 // of its name and labels
)

// A decoder turns one push into series of Prometheus. It takes gauges and sums, which is all that
// KIP-714 has clients send.
type decoder struct {
	asked subscription
	own   prometheus.Labels // what the broker knows of the client; no attribute replaces these
	most  int               // points that are made into series, also in vain

	series  []prometheus.Metric
	seen    map[string]bool // a series that comes twice would fail the scrape
	tried   int
	dropped int
}

// decode reads OpenTelemetry's MetricsData.
func (d *decoder) decode(b []byte) error {
	var data otlp.MetricsData
	if err := (proto.UnmarshalOptions{DiscardUnknown: true, RecursionLimit: 16}).Unmarshal(b, &data); err != nil {
		return err
	}
	d.seen = map[string]bool{}
	for _, resource := range data.GetResourceMetrics() {
		for _, scope := range resource.GetScopeMetrics() {
			for _, m := range scope.GetMetrics() {
				d.addMetric(m, resource.GetResource().GetAttributes())
			}
		}
	}
	return nil
}

func (d *decoder) addMetric(m *otlp.Metric, ofClient []*common.KeyValue) {
	if !d.asked.includes(m.GetName()) {
		return
	}
	name, kind := nameOf(m)
	for _, point := range append(m.GetGauge().GetDataPoints(), m.GetSum().GetDataPoints()...) {
		if !d.addPoint(name, kind, point, ofClient) {
			d.dropped++
		}
	}
}

// addPoint reports whether it has taken the point.
func (d *decoder) addPoint(name string, kind prometheus.ValueType, point *otlp.NumberDataPoint, ofClient []*common.KeyValue) bool {
	if d.tried == d.most || len(ofClient)+len(point.GetAttributes()) > maxAttributes {
		return false
	}
	attributes := append(point.GetAttributes(), ofClient...)
	size := len(name)
	for key, value := range d.own {
		size += len(key) + len(value)
	}
	for _, a := range attributes {
		size += len(a.GetKey()) + len(a.GetValue().GetStringValue())
	}
	if size > maxSeriesBytes {
		return false
	}
	d.tried++
	labels := prometheus.Labels{}
	for _, a := range attributes {
		if value := text(a.GetValue()); value != "" { // to Prometheus an empty label is none
			labels[strings.TrimLeft(plainName(a.GetKey()), "_0123456789")] = value
		}
	}
	maps.Copy(labels, d.own)
	value := point.GetAsDouble() + float64(point.GetAsInt()) // it has one of them
	series, err := prometheus.NewConstMetric(prometheus.NewDesc(name, "Pushed by clients (KIP-714).", nil, labels), kind, value)
	identity := fmt.Sprintf("%s%q", name, labels)
	if err != nil || d.seen[identity] {
		return false
	}
	d.seen[identity], d.series = true, append(d.series, series)
	return true
}

// nameOf returns what a metric is called in Prometheus. The name alone decides the type, so that
// two clients cannot disagree about it.
func nameOf(m *otlp.Metric) (string, prometheus.ValueType) {
	name := "ottla_client_" + plainName(strings.TrimPrefix(m.GetName(), "org.apache.kafka."))
	if stem, isTotal := strings.CutSuffix(name, "_total"); isTotal || m.GetSum().GetIsMonotonic() {
		return stem + "_total", prometheus.CounterValue
	}
	return name, prometheus.GaugeValue
}

// plainName replaces all but the letters and digits of ASCII by underscores.
func plainName(name string) string {
	return strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' {
			return r
		}
		return '_'
	}, name)
}

// text returns a string or a whole number, and nothing of other values.
func text(v *common.AnyValue) string {
	if number, ok := v.GetValue().(*common.AnyValue_IntValue); ok {
		return strconv.FormatInt(number.IntValue, 10)
	}
	return v.GetStringValue()
}
