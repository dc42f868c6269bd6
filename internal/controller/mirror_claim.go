package controller

import (
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// claim holds back the writes to a topic that a mirror is about to take over. The new leader epoch
// fences those in flight, so that each leader can tell whether its log has stayed empty.
func (t *turn) claim(topic *metadata.Topic, mirror string) {
	for id, p := range topic.Partitions() {
		t.beginPhase(topic, id, p.LeaderEpoch+1, metadata.Mirrored{Mirror: mirror, Phase: protocol.PhaseClaiming, SinceMs: t.now.UnixMilli()})
	}
}

// release ends the claim on a topic, which takes writes again.
func (t *turn) release(topic *metadata.Topic) {
	for id, p := range topic.Partitions() {
		t.emit(p.LeaderEpochRecord(topic.ID, id, p.LeaderEpoch+1))
		t.emit(metadata.MirroredRecord(topic.ID, id, nil))
	}
}

// releaseAsked releases the claimed topics in which the steps of a report have found records, or
// have waited too long.
func (t *turn) releaseAsked(req *protocol.ReportMirrorRequest) {
	for _, s := range req.Steps {
		p := t.image().Partition(s.TopicID, s.Partition)
		if isCurrentStep(p, req, &s) && (p.Mirrored.In(protocol.PhaseClaiming) && s.End > 0 || p.Mirrored.In(protocol.PhaseClaimed)) {
			t.release(t.image().Topic(s.TopicID))
		}
	}
}

// releaseAll releases the topics that a mirror has claimed, and not yet taken over.
func (t *turn) releaseAll(mirror string) {
	for topic := range t.image().MirroredTopics(mirror) {
		if topic.Mirrored().IsClaim() {
			t.release(topic)
		}
	}
}
