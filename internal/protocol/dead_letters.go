package protocol

import "strings"

// DeadLetterPrefix begins the keys of the headers that a broker gives a dead letter (KIP-1191).
const DeadLetterPrefix = "__dlq.errors."

// KeptHeader is the key of a header of a dead letter that has less than its whole job. It says that
// a built-in dead-letter topic has the job, so a replay takes it from there.
const KeptHeader = DeadLetterPrefix + "kept"

// ReplayForHeader is the key of the record header that marks a replayed dead letter. Its value is
// that of [ReplayFor]. It counts only on a record that has a [DeliverAtHeader] too, so that brokers
// decompress other batches only once.
const ReplayForHeader = "ottla-replay-for"

// ReplayFor returns the value of a ReplayForHeader that has all share groups but one skip a record.
// It names the topic, because applications pass headers on to the records of other topics.
func ReplayFor(topic, group string) string { return topic + ":" + group }

// IsReplayForOther reports whether the value of a ReplayForHeader has a group skip a record.
func IsReplayForOther(value, topic, group string) bool {
	forTopic, forGroup, ok := strings.Cut(value, ":")
	return ok && forTopic == topic && forGroup != group
}

const replaySuffix = ".replay"

// ReplayGroup returns the consumer group that has the progress of a share group's replays. An ACL
// on a prefix of the share group's name covers it.
func ReplayGroup(group string) string { return group + replaySuffix }

// ReplayedGroup is the inverse of [ReplayGroup]. An application's group may have such a name too.
func ReplayedGroup(name string) (group string, ok bool) { return strings.CutSuffix(name, replaySuffix) }
