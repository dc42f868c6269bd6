package status

import (
	"context"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/base/topicpartition"
	"ottla/internal/metadata"
	"ottla/internal/replica"
)

var (
	topicPartitions  = topicDesc("partitions", "Partitions of a topic. Reported by the leader of its partition 0.")
	topicReplicas    = topicDesc("replicas", "Replicas of the topic's partitions led here.")
	topicInSync      = topicDesc("in_sync_replicas", "Replicas in sync of the topic's partitions led here, the leaders included.")
	topicUnderMinISR = topicDesc("under_min_isr_partitions", "What a topic adds to ottla_under_min_isr_partitions.")
	topicAtMinISR    = topicDesc("at_min_isr_partitions", "What a topic adds to ottla_at_min_isr_partitions.")

	partitionSize            = partitionDesc("size_bytes", "Bytes of a partition's record batches in this node's log directories.")
	partitionStart           = partitionDesc("start_offset", "Offset of the first record of a partition led here.")
	partitionEnd             = partitionDesc("end_offset", "Offset after the last record of a partition led here that consumers can read.")
	partitionPreferred       = partitionDesc("preferred_leader", "1 if this broker, which leads the partition, is the first of its replicas, else 0.")
	partitionUnderReplicated = partitionDesc("under_replicated", "1 if the replicas of a partition led here are not all in sync, else 0. One that a reassignment is adding does not count.")

	groupOffset = prometheus.NewDesc("ottla_group_partition_offset",
		"Offset that a group has committed. Reported by the group's coordinator.", []string{"group", "topic", "partition"}, nil)
	groupPartitionLag = prometheus.NewDesc("ottla_group_partition_lag_records",
		"Records that a group has yet to read of a partition. Reported by the group's coordinator, if the leaders of all partitions of the topic respond to it.",
		[]string{"group", "topic", "partition"}, nil)
)

func topicDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("ottla_topic_"+name, help, []string{"topic"}, nil)
}

func partitionDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("ottla_partition_"+name, help, []string{"topic", "partition"}, nil)
}

// collectPartitions computes the metrics of each partition. Where a sum for each topic is enough,
// there is only that.
func (s source) collectPartitions(metrics chan<- prometheus.Metric) {
	sizes := map[topicpartition.ByName]int64{} // a partition that moves to another directory has two logs
	for _, d := range s.dirs.Data() {
		for _, l := range d.Logs() {
			sizes[topicpartition.ByName{Topic: l.Topic(), Partition: l.Partition()}] += l.Size()
		}
	}
	for tp, size := range sizes {
		metrics <- prometheus.MustNewConstMetric(partitionSize, prometheus.GaugeValue, float64(size), tp.Topic, strconv.Itoa(int(tp.Partition)))
	}
	img, led := s.view.Image(), map[*metadata.Topic]*ledPartitions{}
	for status := range s.Replicas.ReplicationStatuses {
		topic := img.Topic(status.TopicID())
		if topic == nil || topic.Partition(status.ID()) == nil {
			continue // its deletion is under way
		}
		if led[topic] == nil {
			led[topic] = &ledPartitions{}
		}
		led[topic].add(status)
		s.collectLed(metrics, status, topic)
	}
	for topic, l := range led {
		l.collect(metrics, topic)
	}
	s.collectGroupPartitions(metrics)
}

// ledPartitions sums up the partitions of a topic that this broker leads.
type ledPartitions struct {
	first                                   bool // partition 0 is one of them
	replicas, inSync, underMinISR, atMinISR int
}

func (l *ledPartitions) add(s *replica.ReplicationStatus) {
	l.first = l.first || s.ID() == 0
	l.replicas += s.Replicas()
	l.inSync += s.InSync()
	_, underMinISR, atMinISR := s.Shortage()
	if underMinISR {
		l.underMinISR++
	}
	if atMinISR {
		l.atMinISR++
	}
}

func (l *ledPartitions) collect(metrics chan<- prometheus.Metric, topic *metadata.Topic) {
	gauge := func(d *prometheus.Desc, value int) {
		metrics <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value), topic.Name)
	}
	if l.first {
		gauge(topicPartitions, topic.PartitionCount())
	}
	gauge(topicReplicas, l.replicas)
	gauge(topicInSync, l.inSync)
	gauge(topicUnderMinISR, l.underMinISR)
	gauge(topicAtMinISR, l.atMinISR)
}

// collectLed collects the metrics of a partition that this broker leads.
func (s source) collectLed(metrics chan<- prometheus.Metric, status *replica.ReplicationStatus, topic *metadata.Topic) {
	partition := strconv.Itoa(int(status.ID()))
	gauge := func(d *prometheus.Desc, value float64) {
		metrics <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, status.Topic(), partition)
	}
	gauge(partitionStart, float64(status.LogStartOffset()))
	gauge(partitionEnd, float64(status.HighWatermark()))
	gauge(partitionPreferred, flag(topic.Partition(status.ID()).Replicas[0] == s.view.NodeID))
	gauge(partitionUnderReplicated, flag(len(status.OutOfSync()) > 0))
}

func flag(set bool) float64 {
	if set {
		return 1
	}
	return 0
}

// memoryPerGroupPartition is for how many bytes of the memory limit one partition of a group gets
// series. A scrape holds all series at once, and has to fit into the memory that no pool takes.
const memoryPerGroupPartition = 32 << 10

// collectGroupPartitions collects what groups have read of each partition. As for a whole topic,
// there is no lag if that of one partition is unknown: whoever adds them up would be misled.
func (s source) collectGroupPartitions(metrics chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), groupsWait)
	defer cancel()
	groups, named := s.survey(ctx)
	groups = firstGroups(s.view.Image(), groups[:named], s.view.MemoryLimit()/memoryPerGroupPartition)
	for i, topics := range s.Lags.Groups(ctx, groups) {
		for topic, partitions := range topics {
			known := sum(partitions).Records >= 0
			for _, p := range partitions {
				labels := []string{groups[i].Group, topic, strconv.Itoa(int(p.ID))}
				if p.Committed != -1 {
					metrics <- prometheus.MustNewConstMetric(groupOffset, prometheus.GaugeValue, float64(p.Committed), labels...)
				}
				if known && p.Records >= 0 {
					metrics <- prometheus.MustNewConstMetric(groupPartitionLag, prometheus.GaugeValue, float64(p.Records), labels...)
				}
			}
		}
	}
}
