package system

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"ottla/internal/protocol/records"
	"ottla/internal/tiered"
)

// awaitLevel waits until the object store has nothing of deleted topics, and __remote_log_metadata
// has no more records than a few for each stored segment.
func awaitLevel(r *run, _ step) {
	c := r.newClient()
	defer c.close()
	_ = c.retry("level off", func() error {
		live, objects := r.history.livePartitions(), 0
		for o, err := range r.store.get().List(r.ctx, "") {
			if err != nil {
				return err
			}
			objects++
			inFolder := func(p *partition) bool {
				return strings.HasPrefix(o.Name, tiered.SegmentName{Topic: p.topicName, TopicID: p.topicID}.TopicFolder())
			}
			if !strings.HasPrefix(o.Name, "ottla-clusters/") && !slices.ContainsFunc(live, inFolder) {
				return fmt.Errorf("the store keeps %s", o.Name)
			}
		}
		states, err := c.metadata(r.machines[0].id)
		for id := range states {
			if id.topicName != records.RemoteTopic {
				continue
			}
			start, startErr := c.listOffset(&partition{partitionID: id}, earliestOffset)
			end, endErr := c.listOffset(&partition{partitionID: id}, latestOffset)
			if err = errors.Join(err, startErr, endErr); err == nil && end-start > int64(100+2*objects) {
				return fmt.Errorf("%v keeps the offsets [%d, %d) for %d objects", id, start, end, objects)
			}
		}
		return err
	})
}
