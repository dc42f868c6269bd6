package alerts

import "maps"

// A row of the dashboard answers one question.
type row struct {
	question string
	panels   []panel
}

// A panel is a chart over time, of one query.
type panel struct {
	title, help string
	expr        string // in PromQL
	legend      string // with labels in {{}}
	unit        string // as Grafana calls it: s, bytes, Bps, short
}

var rows = []row{
	{"Health", []panel{
		{"Problems", "What `ottla cluster health` lists. The command says it in sentences.",
			`max by (problem, severity) (ottla_problems) > 0`, "{{severity}}: {{problem}}", "short"},
		{"Nodes up", "",
			`count by (job) (ottla_build_info)`, "{{job}}", "short"},
		{"Under-replicated partitions, by leader", "Partitions whose replicas are not all in sync. A restart causes them briefly.",
			`ottla_under_replicated_partitions`, "{{instance}}", "short"},
	}},
	{"Lag", []panel{
		{"Consumer lag, in time", "Age of the oldest record that a group has yet to read. `ottla group describe` says at which partition.",
			`topk(10, max by (group, topic) (ottla_group_lag_seconds))`, "{{group}}: {{topic}}", "s"},
		{"Consumer lag, in records", "",
			`topk(10, max by (group, topic) (ottla_group_lag_records))`, "{{group}}: {{topic}}", "short"},
		{"Replica lag, in records", "Most records that a broker lacks of a partition that it follows.",
			`max by (follower) (ottla_replica_max_lag_records)`, "broker {{follower}}", "short"},
	}},
	{"Load", []panel{
		{"Written by producers", "The ten busiest topics.",
			`topk(10, sum by (topic) (rate(ottla_topic_received_bytes_total[$__rate_interval])))`, "{{topic}}", "Bps"},
		{"Read by consumers", "The ten busiest topics.",
			`topk(10, sum by (topic) (rate(ottla_topic_sent_bytes_total{to="client"}[$__rate_interval])))`, "{{topic}}", "Bps"},
		{"Requests a second", "",
			`topk(10, sum by (api) (rate(ottla_request_duration_seconds_count[$__rate_interval])))`, "{{api}}", "short"},
		{"CPU cores in use", "",
			`rate(process_cpu_seconds_total[$__rate_interval]) and on (job, instance) ottla_build_info`, "{{instance}}", "short"},
		{"Connections", "",
			`sum by (instance) (ottla_connections)`, "{{instance}}", "short"},
		{"Share of the load", "A broker's load divided by its fair share: 1 is balanced. `ottla balance status` says what is done about it.",
			`max by (broker, resource) (ottla_broker_load_ratio)`, "broker {{broker}}: {{resource}}", "short"},
	}},
	{"Latency", []panel{
		{"Produce latency, p99", "With acks=all, the wait for replicas and disks is a part of it.",
			`histogram_quantile(0.99, sum by (instance, le) (rate(ottla_request_duration_seconds_bucket{api="Produce"}[$__rate_interval])))`, "{{instance}}", "s"},
		{"Fsync latency, p99", "",
			`histogram_quantile(0.99, rate(ottla_log_fsync_duration_seconds_bucket[$__rate_interval]))`, "{{instance}} {{dir}}", "s"},
		{"Resource pressure", "Share of the time in which a thread waited for a CPU, a disk or memory.",
			`ottla_pressure_ratio`, "{{instance}}: {{resource}}", "percentunit"},
	}},
	{"Disk usage", []panel{
		{"Free space", "",
			`ottla_log_dir_free_bytes`, "{{instance}} {{dir}}", "bytes"},
		{"Largest topics", "All replicas, without tiered storage.",
			`topk(10, sum by (topic) (ottla_topic_size_bytes{tier="local"}))`, "{{topic}}", "bytes"},
		{"Waiting for tiered storage", "Full segments that the object store does not have yet.",
			`ottla_tier_pending_bytes`, "{{instance}}", "bytes"},
	}},
}

// The size of a panel, on a grid of 24 columns: three stand beside each other.
const width, height = 8, 7

type object = map[string]any

// Dashboard returns a dashboard of ottla's metrics, whose JSON Grafana imports. Whoever looks at it
// chooses the Prometheus to ask, and may filter by labels such as job.
func Dashboard() map[string]any {
	source := object{"type": "prometheus", "uid": "${datasource}"}
	var panels []object
	y := 0
	add := func(kind, title string, x, w, h int, more object) {
		p := object{"id": len(panels) + 1, "type": kind, "title": title, "gridPos": object{"x": x, "y": y, "w": w, "h": h}}
		maps.Copy(p, more)
		panels = append(panels, p)
	}
	for _, r := range rows {
		add("row", r.question, 0, 24, 1, object{"collapsed": false, "panels": []object{}})
		y++
		for i, p := range r.panels {
			if i > 0 && i%3 == 0 {
				y += height
			}
			add("timeseries", p.title, i%3*width, width, height, object{
				"description": p.help, "datasource": source,
				"targets":     []object{{"refId": "A", "datasource": source, "expr": p.expr, "legendFormat": p.legend}},
				"fieldConfig": object{"defaults": object{"unit": p.unit, "min": 0, "noValue": "none"}, "overrides": []object{}},
			})
		}
		y += height
	}
	return object{
		"uid": "ottla", "title": "ottla", "tags": []string{"ottla"}, "schemaVersion": 39, "refresh": "30s",
		"time": object{"from": "now-1h", "to": "now"}, "annotations": object{}, "panels": panels,
		"templating": object{"list": []object{
			{"type": "datasource", "name": "datasource", "label": "Prometheus", "query": "prometheus"},
			{"type": "adhoc", "name": "filters", "label": "Filters", "datasource": source},
		}},
	}
}
