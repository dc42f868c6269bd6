package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// foreignRecordsTag is the number of a tagged field of a topic in a CreateTopics request. Apache's
// controllers ignore it.
const foreignRecordsTag = 10_042

// SetForeignRecords says that a topic will get records with the schema ids of another cluster. The
// controller notes that even if the topic exists. The request must be of version 5 or later.
func SetForeignRecords(topic *kmsg.CreateTopicsRequestTopic) {
	topic.UnknownTags.Set(foreignRecordsTag, []byte{1})
}

// GetsForeignRecords reports whether SetForeignRecords or [SetRestored] was called.
func GetsForeignRecords(topic *kmsg.CreateTopicsRequestTopic) bool {
	_, _, restored := Restored(topic)
	return restored || len(FindTag(&topic.UnknownTags, foreignRecordsTag)) > 0
}
