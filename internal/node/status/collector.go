package status

import "github.com/prometheus/client_golang/prometheus"

// Metrics returns the collector of the metrics that every node has.
func (r *Reporter) Metrics() prometheus.Collector {
	return newCollector(r.collectNode, dirBytes, dirFree, dirsOffline, raftLeader, expiry, metadataEnd, active, offline, registered, elections, demotions,
		stateBytes, stateLimit, principalBytes, memoryRefusals)
}

// BrokerMetrics returns the collectors of a broker whose services have started. Those of the
// partitions have many series, and are registered apart.
func (r *Reporter) BrokerMetrics() (summaries, partitions []prometheus.Collector) {
	s := r.source
	summaries = []prometheus.Collector{
		newCollector(s.collectQueues, shareUnfinished, shareOldest),
		newCollector(s.collectTopics, topicSize),
		newCollector(s.collectUsage, legacyRequests, userLoad.requests, userLoad.bytes, userLoad.throttled,
			clientLoad.requests, clientLoad.bytes, clientLoad.throttled, fetchedByRack, storedByPrefix),
		newCollector(s.collectGroups, groupMembers, groupState, groupRebalances, groupLagRecords, groupLagSeconds, groupLagEstimated),
		newCollector(s.collectTransactions, txnOpen, txnEnding, txnOldest, txnEnded),
		newCollector(s.collectMirrors, mirrorState, mirrorCopied, mirrorLagRecords, mirrorLagSeconds, mirrorLagRatio, mirrorPartitions, mirrorProblems, mirrorLinkProblems),
		newCollector(s.collectTables, tableLagRecords, tableLagSeconds, tableRows, tableFiles, tableBytes, tableStored, tableUndecoded, tableExtra, tablePaused),
	}
	return summaries, []prometheus.Collector{
		newCollector(s.collectPartitions, topicPartitions, topicReplicas, topicInSync, topicUnderMinISR, topicAtMinISR,
			partitionSize, partitionStart, partitionEnd, partitionPreferred, partitionUnderReplicated, groupOffset, groupPartitionLag),
		newCollector(s.collectMirroredPartitions, mirroredLagRecords, mirroredLagSeconds, mirroredProblem),
	}
}

// A collector computes some metrics when Prometheus asks for them. The embedded function would
// describe them by computing them, which leaves out those that have no series yet.
type collector struct {
	prometheus.CollectorFunc
	descs []*prometheus.Desc
}

func newCollector(collect prometheus.CollectorFunc, descs ...*prometheus.Desc) prometheus.Collector {
	return &collector{collect, descs}
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(descs chan<- *prometheus.Desc) {
	for _, d := range c.descs {
		descs <- d
	}
}
