package broker_test

import (
	"strings"
	"testing"

	"ottla/internal/broker/hosting"
	"ottla/test/testnode"
)

// TestDeadLetterTopicHasToAgree: the settings of a group cannot have the broker write anywhere.
func TestDeadLetterTopicHasToAgree(t *testing.T) {
	b := testnode.Start(t, testnode.NewDisk(t), nil)
	letters := &hosting.DeadLetters{View: b.View(), Replicas: b.Broker().Replicas, Topics: b.Broker().Topics, Peers: b.Peers()}
	b.Broker().Topics.CreateAsNode(t.Context(), b.Broker().Topics.NewTopic("dlq.plain"))
	for name, want := range map[string]string{"payments": "name.prefix", "dlq.plain": "group.enable=true", "dlq.missing": "group.enable=true"} {
		if _, err := letters.Topic(t.Context(), name, 0); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want an error about %s", name, err, want)
		}
	}
}
