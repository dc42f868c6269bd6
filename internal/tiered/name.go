package tiered

import (
	"fmt"
	"strconv"
	"strings"

	"ottla/internal/base/uuid"
)

// The objects of a segment have its name, each with one of these at the end.
const (
	LogSuffix      = ".log"          // the segment's file, byte for byte
	IndexesSuffix  = ".indexes"      // its indexes, producer snapshot and leader epochs, one after the other
	ManifestSuffix = ".rsm-manifest" // JSON that says where each of these lies; written last
)

// A SegmentName names a segment that was copied to an object store.
type SegmentName struct {
	Topic      string
	TopicID    uuid.UUID
	Partition  int32
	BaseOffset int64
	ID         uuid.UUID // another for each try to copy a segment
}

// folder returns what the names of all objects of the segment's partition begin with.
func (n SegmentName) folder() string { return fmt.Sprintf("%s%d/", n.topicFolder(), n.Partition) }

// topicFolder returns what the names of all objects of the segment's topic begin with.
func (n SegmentName) topicFolder() string { return fmt.Sprintf("%s-%s/", n.Topic, n.TopicID) }

// String returns what the names of the segment's objects begin with:
// topic-id/partition/offset-id. Source: Aiven's ObjectKeyFactory.
func (n SegmentName) String() string {
	return fmt.Sprintf("%s%020d-%s", n.folder(), n.BaseOffset, n.ID)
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
	n = SegmentName{topic, topicID, int32(partition), offset, id}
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
