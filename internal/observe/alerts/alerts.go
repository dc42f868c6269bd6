// Package alerts has alerts on ottla's metrics, for Prometheus, and a dashboard of them, for
// Grafana. `ottla generate` prints them.
//
// What package health finds has its alerts on the metrics ottla_problems and ottla_late_groups. So
// no alert has a threshold that `ottla cluster health` does not know.
package alerts

import (
	"fmt"
	"strings"

	"ottla/internal/observe/health"
)

// An Alert is a rule for Prometheus.
type Alert struct {
	Name     string `json:"name"`
	Severity string `json:"severity" doc:"critical, warning, or a template that takes it from the metric"`
	Expr     string `json:"expr" doc:"in PromQL"`
	For      string `json:"for" doc:"how long the expression has to hold"`
	Summary  string `json:"summary" doc:"what is wrong"`
	Means    string `json:"means" doc:"what follows from it, and what to do"`
}

// runbook is where to read more about the alert: a section of docs/howto/alerts.md.
func (a Alert) runbook() string { return "docs/howto/alerts.md#" + strings.ToLower(a.Name) }

// bySeverity takes the severity that a problem has in `ottla cluster health`. It can change: a disk
// that is nearly full is a warning at first.
const bySeverity = "{{ $labels.severity }}"

// nodesDown finds targets that Prometheus cannot scrape and that were nodes within the last day.
const nodesDown = "up == 0 and on (job, instance) last_over_time(ottla_build_info[1d])"

// problems selects problems of these kinds.
func problems(kinds ...health.Kind) string {
	var names []string
	for _, kind := range kinds {
		names = append(names, string(kind))
	}
	return fmt.Sprintf(`ottla_problems{problem=~"%s"}`, strings.Join(names, "|"))
}

// ofNode finds nodes that have one of the problems themselves.
func ofNode(kinds ...health.Kind) string { return problems(kinds...) + " > 0" }

// ofCluster finds problems that every node tells of, and gives one alert for all of them. It keeps
// the labels that tell clusters apart.
func ofCluster(kinds ...health.Kind) string {
	return "max without (instance, pod) (" + problems(kinds...) + ") > 0"
}

// lateGroups finds the groups that `ottla cluster health` names. Another broker may look after a
// group from one moment to the next.
func lateGroups(kind health.Kind) string {
	return fmt.Sprintf(`sum without (instance, pod) (ottla_late_groups{problem="%s"}) > 0`, kind)
}

