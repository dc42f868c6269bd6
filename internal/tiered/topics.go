package tiered

import (
	"context"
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
	var last SegmentName
	found := 0 // objects of last; a listing has them one after the other
	end := func() {
		if found == 3 {
			topics[len(topics)-1].Segments++
		} else if found > 0 {
			topics[len(topics)-1].Unfinished++
		}
		found = 0
	}
	for o, err := range store.List(ctx, "") {
		if err != nil {
			return nil, err
		}
		if folder, ok := strings.CutSuffix(o.Name, settingsObject); ok && len(topics) > 0 {
			if of := last; of.Folder() == folder {
				topics[len(topics)-1].settings = append(topics[len(topics)-1].settings, o)
			}
			continue
		}
		n, suffix, ok := ParseSegmentName(o.Name)
		if !ok || suffix != LogSuffix && suffix != IndexesSuffix && suffix != ManifestSuffix {
			continue
		}
		if n != last {
			end()
			if len(topics) == 0 || n.TopicID != last.TopicID {
				topics = append(topics, StoredTopic{Topic: n.Topic, TopicID: n.TopicID, last: map[int32]SegmentName{}})
			}
			if t := &topics[len(topics)-1]; t.Partitions == 0 || n.Partition != last.Partition {
				t.Partitions++
			}
			last = n
		}
		found++
		t := &topics[len(topics)-1]
		if suffix == ManifestSuffix {
			t.last[n.Partition] = n
		}
		t.Bytes += o.Size
		if o.Modified.After(t.Newest) {
			t.Newest = o.Modified
		}
	}
	end()
	return topics, nil
}
