package console

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// A kafkaMetric serves a metric of ottla under other names.
type kafkaMetric struct {
	// from is ottla's name. where selects series by label=value, or by =value, which is their own.
	// All count if it is empty.
	from, where string
	// labels are those that stay, as name or ottla's=Kafka's. Series that differ in others are
	// added up.
	labels string
	// names are Kafka's. Where there are several, one is by Strimzi's rules for the JMX exporter,
	// and others are those of Strimzi's Metrics Reporter and of kafka_exporter.
	names []string
}

// kafkaMetrics says where the metrics at /metrics/kafka come from. What dashboards ask for, and why
// some of it is not here, is in test/acceptance/testdata/kafka_metrics.txt. A metric has the
// label partition only if a panel or an alert needs it: 10,000 partitions make 50,000 series as it
// is.
var kafkaMetrics = []kafkaMetric{
	{"ottla_leaders", "", "", []string{"kafka_server_replicamanager_leadercount"}},
	{"ottla_replicas", "", "", []string{"kafka_server_replicamanager_partitioncount"}},
	{"ottla_under_replicated_partitions", "", "", []string{"kafka_server_replicamanager_underreplicatedpartitions"}},
	{"ottla_under_min_isr_partitions", "", "", []string{"kafka_server_replicamanager_underminisrpartitioncount"}},
	{"ottla_at_min_isr_partitions", "", "", []string{"kafka_server_replicamanager_atminisrpartitioncount"}},
	{"ottla_isr_shrinks_total", "", "", []string{"kafka_server_replicamanager_isrshrinks_total", "kafka_server_replicamanager_isrshrinkspersec_total"}},
	{"ottla_isr_expands_total", "", "", []string{"kafka_server_replicamanager_isrexpands_total", "kafka_server_replicamanager_isrexpandspersec_total"}},
	{"ottla_log_dirs_offline", "", "", []string{"kafka_log_logmanager_offlinelogdirectorycount"}},
	{"ottla_connections", "", "listener", []string{"kafka_server_socket_server_metrics_connection_count"}},
	{"process_open_fds", "", "", []string{"process_open_fds"}},
	{"ottla_disk_read_bytes_total", "", "", []string{"kafka_server_kafkaserver_linux_disk_read_bytes"}},
	{"ottla_disk_written_bytes_total", "", "", []string{"kafka_server_kafkaserver_linux_disk_write_bytes"}},

	{"ottla_controller_active", "", "", []string{"kafka_controller_kafkacontroller_activecontrollercount"}},
	{"ottla_controller_offline_partitions", "", "", []string{"kafka_controller_kafkacontroller_offlinepartitionscount"}},
	{"ottla_controller_brokers", "state=active", "", []string{"kafka_controller_kafkacontroller_activebrokercount"}},
	{"ottla_controller_brokers", "state=fenced", "", []string{"kafka_controller_kafkacontroller_fencedbrokercount"}},
	{"ottla_controller_elections_total", "kind=unclean", "", []string{
		"kafka_controller_controllerstats_uncleanleaderelections_total", "kafka_controller_controllerstats_uncleanleaderelectionspersec_total"}},

	{"ottla_raft_leader", "", "", []string{"kafka_server_raftmetrics_current_leader", "kafka_server_raft_metrics_current_leader"}},
	{"ottla_raft_term", "", "", []string{"kafka_server_raftmetrics_current_epoch", "kafka_server_raft_metrics_current_epoch"}},
	{"ottla_raft_role", "=1", "role=current_state", []string{"kafka_server_raftmetrics_current_state", "kafka_server_raft_metrics_current_state_info"}},
	// A node has only what is committed in its metadata log, so both offsets are the same.
	{"ottla_metadata_end_offset", "", "", []string{
		"kafka_server_raftmetrics_high_watermark", "kafka_server_raft_metrics_high_watermark",
		"kafka_server_raftmetrics_log_end_offset", "kafka_server_raft_metrics_log_end_offset"}},

	{"ottla_topic_received_bytes_total", "", "topic", []string{
		"kafka_server_brokertopicmetrics_bytesin_total", "kafka_server_brokertopicmetrics_bytesinpersec_total"}},
	{"ottla_topic_received_records_total", "", "topic", []string{
		"kafka_server_brokertopicmetrics_messagesin_total", "kafka_server_brokertopicmetrics_messagesinpersec_total"}},
	{"ottla_topic_received_batches_total", "", "topic", []string{
		"kafka_server_brokertopicmetrics_totalproducerequests_total", "kafka_server_brokertopicmetrics_totalproducerequestspersec_total"}},
	{"ottla_topic_sent_bytes_total", "to=client", "topic", []string{
		"kafka_server_brokertopicmetrics_bytesout_total", "kafka_server_brokertopicmetrics_bytesoutpersec_total"}},
	{"ottla_topic_sent_bytes_total", "to=replica", "", []string{
		"kafka_server_brokertopicmetrics_replicationbytesout_total", "kafka_server_brokertopicmetrics_replicationbytesoutpersec_total"}},

	{"ottla_partition_size_bytes", "", "partition topic", []string{"kafka_log_log_size"}},
	{"ottla_topic_replicas", "", "topic", []string{"kafka_cluster_partition_replicascount", "kafka_topic_partition_replicas"}},
	{"ottla_topic_under_min_isr_partitions", "", "topic", []string{"kafka_cluster_partition_underminisr"}},
	{"ottla_topic_at_min_isr_partitions", "", "topic", []string{"kafka_cluster_partition_atminisr"}},
	{"ottla_topic_in_sync_replicas", "", "topic", []string{"kafka_topic_partition_in_sync_replica"}},
	{"ottla_partition_under_replicated", "", "partition topic", []string{"kafka_topic_partition_under_replicated_partition"}},
	{"ottla_partition_preferred_leader", "", "partition topic", []string{"kafka_topic_partition_leader_is_preferred"}},
	{"ottla_partition_start_offset", "", "partition topic", []string{"kafka_topic_partition_oldest_offset"}},
	{"ottla_partition_end_offset", "", "partition topic", []string{"kafka_topic_partition_current_offset"}},
	{"ottla_topic_partitions", "", "topic", []string{"kafka_topic_partitions"}},

	{"ottla_responses_total", "", "error api=request", []string{"kafka_network_requestmetrics_errors_total", "kafka_network_requestmetrics_errorspersec_total"}},

	{"ottla_broker_info", "", "node_id=id", []string{"kafka_broker_info"}},
	{"ottla_group_partition_offset", "", "group=consumergroup partition topic", []string{"kafka_consumergroup_current_offset"}},
	{"ottla_group_partition_lag_records", "", "group=consumergroup partition topic", []string{"kafka_consumergroup_lag"}},
	{"ottla_group_lag_records", "", "group=consumergroup topic", []string{"kafka_consumergroup_lag_sum"}},
	{"ottla_group_members", "", "group=consumergroup", []string{"kafka_consumergroup_members"}},
}

