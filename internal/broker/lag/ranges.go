package lag

import (
	"context"
	"maps"
	"sync"

	"ottla/internal/base/topicpartition"
	"ottla/internal/coordinator"
	"ottla/internal/replica"
)

// Ranges returns the offsets that consumers can read in partitions. It asks only their leaders,
// since a follower may lack the newest records. It leaves out the partitions whose leader has not
// responded when ctx ends.
func (m *Meter) Ranges(ctx context.Context, partitions coordinator.MeasureLogs) coordinator.LogRanges {
	img, byLeader := m.view.Image(), map[int32]map[topicpartition.ByName]bool{}
	for at := range partitions {
		topic := img.TopicByName(at.Topic)
		if topic == nil {
			continue
		}
		if p := img.Partition(topic.ID, at.Partition); p != nil && p.Leader >= 0 {
			if byLeader[p.Leader] == nil {
				byLeader[p.Leader] = map[topicpartition.ByName]bool{}
			}
			byLeader[p.Leader][at] = true
		}
	}
	var (
		asking sync.WaitGroup
		mu     sync.Mutex
		all    = coordinator.LogRanges{}
	)
	for leader, led := range byLeader {
		asking.Go(func() {
			ranges := peer{m.peers, leader}.ranges(ctx, led)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(all, ranges)
		})
	}
	asking.Wait()
	return all
}

func (l peer) ranges(ctx context.Context, of map[topicpartition.ByName]bool) coordinator.LogRanges {
	starts, ends := l.offsets(ctx, replica.EarliestTimestamp, of), l.offsets(ctx, replica.LatestTimestamp, of)
	ranges := coordinator.LogRanges{}
	for at, end := range ends {
		if start, known := starts[at]; known {
			ranges[at] = coordinator.LogRange{Start: start, End: end}
		}
	}
	return ranges
}
