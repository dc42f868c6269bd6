package status

import (
	"ottla/internal/metadata"
	"ottla/internal/observe/health"
	"ottla/internal/protocol/records"
	"ottla/internal/queue/state"
)

// heldUp returns a record for each share-partition in which delayed records hold up due ones.
func (r *Reporter) heldUp() (out []health.HeldUpRecord) {
	for _, s := range r.Queues.Statuses() {
		if s.HoldUp.By != state.NotBlocked {
			out = append(out, health.HeldUpRecord{Group: s.Group, Topic: s.Topic, Partition: s.Partition, Offset: s.HoldUp.Offset,
				Waiting: s.Delayed, Retries: s.HoldUp.By == state.ByBackoffs})
		}
	}
	return out
}

// failedJobs counts the records in the built-in dead-letter topics that this broker leads. A replay
// deletes the letters that it has passed, so all of them wait for one.
func (r *Reporter) failedJobs(img *metadata.Image) (out []health.KeptJobs) {
	for topic := range img.BuiltInDeadLetterTopics() {
		part, err := r.Replicas.Get(topic.ID, 0)
		if err != nil || !part.IsLeader() {
			continue
		}
		kept := health.KeptJobs{Topic: topic.Name, Count: part.HighWatermark() - part.LogStartOffset()}
		kept.Group, _ = records.DeadLetterGroup(topic.Name)
		if source := img.DeadLetterSource(topic.Name); source != nil {
			kept.Source = source.Name
		}
		if kept.Count > 0 {
			out = append(out, kept)
		}
	}
	return out
}
