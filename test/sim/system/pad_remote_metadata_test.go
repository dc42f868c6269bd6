//go:build slow

package system

import (
	"fmt"
	"time"

	"ottla/internal/protocol/records"
	"ottla/internal/record"
)

// drawPadding has most plans with tiered storage meet snapshots of __remote_log_metadata. Their
// own topics write too few records there.
func (d *draw) drawPadding() {
	if d.tiered && d.chance(70) {
		d.addStep(0, "pad-remote-metadata", fmt.Sprintf("for=%v every=%v", d.length, d.between(2*time.Second, 5*time.Second)))
	}
}

// padRemoteMetadata appends obsolete records to __remote_log_metadata, as the other topics of a
// large cluster leave them. So snapshots become due, and the records before them are deleted.
func padRemoteMetadata(r *run, s step) {
	c := r.newClient()
	defer c.close()
	update := records.AppendMetadata(nil, &records.RemoteLogSegmentMetadataUpdateRecord{}, 0) // of no segment
	r.during(s, s.duration("every"), func() bool {
		states, _ := c.metadata(c.bootstrap) // after an error the next turn asks another broker
		c.bootstrap = c.bootstrap%int32(c.brokers) + 1
		for id := range states {
			if id.topicName != records.RemoteTopic {
				continue
			}
			b := record.NewBuilder(nil, record.BatchOptions{})
			for range 200 {
				b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: update})
			}
			_, _ = c.sendOnce(&batch{partition: &partition{partitionID: id}, bytes: b.Bytes()}, nil, -1) // nothing depends on them
		}
		return true
	})
}
