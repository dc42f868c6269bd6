package status

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/broker/holds"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
)

// tables returns the tables that this broker writes.
func (s source) tables() (out []health.Table) {
	img := s.view.Image()
	for _, t := range s.Tables.Written() {
		spec := t.Table.Spec
		table := health.Table{DescribedTable: t, Recreated: !t.HasTopic && img.TopicByName(spec.Topic) != nil}
		if !holds.Waits(img, s.view.Config(), spec.Topic) {
			table.Retention = tableRetention(s.view.Config().Topic(img.Config(metadata.TopicResource(spec.Topic))), spec.Mode)
		}
		out = append(out, table)
	}
	return out
}

// tableRetention returns [health.Table].Retention.
func tableRetention(c *config.Topic, mode protocol.TableMode) (limit time.Duration) {
	policies := c.List("cleanup.policy")
	if slices.Contains(policies, "delete") {
		limit = max(c.Duration("retention.ms"), 0)
	}
	if tombstones := c.Duration("delete.retention.ms"); mode != protocol.TableAppend && slices.Contains(policies, "compact") && (limit == 0 || tombstones < limit) {
		return tombstones
	}
	return limit
}

var (
	tableLagRecords = tableDesc("ottla_table_lag_records", "Offsets between a table that this broker writes and the last stable offsets of its topic.")
	tableLagSeconds = tableDesc("ottla_table_lag_seconds", "Time since a table that this broker writes had all records of its topic.")
	tableRows       = tableDesc("ottla_table_rows", "Rows of a table that this broker writes.")
	tableFiles      = tableDesc("ottla_table_data_files", "Data files in the current snapshot of a table that this broker writes.")
	tableBytes      = tableDesc("ottla_table_size_bytes", "Size of the data files in the current snapshot of a table that this broker writes.")
	tableStored     = tableDesc("ottla_table_stored_bytes", "Size of all files of a table that this broker writes, with those of old snapshots and the metadata.")
	tableUndecoded  = tableDesc("ottla_table_undecoded_rows", "Rows of a table that this broker writes whose records did not decode.")
	tableExtra      = tableDesc("ottla_table_extra_rows", "Rows of a table that this broker writes with values in the column _extra, which fit no other.")
	tablePaused     = tableDesc("ottla_table_paused", "1 for the cause of a table's pause. Absent unless it is paused.", "cause")
)

func tableDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, append([]string{"table"}, labels...), nil)
}

// collectTables computes the series of each table. It leaves out what the writer does not know yet.
func (s source) collectTables(metrics chan<- prometheus.Metric) {
	for _, t := range s.Tables.Written() {
		name, status := t.Table.Spec.Name, t.Status
		for d, value := range map[*prometheus.Desc]float64{
			tableLagRecords: float64(status.LagRecords), tableLagSeconds: float64(status.LagMs) / 1000,
			tableRows: float64(status.Rows), tableFiles: float64(status.Files), tableBytes: float64(status.Bytes),
		} {
			if value >= 0 {
				metrics <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, name)
			}
		}
		if status.StoredBytes > 0 { // The writer has surveyed the table.
			for d, value := range map[*prometheus.Desc]int64{tableStored: status.StoredBytes, tableUndecoded: status.Undecoded, tableExtra: status.Extra} {
				metrics <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value), name)
			}
		}
		if t.Table.IsPaused() {
			metrics <- prometheus.MustNewConstMetric(tablePaused, prometheus.GaugeValue, 1, name, string(t.Table.Pause.Cause))
		}
	}
}
