package tiered

import (
	"strconv"
	"strings"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/storage"
	"ottla/internal/tiered/state"
)

// The objects of a segment have its name, each with one of these at the end.
const (
	LogSuffix      = ".log"          // the segment's file, byte for byte
	IndexesSuffix  = ".indexes"      // its indexes, producer snapshot and leader epochs, one after the other
	ManifestSuffix = ".rsm-manifest" // JSON that says where each of these lies; written last
)

// A Segment is a [state.Segment].
type Segment = state.Segment

// A SegmentName is a [state.SegmentName].
type SegmentName = state.SegmentName

// partitionOf returns the key of a log's partition in the Catalog.
func partitionOf(log *storage.Log) topicpartition.ByID {
	return topicpartition.ByID{TopicID: log.TopicID(), Partition: log.Partition()}
}

// nameOf returns the part of a name that all segments of a log share.
func nameOf(log *storage.Log) SegmentName {
	return SegmentName{Topic: log.Topic(), TopicID: log.TopicID(), Partition: log.Partition()}
}

// ParseSegmentName returns the segment that an object belongs to, and its suffix. ok is false if it
// belongs to none.
func ParseSegmentName(object string) (n SegmentName, suffix string, ok bool) {
	parts := strings.Split(object, "/")
	if len(parts) != 3 {
		return n, "", false
	}
	topic, topicID, ok1 := cutID(parts[0])
	partition, err := strconv.ParseInt(parts[1], 10, 32)
	file, suffix, _ := strings.Cut(parts[2], ".")
	digits, id, ok2 := cutID(file)
	offset, err2 := strconv.ParseInt(digits, 10, 64)
	n = SegmentName{Topic: topic, TopicID: topicID, Partition: int32(partition), BaseOffset: offset, ID: id}
	suffix = "." + suffix
	return n, suffix, ok1 && ok2 && err == nil && err2 == nil && n.String()+suffix == object
}

// cutID parts a name from the id that follows it behind a dash.
func cutID(s string) (name string, id uuid.UUID, ok bool) {
	dash := len(s) - len(uuid.Zero.String()) - 1
	if dash < 0 || s[dash] != '-' {
		return "", id, false
	}
	id, err := uuid.Parse(s[dash+1:])
	return s[:dash], id, err == nil
}
