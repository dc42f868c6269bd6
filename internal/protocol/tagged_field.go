package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// FindTag returns the value of a tagged field that Kafka's schema lacks, or nil.
func FindTag(tags *kmsg.Tags, number uint32) (value []byte) {
	tags.Each(func(key uint32, v []byte) {
		if key == number {
			value = v
		}
	})
	return value
}

// readTag returns the struct in a tagged field; zero if the field is missing or malformed.
func readTag[T any](tags *kmsg.Tags, number uint32) (v T) {
	if readOwn(FindTag(tags, number), &v) != nil {
		return *new(T)
	}
	return v
}
