package console

import (
	"errors"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"ottla/internal/base/duty"
	"ottla/internal/base/sysinfo"
	"ottla/internal/observe/health"
)

// brokerStates are the values of the label state of ottla_broker_state (Kafka's BrokerState).
var brokerStates = []string{"not_running", "starting", "recovery", "running", "controlled_shutdown", "shutting_down"}

// register registers the metrics of the process and of the node.
func register(r prometheus.Registerer, n Node, info Info, watch *sysinfo.Watch) error {
	return errors.Join(
		r.Register(collectors.NewGoCollector()),
		r.Register(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})),
		r.Register(constant("ottla_build_info", "The build of this ottla; always 1.",
			prometheus.Labels{"version": info.Version, "revision": info.Revision, "goversion": runtime.Version()})),
		r.Register(constant("ottla_broker_info", "What this node is; always 1.",
			prometheus.Labels{"node_id": strconv.Itoa(int(info.NodeID)), "rack": info.Rack, "roles": strings.Join(info.Roles, ",")})),
		r.Register(stateCollector{n}),
		r.Register(problemCollector{n}),
		r.Register(machineCollector{watch}),
	)
}

func constant(name, help string, labels prometheus.Labels) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: labels}, func() float64 { return 1 })
}

var stateDesc = prometheus.NewDesc("ottla_broker_state", "1 for the state the broker is in, 0 for every other.", []string{"state"}, nil)

// A stateCollector asks the node for its state at each scrape.
type stateCollector struct{ node Node }

func (stateCollector) Describe(c chan<- *prometheus.Desc) { c <- stateDesc }

func (s stateCollector) Collect(c chan<- prometheus.Metric) {
	now := strings.ReplaceAll(s.node.State(), " ", "_")
	states := brokerStates
	if !slices.Contains(states, now) {
		states = append(slices.Clone(states), now)
	}
	for _, state := range states {
		value := 0.0
		if state == now {
			value = 1
		}
		c <- prometheus.MustNewConstMetric(stateDesc, prometheus.GaugeValue, value, state)
	}
}

var problemsDesc = prometheus.NewDesc("ottla_problems", "Problems that this node knows of, by kind: what /readyz and `ottla cluster health` list.",
	[]string{"problem", "severity"}, nil)

var lateGroupsDesc = prometheus.NewDesc("ottla_late_groups",
	"1 for each group that is stuck, behind or held up, waits for a transaction or keeps rebalancing, as `ottla cluster health` names them. For the group (other), the number of groups that it does not name.",
	[]string{"problem", "group"}, nil)

var stalledDesc = prometheus.NewDesc("ottla_duty_stalled_seconds",
	"Time since the work of a duty last advanced, if this node reports it as stalled; else 0.", []string{"duty"}, nil)

// A problemCollector asks the node for its problems at each scrape.
type problemCollector struct{ node Node }

func (problemCollector) Describe(c chan<- *prometheus.Desc) {
	c <- problemsDesc
	c <- lateGroupsDesc
	c <- stalledDesc
}

// Collect gives a value for every kind, so that a problem that is over reads 0.
func (p problemCollector) Collect(c chan<- prometheus.Metric) {
	type labels struct {
		kind     health.Kind
		severity health.Severity
	}
	count := map[labels]int{}
	for _, kind := range health.Kinds {
		count[labels{kind, health.Critical}], count[labels{kind, health.Warning}] = 0, 0
	}
	stalled := map[duty.Name]time.Duration{}
	for _, problem := range p.node.Problems() {
		stalled[problem.Duty] = max(stalled[problem.Duty], time.Since(problem.Since), time.Second)
		count[labels{problem.Kind, problem.Severity}]++
		if problem.Groups > 0 {
			c <- prometheus.MustNewConstMetric(lateGroupsDesc, prometheus.GaugeValue, float64(problem.Groups), string(problem.Kind), problem.Group)
		}
	}
	for _, name := range duty.Names {
		c <- prometheus.MustNewConstMetric(stalledDesc, prometheus.GaugeValue, stalled[name].Seconds(), string(name))
	}
	for l, n := range count {
		c <- prometheus.MustNewConstMetric(problemsDesc, prometheus.GaugeValue, float64(n), string(l.kind), string(l.severity))
	}
}
