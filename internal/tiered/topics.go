package tiered

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/objstore"
)

// A StoredTopic is what an object store has of a topic.
type StoredTopic struct {
	Topic      string
	TopicID    uuid.UUID
	Partitions int // of which there is any segment
	Segments   int // that are whole
	// Unfinished are segments without all their objects: they are being copied or deleted, or that
	// was cut off.
	Unfinished int
	Bytes      int64 // of all objects
	Newest     time.Time

	settings []objstore.Object     // of the partitions, see TopicSettings
	last     map[int32]SegmentName // the last segment of each partition
}

// StoredTopics lists the topics in a store, by name and then id. Objects that are no part of a
// segment are left out.
func StoredTopics(ctx context.Context, store objstore.Store) (topics []StoredTopic, err error) {
	tallies := map[string]*topicTally{}      // by topic folder
	settings := map[string]objstore.Object{} // by partition folder
	for o, err := range segmentObjects(ctx, store, "") {
		if err != nil {
			return nil, err
		}
		if folder, ok := strings.CutSuffix(o.Name, settingsObject); ok {
			settings[folder] = o
			continue
		}
		n, suffix, ok := ParseSegmentName(o.Name)
		if !ok || suffix != LogSuffix && suffix != IndexesSuffix && suffix != ManifestSuffix {
			continue
		}
		folder := n.TopicFolder()
		if tallies[folder] == nil {
			tallies[folder] = &topicTally{
				topic:      StoredTopic{Topic: n.Topic, TopicID: n.TopicID, last: map[int32]SegmentName{}},
				partitions: map[string]bool{}, incomplete: map[SegmentName]int{},
			}
		}
		tallies[folder].add(n, suffix, o)
	}
	for _, folder := range slices.Sorted(maps.Keys(tallies)) {
		topics = append(topics, tallies[folder].result(settings))
	}
	return topics, nil
}

// A topicTally counts a topic's objects, which a store lists in any order.
type topicTally struct {
	topic      StoredTopic
	partitions map[string]bool     // folders
	incomplete map[SegmentName]int // objects seen, of segments that still lack one of their three
}

func (t *topicTally) add(n SegmentName, suffix string, o objstore.Object) {
	t.partitions[n.Folder()] = true
	if t.incomplete[n]++; t.incomplete[n] == 3 {
		delete(t.incomplete, n)
		t.topic.Segments++
	}
	if last, ok := t.topic.last[n.Partition]; suffix == ManifestSuffix && (!ok || n.String() > last.String()) {
		t.topic.last[n.Partition] = n
	}
	t.topic.Bytes += o.Size
	if o.Modified.After(t.topic.Newest) {
		t.topic.Newest = o.Modified
	}
}

// result returns the topic, given all settings objects of the store by partition folder.
func (t *topicTally) result(settings map[string]objstore.Object) StoredTopic {
	topic := t.topic
	topic.Partitions, topic.Unfinished = len(t.partitions), len(t.incomplete)
	for _, folder := range slices.Sorted(maps.Keys(t.partitions)) {
		if o, ok := settings[folder]; ok {
			topic.settings = append(topic.settings, o)
		}
	}
	return topic
}
