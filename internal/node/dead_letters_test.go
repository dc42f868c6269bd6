package broker

import (
	"strings"
	"testing"
)

// TestDeadLetterTopicHasToAgree: the settings of a group cannot have the broker write anywhere.
func TestDeadLetterTopicHasToAgree(t *testing.T) {
	b := startNode(t, newDisk(t), nil)
	b.createAsNode(t.Context(), b.newTopic("dlq.plain"))
	for name, want := range map[string]string{"payments": "name.prefix", "dlq.plain": "group.enable=true", "dlq.missing": "group.enable=true"} {
		if _, err := b.deadLetterTopic(t.Context(), name, 0); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want an error about %s", name, err, want)
		}
	}
}
