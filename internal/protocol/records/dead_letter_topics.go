package records

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"strings"

	"ottla/internal/base/uuid"
)

// DeadLetterTopicPrefix begins the names of the built-in dead-letter topics. Each holds the jobs of
// one topic that one share group has given up on, until they are replayed or discarded.
//
// The name is PREFIX GROUP.ID. The id is that of the source topic, whose ACLs protect the jobs.
// Since a name cannot change, no setting can put the jobs under other ACLs.
const DeadLetterTopicPrefix = "__dead_letters."

const (
	idLength = 22 // of a topic id as text
	// maxEscapedGroup is what the longest topic name leaves for the group.
	maxEscapedGroup = 249 - len(DeadLetterTopicPrefix) - len(".") - idLength
)

// DeadLetterTopic returns the name of the built-in dead-letter topic of a group and a source topic.
// Bytes of the group other than letters, digits, dots and hyphens become _XX. A group that is too
// long for that is represented by a hash.
func DeadLetterTopic(group string, source uuid.UUID) string {
	var escaped []byte
	for _, c := range []byte(group) {
		if isLetter := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'; isLetter || '0' <= c && c <= '9' || c == '.' || c == '-' {
			escaped = append(escaped, c)
		} else {
			escaped = fmt.Appendf(escaped, "_%02X", c)
		}
	}
	if len(escaped) > maxEscapedGroup {
		escaped = fmt.Appendf(nil, "__%x", sha256.Sum256([]byte(group)))
	}
	return DeadLetterTopicPrefix + string(escaped) + "." + source.String()
}

// DeadLetterSource returns the id of the topic whose jobs a built-in dead-letter topic holds. ok is
// false for any other topic.
func DeadLetterSource(topic string) (source uuid.UUID, ok bool) {
	rest, ok := strings.CutPrefix(topic, DeadLetterTopicPrefix)
	dot := len(rest) - idLength - 1
	if !ok || dot < 1 || rest[dot] != '.' {
		return uuid.Zero, false
	}
	source, err := uuid.Parse(rest[dot+1:])
	return source, err == nil
}

// IsDeadLetterTopic reports whether a topic is a built-in dead-letter topic.
func IsDeadLetterTopic(topic string) bool {
	_, ok := DeadLetterSource(topic)
	return ok
}

// DeadLetterGroup returns the group of a built-in dead-letter topic. ok is false if the name has
// only a hash of the group, or is that of another topic.
func DeadLetterGroup(topic string) (group string, ok bool) {
	if !IsDeadLetterTopic(topic) {
		return "", false
	}
	escaped := topic[len(DeadLetterTopicPrefix) : len(topic)-idLength-1]
	group, err := url.PathUnescape(strings.ReplaceAll(escaped, "_", "%"))
	return group, err == nil
}
