package balancer

import (
	"fmt"
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/controller/balancer/planner"
	"ottla/internal/protocol"
)

var (
	loadRatio = prometheus.NewDesc("ottla_broker_load_ratio",
		"A broker's load divided by its fair share: 1 is balanced. Reported by the active controller, where there is enough load to matter.", []string{"broker", "resource"}, nil)
	skewRatio = prometheus.NewDesc("ottla_balance_skew_ratio",
		"Largest deviation of a broker's load from its fair share, as a fraction of that share. Reported by the active controller.", nil, nil)
	moves = prometheus.NewDesc("ottla_balance_moves",
		"Partitions that the balancer is moving. Reported by the active controller.", nil, nil)
	movedBytes = prometheus.NewDesc("ottla_balance_moved_bytes_total",
		"Bytes that the balancer's moves have copied, while this controller was the active one.", nil, nil)
	desired = prometheus.NewDesc("ottla_autoscale_desired_brokers",
		"Number of brokers that the load needs. Reported by the active controller, once it knows.", nil, nil)
)

// Describe implements prometheus.Collector.
func (m Metrics) Describe(descs chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{loadRatio, skewRatio, moves, movedBytes, desired} {
		descs <- d
	}
}

// Metrics are those of a Balancer. They are computed when Prometheus asks for them.
type Metrics struct{ *Balancer }

// Collect implements prometheus.Collector.
func (m Metrics) Collect(metrics chan<- prometheus.Metric) {
	metrics <- prometheus.MustNewConstMetric(movedBytes, prometheus.CounterValue, float64(m.moved.Load()))
	if !m.o.Active() {
		return
	}
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		metrics <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	is, skew := m.Balancer.Describe(&protocol.DescribeBalanceRequest{}), 0.0
	for _, b := range is.Brokers {
		for r, part := range map[planner.Resource]float64{planner.In: b.InShare, planner.Out: b.OutShare, planner.CPU: b.CPUShare, planner.Disk: b.StoreShare} {
			if part > 0 {
				gauge(loadRatio, part, fmt.Sprint(b.BrokerID), r.String())
				skew = max(skew, math.Abs(part-1))
			}
		}
	}
	gauge(skewRatio, skew)
	gauge(moves, float64(len(is.Moving)))
	if is.Wanted > 0 {
		gauge(desired, float64(is.Wanted))
	}
}