// kafkaNames gathers ottla's metrics under the names of kafkaMetrics, and the times of requests.
type kafkaNames struct {
	from     prometheus.Gatherer
	requests *requestTimes
}

// Gather implements prometheus.Gatherer. With an error it returns what there is.
func (k kafkaNames) Gather() ([]*dto.MetricFamily, error) {
	families, err := k.from.Gather()
	byName := make(map[string]*dto.MetricFamily, len(families))
	for _, f := range families {
		byName[f.GetName()] = f
	}
	var out []*dto.MetricFamily
	for _, m := range kafkaMetrics {
		from := byName[m.from]
		if from == nil {
			continue
		}
		if series := m.series(from); len(series) > 0 {
			help := m.from + ": " + from.GetHelp()
			for _, name := range m.names {
				out = append(out, &dto.MetricFamily{Name: &name, Help: &help, Type: from.Type, Metric: series})
			}
		}
	}
	return append(out, k.requests.families(byName, time.Now())...), err
}

// series returns the series of a metric with the labels that they have for Kafka.
func (m *kafkaMetric) series(from *dto.MetricFamily) (out []*dto.Metric) {
	names := strings.Fields(m.labels)
	sums := make(map[string]*dto.Metric, len(from.Metric))
	var key []byte
	for _, s := range from.Metric {
		if !m.selects(s) {
			continue
		}
		key = key[:0]
		labels := make([]*dto.LabelPair, 0, len(names))
		for _, name := range names {
			pair := labelAs(s, name)
			labels = append(labels, pair)
			key = append(append(key, pair.GetValue()...), 0xff) // which is in no label
		}
		if sum := sums[string(key)]; sum != nil {
			add(sum, s)
			continue
		}
		sum := &dto.Metric{Label: labels}
		add(sum, s)
		sums[string(key)] = sum
		out = append(out, sum)
	}
	return out
}

// labelAs returns a label of a series, which is given as in kafkaMetric.labels. One that keeps its
// name is shared with the series.
func labelAs(s *dto.Metric, name string) *dto.LabelPair {
	if i := slices.IndexFunc(s.Label, func(l *dto.LabelPair) bool { return l.GetName() == name }); i >= 0 {
		return s.Label[i]
	}
	ours, kafkas, _ := strings.Cut(name, "=")
	return &dto.LabelPair{Name: new(cmp.Or(kafkas, ours)), Value: new(label(s, ours))}
}

// selects reports whether a series passes m.where.
func (m *kafkaMetric) selects(s *dto.Metric) bool {
	name, want, restricted := strings.Cut(m.where, "=")
	switch {
	case !restricted:
		return true
	case name == "":
		return strconv.FormatFloat(valueOf(s), 'g', -1, 64) == want
	default:
		return label(s, name) == want
	}
}

func label(s *dto.Metric, name string) string {
	for _, l := range s.Label {
		if l.GetName() == name {
			return l.GetValue()
		}
	}
	return ""
}

// valueOf returns the value of a counter or gauge.
func valueOf(s *dto.Metric) float64 { return s.GetCounter().GetValue() + s.GetGauge().GetValue() }

// add adds the value of a series to a sum of the same type.
func add(sum, s *dto.Metric) {
	if value := valueOf(sum) + valueOf(s); s.Counter != nil {
		sum.Counter = &dto.Counter{Value: &value}
	} else {
		sum.Gauge = &dto.Gauge{Value: &value}
	}
}
