package status

import (
	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

var (
	dirBytes = prometheus.NewDesc("ottla_log_dir_bytes", "Bytes of the partitions in a log directory.", []string{"dir"}, nil)
	dirFree  = prometheus.NewDesc("ottla_log_dir_free_bytes",
		"Free bytes of the file system that a log directory is on. Absent while they are unknown.", []string{"dir"}, nil)
	dirsOffline = prometheus.NewDesc("ottla_log_dirs_offline", "Log directories of this node that have failed and are offline.", nil, nil)
	raftLeader  = prometheus.NewDesc("ottla_raft_leader", "Node id of the leader of the metadata quorum, as far as this node knows; -1 if there is none.", nil, nil)
	expiry      = prometheus.NewDesc("ottla_certificate_expiry_timestamp_seconds",
		"When the first certificate of a listener with TLS expires, in seconds since 1970.", []string{"listener"}, nil)
	metadataEnd = prometheus.NewDesc("ottla_metadata_end_offset",
		"Offset after the last record of the metadata that this node has applied. A node that cannot reach the controllers lags behind the others.", nil, nil)
	active  = prometheus.NewDesc("ottla_controller_active", "1 on the active controller, 0 on every other node.", nil, nil)
	offline = prometheus.NewDesc("ottla_controller_offline_partitions",
		"Partitions without a leader. Reported by the active controller; 0 on every other node.", nil, nil)
	registered = prometheus.NewDesc("ottla_controller_brokers",
		"Registered brokers by state. Reported by the active controller; 0 on every other node.", []string{"state"}, nil)
	elections = prometheus.NewDesc("ottla_controller_elections_total",
		"Leaders that this controller elected: clean, preferred if the previous leader was healthy, unclean if acknowledged records may be lost.", []string{"kind"}, nil)
	demotions = prometheus.NewDesc("ottla_controller_demotions_total",
		"Times that this controller moved the leaderships of a sick broker, by cause: silent, slow, disk_stalled or disk_full.", []string{"cause"}, nil)
)

// collectNode computes the metrics of the log directories and the controller.
func (r *Reporter) collectNode(metrics chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		metrics <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	collectMemory(metrics, r.view.Trackers)
	failed := 0
	for _, d := range r.dirs.All() {
		gauge(dirBytes, float64(d.Size()), d.Path())
		if s := r.disks[d]; s.total.Load() > 0 {
			gauge(dirFree, float64(s.free.Load()), d.Path())
		}
		if d.Err() != nil {
			failed++
		}
	}
	gauge(dirsOffline, float64(failed))
	leader, _ := r.o.Quorum.Leader()
	gauge(raftLeader, float64(leader))
	for listener, expires := range r.o.Certificates.Expiries {
		gauge(expiry, float64(expires.Unix()), listener)
	}
	gauge(metadataEnd, float64(r.view.Image().Offset+1))
	if r.o.Controller != nil {
		for _, cause := range protocol.DemotionCauses {
			metrics <- prometheus.MustNewConstMetric(demotions, prometheus.CounterValue, float64(r.o.Controller.Controller().Demotions(cause)), cause)
		}
		e := r.o.Controller.Controller().Elections()
		for kind, n := range map[string]int64{"clean": e.Clean, "preferred": e.Preferred, "unclean": e.Unclean} {
			metrics <- prometheus.MustNewConstMetric(elections, prometheus.CounterValue, float64(n), kind)
		}
	}
	brokers := map[string]int{"active": 0, "fenced": 0, "shutdown": 0, "cordoned": 0}
	leads, leaderless := 0, 0
	// Without a majority a controller goes on to take itself for the active one.
	if r.view.Static.IsController() && leader == r.view.NodeID && r.o.Contact.Unheard() == 0 {
		leads = 1
		img := r.view.Image()
		for _, p := range r.illPartitions(img) {
			if !p.Led {
				leaderless++
			}
		}
		for br := range img.Brokers() {
			brokers[stateOf(br)]++
		}
	}
	gauge(active, float64(leads))
	gauge(offline, float64(leaderless))
	for state, n := range brokers {
		gauge(registered, float64(n), state)
	}
}

// stateOf returns what the controller holds of a broker.
func stateOf(br *metadata.Broker) string {
	switch {
	case br.Fenced:
		return "fenced"
	case br.InControlledShutdown:
		return "shutdown"
	case br.Cordoned():
		return "cordoned"
	}
	return "active"
}
