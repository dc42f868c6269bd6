package loadtest

import (
	"context"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
	"ottla/internal/protocol/records"
)

// A TopicUsage is the usage of a topic as far as the cluster knows it: Local and Reads are 0.
type TopicUsage struct {
	Topic string
	Usage
}

// MeasureUsage reads the settings of topics, and estimates their write rates during the last period
// over. It returns the names of compacted topics apart, because their size does not follow from a
// rate. It skips the topic of remote log metadata.
func MeasureUsage(ctx context.Context, adm *kadm.Client, topics []kadm.TopicDetail, over time.Duration) (uses []TopicUsage, compacted []string, err error) {
	topics = slices.DeleteFunc(slices.Clone(topics), func(t kadm.TopicDetail) bool { return t.Topic == records.RemoteTopic })
	if len(topics) == 0 {
		return nil, nil, nil
	}
	var names []string
	for _, t := range topics {
		names = append(names, t.Topic)
	}
	m, err := measure(ctx, adm, names, over)
	if err != nil {
		return nil, nil, admin.Failed("fetch offsets and log sizes", err, "", "")
	}
	configs, err := adm.DescribeTopicConfigs(ctx, names...)
	if err != nil {
		return nil, nil, admin.Failed("describe the topic configurations", err, "", "")
	}
	settings := map[string]map[string]string{}
	for _, c := range configs {
		settings[c.Name] = map[string]string{}
		for _, s := range c.Configs {
			settings[c.Name][s.Key] = s.MaybeValue()
		}
	}
	for _, t := range topics {
		s := settings[t.Topic]
		if s["cleanup.policy"] == "compact" {
			compacted = append(compacted, t.Topic)
			continue
		}
		segmentBytes, _ := strconv.ParseInt(s["segment.bytes"], 10, 64) // the broker wrote it
		keptBytes, err := strconv.ParseInt(s["retention.bytes"], 10, 64)
		if err != nil { // a managed service may hide it
			keptBytes = -1
		}
		uses = append(uses, TopicUsage{t.Topic, Usage{Rate: m.rate(t), Partitions: len(t.Partitions), Replicas: t.Partitions.NumReplicas(),
			Kept: timeOf(s["retention.ms"]), KeptBytes: keptBytes, SegmentAge: timeOf(s["segment.ms"]), SegmentBytes: segmentBytes}})
	}
	return uses, compacted, nil
}

// timeOf returns the value of a setting that is a time. It may be longer than a Duration can be.
func timeOf(ms string) time.Duration {
	n, _ := strconv.ParseInt(ms, 10, 64) // the broker wrote it
	return time.Duration(min(n, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// measured has what the rate of topics follows from.
type measured struct {
	now               time.Time
	since, here, ends kadm.ListedOffsets // of the time that counts, of the leaders' disks, of the logs
	dirs              kadm.DescribedAllLogDirs
}

func measure(ctx context.Context, adm *kadm.Client, topics []string, over time.Duration) (m measured, err error) {
	m.now = time.Now()
	if m.since, err = adm.ListOffsetsAfterMilli(ctx, m.now.Add(-over).UnixMilli(), topics...); err != nil {
		return m, err
	}
	if m.here, err = adm.ListLocalLogStartOffsets(ctx, topics...); err != nil {
		return m, err
	}
	if m.ends, err = adm.ListEndOffsets(ctx, topics...); err != nil {
		return m, err
	}
	m.dirs, err = adm.DescribeAllLogDirs(ctx, nil)
	return m, err
}

// rate returns the bytes that were written to a topic each second: its records of the time that
// counts, with the average size of those on the leaders' disks.
func (m *measured) rate(t kadm.TopicDetail) float64 {
	var bytes, records, written float64
	first := m.now
	for id, p := range t.Partitions {
		end, _ := m.ends.Lookup(t.Topic, id)
		here, _ := m.here.Lookup(t.Topic, id)
		since, _ := m.since.Lookup(t.Topic, id)
		if d, ok := m.dirs[p.Leader].LookupPartition(t.Topic, id); ok {
			bytes, records = bytes+float64(d.Size), records+float64(end.Offset-here.Offset)
		}
		if since.Timestamp >= 0 { // else nothing was written
			written += float64(end.Offset - since.Offset)
			if at := time.UnixMilli(since.Timestamp); at.Before(first) {
				first = at
			}
		}
	}
	if took := m.now.Sub(first).Seconds(); took > 0 && records > 0 {
		return written / took * bytes / records
	}
	return 0
}
