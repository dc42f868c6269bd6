package autocreate

import (
	"fmt"
	"testing"

	"ottla/internal/config/configtest"
	"ottla/internal/host/view"
)

// Internal topics get the settings of Apache Kafka 4.4, even if a client asks for them
// before a coordinator does. Other topics get what is set on the broker, else the controller's
// defaults.
func TestTopicsMadeOnTheFly(t *testing.T) {
	b := New(view.New(configtest.Parse(t, map[string]string{"offsets.topic.num.partitions": "7", "default.replication.factor": "2"}), ""), nil, nil)
	for name, want := range map[string]string{
		"t":                   "-1 partitions, 2 replicas",
		"__consumer_offsets":  "7 partitions, 1 replicas, cleanup.policy=compact, compression.type=producer, segment.bytes=104857600",
		"__transaction_state": "50 partitions, 1 replicas, cleanup.policy=compact, compression.type=uncompressed, unclean.leader.election.enable=false, min.insync.replicas=1, segment.bytes=104857600",
		"__share_group_state": "50 partitions, 1 replicas, cleanup.policy=delete, compression.type=producer, retention.ms=-1, min.insync.replicas=1, segment.bytes=104857600",
	} {
		topic := b.NewTopic(name)
		got := fmt.Sprintf("%d partitions, %d replicas", topic.NumPartitions, topic.ReplicationFactor)
		for _, c := range topic.Configs {
			got += fmt.Sprintf(", %s=%s", c.Name, *c.Value)
		}
		if got != want {
			t.Errorf("%s is made with\n %s, want\n %s", name, got, want)
		}
	}
}
