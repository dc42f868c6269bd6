package usage

import (
	"strings"

	"ottla/internal/protocol/records"
)

// Names of sums. No topic can have them.
const (
	Internal = "(internal)" // the cluster's own topics
	Other    = "(other)"    // all that is not listed
)

// Prefix returns the prefix under which a topic's bytes are counted: its name through the first
// dot, or else through the first hyphen or underscore, or else all of it. Leading separators do not
// count. Dead-letter topics all begin alike, so dlq.shop.workers is counted under dlq.shop.
func Prefix(topic string) string {
	if records.IsClusterTopic(topic) {
		return Internal
	}
	name := strings.TrimLeft(topic, ".-_")
	if rest, ok := strings.CutPrefix(name, "dlq."); ok && strings.Contains(rest, ".") {
		name = rest
	}
	for _, separators := range []string{".", "-_"} {
		if i := strings.IndexAny(name, separators); i >= 0 {
			return topic[:len(topic)-len(name)+i+1]
		}
	}
	return topic
}
