package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// topicsPerReport bounds one turn of the controller, which compares each new name with others.
const topicsPerReport = 200

// followTopics has the controller create the source's new topics and partitions, and change the
// settings that differ. found has all topics of the source.
func (f *follower) followTopics(ctx context.Context, found *survey) error {
	img := f.link.image.Load()
	var errs errorList
	var names, described []string
	for _, name := range slices.Sorted(maps.Keys(found.topics)) {
		t, own := found.topics[name], img.TopicByName(name)
		switch {
		case !f.has(own) && !f.selector.selects(name), t.err != nil:
			continue
		case f.has(own):
			if _, _, err := found.find(name, 0, own.Mirrored()); errors.Is(err, errRecreated) {
				continue // its partitions report that
			}
		}
		if names = append(names, name); f.mirror.Settings || f.mirroredPartitions(img, name) == 0 {
			described = append(described, name)
		}
	}
	settings, err := f.source.settings(ctx, described)
	if err != nil {
		return err
	}
	f.source.addOffsets(ctx, found, func(topic string, partition int32) bool {
		_, taken := slices.BinarySearch(names, topic)
		return taken && partition >= f.mirroredPartitions(img, topic)
	}, logEnd)
	var changes []protocol.SourceTopic
	for _, name := range names {
		change, err := f.topicChange(img, name, found.topics[name], settings[name])
		if err != nil {
			errs.add(fmt.Errorf("topic %s: %w", name, err))
		}
		if change != nil {
			changes = append(changes, *change)
		}
	}
	for topics := range slices.Chunk(changes, topicsPerReport) {
		if ready := f.claim(ctx, topics, &errs); len(ready) > 0 {
			errs.add(f.reportTopics(ctx, ready, found))
		}
	}
	f.noteTopics(found, names)
	return errs.err()
}

// reportTopics reports at least one topic to the controller, and waits until this broker's metadata
// has the new partitions: a client describes the mirror right after a sync. Only the first topic is
// awaited, as the controller may leave others to the next report.
func (f *follower) reportTopics(ctx context.Context, topics []protocol.SourceTopic, found *survey) error {
	first, req := &topics[0], &protocol.ReportMirrorRequest{Topics: topics}
	for _, t := range topics {
		req.ReplicationFactors = append(req.ReplicationFactors, int16(f.replicationFactor(f.o.View.Image(), t.Topic, found.topics[t.Topic])))
	}
	return f.reportUntil(ctx, req, func(img *metadata.Image) bool {
		return int(f.mirroredPartitions(img, first.Topic)) >= len(first.Partitions)
	})
}

// reportUntil reports at least one topic, and waits until this broker's metadata shows the effect.
func (f *follower) reportUntil(ctx context.Context, req *protocol.ReportMirrorRequest, shows func(*metadata.Image) bool) error {
	req.MirrorVersion = f.mirror.Version
	if err := f.link.report(ctx, req); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := f.o.View.Await(ctx, func(img *metadata.Image) bool {
		m := img.Mirror(f.mirror.Name)
		outdated := m == nil || m.Version != f.mirror.Version || m.State != protocol.Mirroring // the report was ignored
		return outdated || shows(img)
	})
	if err != nil {
		return fmt.Errorf("wait for topic %s in this broker's metadata: %w", req.Topics[0].Topic, err)
	}
	return nil
}

// mirroredPartitions returns how many partitions of a topic the mirror has. A claim does not count.
func (f *follower) mirroredPartitions(img *metadata.Image, topic string) int32 {
	if t := img.TopicByName(topic); f.has(t) && !t.Mirrored().IsClaim() {
		return int32(t.PartitionCount())
	}
	return 0
}

// topicChange returns what makes a topic here like the source's, or nil if it is. It may return a
// change together with an error about the rest. source is zero if the settings do not follow.
func (f *follower) topicChange(img *metadata.Image, name string, t *sourceTopic, source sourceSettings) (*protocol.SourceTopic, error) {
	have := f.mirroredPartitions(img, name)
	own := img.Config(metadata.TopicResource(name))
	wanted, notes, err := f.wantedSettings(own, source)
	if err != nil && have == 0 { // with this cluster's retention it could lose records
		return nil, err
	}
	if source.values != nil && source.err == nil {
		f.notes.described[name] = describedTopic{notes, sourceMinISR(t, source)}
	}
	if have == 0 {
		f.keepMinISR(img, wanted, t, sourceMinISR(t, source), f.replicationFactor(img, name, t))
	}
	change := &protocol.SourceTopic{Topic: name, TopicID: t.idText(), Partitions: make([]protocol.SourcePartition, len(t.partitions))}
	for id, p := range t.partitions {
		if p.err != nil && int32(id) >= have {
			return nil, p.err
		}
		change.Partitions[id] = protocol.SourcePartition{LeaderEpoch: p.epoch, End: p.end}
	}
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		if value, set := own[key]; !set || value != wanted[key] {
			change.Set = append(change.Set, protocol.Setting{Key: key, Value: wanted[key]})
		}
	}
	for key := range own {
		if _, kept := wanted[key]; !kept {
			change.Unset = append(change.Unset, key)
		}
	}
	if len(change.Set)+len(change.Unset) == 0 && int(have) >= len(t.partitions) {
		return nil, err
	}
	return change, err
}