// Alerts returns all alerts, the most urgent first.
//
// A rolling restart must not set one off. It takes each node away for less than a minute, but
// there may be many: what nodes tell of others can last until all are through.
func Alerts() []Alert {
	return []Alert{
		{"OttlaPartitionsOffline", bySeverity, ofCluster(health.Offline), "5m",
			"Partitions are offline",
			"Clients cannot read or write them: no replica that holds all their records is in service. `ottla partition list --offline` shows them. Start the brokers that have their replicas."},
		{"OttlaWritesRefused", bySeverity, ofCluster(health.UnderMinISR), "5m",
			"Partitions are below min.insync.replicas",
			"Writes with acks=all are refused. `ottla cluster health` names the brokers whose replicas are out of sync. Start those, or find out why they are slow."},
		{"OttlaTopicNotCreated", bySeverity, ofCluster(health.TopicNotCreated), "1m",
			"Clients need a topic that cannot be created",
			"Producers to it time out. If it is an internal topic, no group or no transaction works. `ottla cluster health` names the topic and the setting."},
		{"OttlaNoController", bySeverity, ofCluster(health.NoController), "2m",
			health.NobodyLeads,
			"Topics and settings cannot be changed, and a partition that loses its leader gets no other, until a majority of the controllers runs. Writes with acks=all wait if a member of the ISR is gone. Start the controllers that are down."},
		{"OttlaUncleanElection", "critical", `increase(ottla_controller_elections_total{kind="unclean"}[1h]) > 0`, "0s",
			"Unclean leader election: a replica that was not in sync became leader",
			"Acknowledged records may be lost. The log of the active controller names the partitions."},
		{"OttlaIncompleteLeader", bySeverity, ofNode(health.IncompleteLeader), "1m",
			"Partitions of {{ $labels.instance }} are possibly missing acknowledged records",
			"A replica that had lost records was elected, since no better one was known, or it had lost a transaction marker. `ottla cluster health` names the partitions. Check the broker's disk."},
		{"OttlaBrokerSick", bySeverity, ofNode(health.BrokerSick), "5m",
			"{{ $labels.instance }} reports a broker that is silent or slow, or whose disk is stalled or full",
			"The cluster works around one such broker, with one replica fewer in sync. `ottla cluster health` names it and the cause."},
		{"OttlaWorkStalled", bySeverity, ofNode(health.WorkStalled), "1m",
			"Work of {{ $labels.instance }} stands still",
			"It is due and does not advance, such as a commit, a read or a compaction. If this is critical, clients wait for it. `ottla cluster health` names the work, the cause and the remedy."},
		{"OttlaNodeDown", "critical", nodesDown, "5m",
			"Node {{ $labels.instance }} does not respond",
			"Prometheus cannot reach it. Others lead its partitions, if they have replicas. If another node stops, partitions may refuse writes or go offline. Look at its log, and start it."},
		{"OttlaNodeNotInService", bySeverity, ofNode(health.NodeFailed, health.NotInService), "5m",
			"Node {{ $labels.instance }} has failed, or is not in service",
			"Clients are sent to other brokers. `ottla cluster health` and /readyz of the node say why."},
		{"OttlaLogDirFailed", bySeverity, ofNode(health.LogDirFailed), "1m",
			"A log directory of {{ $labels.instance }} has failed",
			"Its partitions are out of service here until the disk is repaired and the node restarted. `ottla cluster health` names the directory and the error."},
		{"OttlaCommittedRecordsTruncated", bySeverity, ofNode(health.Truncated), "5m",
			"A replica on {{ $labels.instance }} has truncated committed records",
			"Acknowledged records may be lost. They are quarantined for a while: `ottla cluster health` names the offsets, and says how to read them."},
		{"OttlaCorruptRecords", bySeverity, ofNode(health.CorruptRecords), "5m",
			"Replicas on {{ $labels.instance }} have lost records, or have missing or corrupt records that are not repaired yet",
			"Consumers skip lost records, and stop at the others. `ottla cluster health` names the offsets and the remedy. Check the broker's disk."},
		{"OttlaNodeMissing", bySeverity, ofCluster(health.BrokerFenced, health.ControllerGone), "15m",
			"A broker is out of service, or a voting controller does not respond",
			"The active controller has no contact with it. If another node stops, partitions may go offline, or nothing can be changed. `ottla cluster health` names it. Start it, or remove it if it is lost permanently."},
		{"OttlaUnderReplicated", bySeverity, ofCluster(health.UnderReplicated), "15m",
			"Partitions are under-replicated",
			"If another broker stops, they may refuse writes or go offline. `ottla cluster health` says on which brokers the replicas are."},
		{"OttlaDiskNearlyFull", bySeverity, ofNode(health.LittleSpace), "5m",
			"A log directory of {{ $labels.instance }} is nearly full",
			"When it is full, it refuses records. `ottla cluster health` says how long that takes. Delete topics, lower their retention, or add brokers."},
		{"OttlaMemoryLimit", bySeverity, ofNode(health.MemoryLimit), "2m",
			"{{ $labels.instance }} is near a memory limit, or refuses requests at one",
			"A principal that has filled its share gets no new groups, topics or the like. `ottla cluster health` names the limit, and who is growing. Stop that application, or raise the limit."},
		{"OttlaDiskSaturated", bySeverity, ofNode(health.DiskSaturated), "30m",
			"A disk of {{ $labels.instance }} is saturated",
			"It limits bulk producers or consumers of old records. `ottla cluster health` says who uses it. Raise the volume's throughput, add disks or brokers, or set quotas."},
		{"OttlaRecordsUnreadable", "warning", `increase(ottla_log_rotten_batches_total[1h]) > 0`, "0s",
			"Records in {{ $labels.dir }} of {{ $labels.instance }} are corrupt",
			"The disk returns corrupt data. The broker fetches them from another replica, if there is one. Check the disk, and replace it if this recurs."},
		{"OttlaSlowDisk", "warning", "histogram_quantile(0.99, rate(ottla_log_fsync_duration_seconds_bucket[5m])) > 0.5", "15m",
			"The disk of {{ $labels.dir }} on {{ $labels.instance }} is slow",
			"The p99 of fsync latency is above half a second, and writes with acks=all wait for it. Find out what else uses the disk."},
		{"OttlaRemoteStorageStuck", bySeverity, ofNode(health.RemoteStorage), "1h",
			"{{ $labels.instance }} cannot copy segments to tiered storage",
			"They stay on its disks until it can, and the disks fill. `ottla cluster health` shows the object store's error."},
		{"OttlaSchemaRegistryStopped", bySeverity, ofNode(health.SchemaRegistry), "5m",
			"The schema registry of {{ $labels.instance }} cannot register schemas",
			"It cannot use the topic _schemas, or another registry writes to that. `ottla cluster health` shows the cause."},
		{"OttlaNodeAuthentication", bySeverity, ofNode(health.NodeAuthentication), "1m",
			"{{ $labels.instance }} can no longer authenticate to the other nodes",
			"Its user was deleted, or has another password. Open connections keep working, so restart no node. `ottla cluster health` shows the remedy."},
		{"OttlaCertExpiry", bySeverity, ofNode(health.CertExpiry), "15m",
			"A certificate of {{ $labels.instance }} has expired or will expire soon, or a new one cannot be used",
			"When it has expired, clients and other nodes refuse to connect. `ottla cluster health` says which one it is, and what is wrong with a new one. Replace its file: the node reloads it automatically."},
		{"OttlaTransactionHangs", bySeverity, ofNode(health.HangingTxn), "15m",
			"Partitions are blocked by a hanging transaction",
			"Consumers with read_committed cannot advance in them. `ottla txn hanging` shows the transactions that no coordinator knows; --abort aborts them."},
		{"OttlaMirrorHalted", bySeverity, ofCluster(health.MirrorHalted), "1m",
			"Partitions of a mirror have stopped copying",
			"The source has truncated its log, recreated a topic, or deleted records before they were copied. Nothing was removed here, and nothing more is copied until you decide. `ottla cluster health` names the mirror, the partitions and the choices."},
		{"OttlaMirrorLateWrites", bySeverity, ofCluster(health.MirrorLateWrites), "0s",
			"Partitions were written at a mirror's source after the promotion",
			"This cluster does not have those records. `ottla cluster health` names the partitions and offsets. Move the producer here, and send the records again."},
		{"OttlaMirrorBlocked", bySeverity, ofCluster(health.MirrorBlocked), "5m",
			"A mirror cannot follow its source, or its partitions are blocked",
			"A failover loses what it has not copied. `ottla cluster health` names the mirror and the error. The mirror continues by itself once the cause has gone."},
		{"OttlaMirrorIncomplete", bySeverity, ofCluster(health.MirrorIncomplete), "5m",
			"A mirror may have missed tombstones or transaction markers, or copies a stale mirror",
			"The copy may have deleted keys or aborted records, or lack records that its lag in offsets does not show. A promotion is refused. `ottla cluster health` names the partitions and the remedy."},
		{"OttlaMirrorLag", bySeverity, ofCluster(health.MirrorLag), "1m",
			"A mirror lags by half of the source's retention",
			"When the lag reaches retention.ms or delete.retention.ms, the source may delete records or tombstones that were not copied. Resume the mirror, raise its throttle, or raise these settings at the source."},
		{"OttlaTablePaused", bySeverity, ofCluster(health.TablePaused), "1m",
			"A table is paused",
			"It gets no rows until you decide. `ottla cluster health` names the table, the cause and the remedy."},
		{"OttlaTableLag", bySeverity, ofCluster(health.TableLag), "5m",
			"A table is behind its topic, or cannot be written",
			"Queries lack the newer records. `ottla table list` shows the lag, and `ottla table describe` the error."},
		{"OttlaTableUndecoded", bySeverity, ofCluster(health.TableUndecoded), "5m",
			"A rising share of a table's records does not decode",
			"Their rows have only the bytes, so queries of the columns miss them. `ottla cluster health` names the table, and its column _error has the reasons."},
		{"OttlaTableUpkeep", bySeverity, ofCluster(health.TableUpkeep), "5m",
			"The upkeep of a table cannot run",
			"Rows may outlast their retention, and files may pile up. `ottla cluster health` names the table, and `ottla table describe` the cause."},
		{"OttlaRetentionHeld", bySeverity, ofCluster(health.RetentionHeld), "5m",
			"Retention or compaction has long been waiting for a table or queue",
			"The records stay until the disk runs short. `ottla cluster health` names the reader and the partition."},
		{"OttlaHoldOverridden", bySeverity, ofCluster(health.HoldOverridden), "1m",
			"A disk ran short, and records were removed that a table or queue may still need",
			"Free space on the disk. `ottla cluster health` names the reader and the partition."},
		{"OttlaQueueMissed", bySeverity, ofCluster(health.QueueMissed), "1m",
			"Jobs were removed before a queue had finished them",
			"They will not be delivered. `ottla cluster health` names the group, and `ottla group describe` the offsets."},
		{"OttlaFailedJobs", bySeverity, ofCluster(health.FailedJobs), "5m",
			"A share group has failed jobs",
			"They were rejected or have used up their deliveries, and are kept until you replay or discard them. `ottla cluster health` names the group and the command."},
		{"OttlaQueueHeldUp", "warning", lateGroups(health.QueueHeldUp), "5m",
			"Delayed jobs of group {{ $labels.group }} hold up due ones",
			"So many jobs wait for their time, or for a retry, that later ones are not delivered. `ottla cluster health` names the partition and the cause."},
		{"OttlaGroupWaits", "warning", lateGroups(health.GroupWaits), "5m",
			"Group {{ $labels.group }} waits for an open transaction",
			"With read_committed it cannot read on until a producer commits or aborts. `ottla cluster health` names the transactional id and the partition."},
		{"OttlaGroupRebalancing", "warning", lateGroups(health.GroupRebalancing), "5m",
			"Group {{ $labels.group }} keeps rebalancing",
			"One of its consumers drops out again and again, and records are read late or twice. `ottla cluster health` names the member, and the setting to look at."},
		{"OttlaGroupStuck", "warning", lateGroups(health.GroupStuck), "1m",
			"Group {{ $labels.group }} is stuck",
			"It has not advanced past a record for a quarter of an hour, although there are newer ones. `ottla cluster health` names the record, which its consumers may be unable to handle."},
		{"OttlaGroupBehind", "warning", lateGroups(health.GroupBehind), "15m",
			"Group {{ $labels.group }} is behind",
			"Its oldest unread record has waited for more than five minutes all that time. `ottla group describe {{ $labels.group }}` shows in which partitions, and which members read them."},
	}
}

// Rules returns alerts as a rules file of Prometheus.
func Rules(alerts []Alert) string {
	var b strings.Builder
	b.WriteString("# Made by `ottla generate alerts`. Name this file in rule_files of prometheus.yml.\ngroups:\n  - name: ottla\n    rules:\n")
	for _, a := range alerts {
		// YAML takes Go's quoted strings as they are, and an expression without quotes.
		fmt.Fprintf(&b, "      - alert: %s\n        expr: %s\n        for: %s\n        labels:\n          severity: %q\n", a.Name, a.Expr, a.For, a.Severity)
		fmt.Fprintf(&b, "        annotations:\n          summary: %q\n          description: %q\n          runbook: %s\n", a.Summary, a.Means, a.runbook())
	}
	return b.String()
}
