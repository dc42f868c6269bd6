package broker

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/replica"
)

// describeLogDirs returns the contents of this broker's log directories, and the free space in
// each (KIP-113, KIP-827).
func (b *Broker) describeLogDirs(ctx context.Context, req *kmsg.DescribeLogDirsRequest) *kmsg.DescribeLogDirsResponse {
	resp := req.ResponseKind().(*kmsg.DescribeLogDirsResponse)
	resp.Dirs = []kmsg.DescribeLogDirsResponseDir{}
	if !b.authorizer.AllowsCluster(ctx, auth.Describe) {
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return resp
	}
	for _, info := range b.Replicas.DescribeDirs(wantedLogs(req)) {
		d := describeDir(&info)
		d.IsCordoned = b.dirs.IsCordoned(info.Path)
		if total, free := b.status.Space(info.ID); total > 0 && info.Err == nil {
			d.TotalBytes, d.UsableBytes = total, free
		}
		resp.Dirs = append(resp.Dirs, d)
	}
	return resp
}

// wantedLogs returns a function that reports whether the request asks for a partition;
// nil for all of them.
func wantedLogs(req *kmsg.DescribeLogDirsRequest) func(topic string, partition int32) bool {
	if req.Topics == nil {
		return nil
	}
	wanted := map[string][]int32{}
	for i := range req.Topics {
		wanted[req.Topics[i].Topic] = slices.Sorted(slices.Values(req.Topics[i].Partitions))
	}
	return func(topic string, partition int32) bool {
		_, found := slices.BinarySearch(wanted[topic], partition)
		return found
	}
}

func describeDir(info *replica.DirInfo) kmsg.DescribeLogDirsResponseDir {
	d := kmsg.NewDescribeLogDirsResponseDir()
	d.Dir, d.TotalBytes, d.UsableBytes = absolute(info.Path), -1, -1
	d.Topics = []kmsg.DescribeLogDirsResponseDirTopic{}
	if info.Err != nil {
		d.ErrorCode = kerr.KafkaStorageError.Code
		return d
	}
	at := map[string]int{}
	for _, r := range info.Replicas {
		i, ok := at[r.Topic]
		if !ok {
			i, at[r.Topic] = len(d.Topics), len(d.Topics)
			t := kmsg.NewDescribeLogDirsResponseDirTopic()
			t.Topic = r.Topic
			d.Topics = append(d.Topics, t)
		}
		p := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
		p.Partition, p.Size, p.OffsetLag, p.IsFuture = r.Partition, r.Bytes, r.Lag, r.Future
		d.Topics[i].Partitions = append(d.Topics[i].Partitions, p)
	}
	return d
}

// absolute returns the absolute path, as clients see it.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}
