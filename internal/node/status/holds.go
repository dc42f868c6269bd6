package status

import (
	"time"

	"ottla/internal/metadata"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
	"ottla/internal/storage"
)

// holds returns which readers the replicas of this broker wait for, and what share groups have
// missed in the partitions that it leads.
func (r *Reporter) holds(img *metadata.Image) health.Holds {
	h := health.Holds{Now: time.Now(), Full: img.HoldBytes() > metadata.MaxHoldBytes/100*95}
	for p := range r.Replicas.Partitions {
		if log, _, leads := p.Leadership(); log != nil {
			h.Held = r.appendHeld(h.Held, log, storage.Retention, leads)
			h.Held = r.appendHeld(h.Held, log, storage.Compaction, leads)
		}
	}
	for key, hold := range img.Holds() {
		if hold.Missed.Records > 0 && !hold.Released && img.Partition(key.TopicID, key.Partition).Leader == r.view.NodeID {
			jobs := protocol.MissedJobs{Topic: img.Topic(key.TopicID).Name, Partition: key.Partition, Miss: hold.Missed}
			h.Missed = append(h.Missed, health.QueueMiss{Reader: key.Reader, Jobs: jobs})
		}
	}
	return h
}

// appendHeld appends the readers that have not reached what a cleanup of a log waits for, or has
// passed. All replicas wait alike, so only the leader reports that. A short disk is each one's own.
func (r *Reporter) appendHeld(all []health.HeldPartition, log *storage.Log, cleanup storage.Cleanup, leads bool) []health.HeldPartition {
	held := log.HeldBack(cleanup)
	if held.Goal == 0 && held.Override.To == 0 {
		return all
	}
	for _, reader := range r.Readers.Of(log.Topic(), log.Partition()) {
		p := health.HeldPartition{Reader: reader.Reader, Topic: log.Topic(), Partition: log.Partition(), Offset: reader.Offset, Compaction: cleanup == storage.Compaction}
		if leads && reader.Offset < held.Goal {
			p.Since = held.Since
		}
		if reader.Offset < held.Override.To {
			p.OverriddenAt = held.Override.At
		}
		all = append(all, p)
	}
	return all
}
