//go:build slow

package acceptance

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
)

// TestQuotas: a client that writes, reads or changes more than it may is told how long to wait, and
// others are not.
func TestQuotas(t *testing.T) {
	b := start(t, ottla.Config{})
	adm := adminOf(t, b)
	greedy := "greedy"
	answers, err := adm.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &greedy}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 100}, {Key: "consumer_byte_rate", Value: 10}, {Key: "controller_mutation_rate", Value: 1}},
	}})
	if err != nil || answers[0].Err != nil {
		t.Fatal(err, answers)
	}
	other := dial(t, b.Addr())
	other.createTopics(newTopic("t"))
	throttled := func(w *wire, req kmsg.Request) time.Duration {
		millis, _ := call[kmsg.Response](w, req).(kmsg.ThrottleResponse).Throttle()
		return time.Duration(millis) * time.Millisecond
	}
	big := newBatch(string(make([]byte, 2000))).bytes()
	equal(t, "another client", throttled(other, produceOf("t", big)).String(), "0s")

	// 2,000 bytes are 20 seconds' worth, of which Kafka forgives a new client ten.
	for name, req := range map[string]kmsg.Request{"produce": produceOf("t", big), "fetch": fetchOf("t", 0)} {
		w := dial(t, b.Addr())
		w.clientID = greedy
		if d := throttled(w, req); d < 5*time.Second {
			t.Errorf("%s: delayed by %s", name, d)
		}
	}
	w := dial(t, b.Addr())
	w.clientID = greedy
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Version = 7
	for _, want := range []string{"NONE", "THROTTLING_QUOTA_EXCEEDED"} {
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "many-"+want, 12, 1
		create.Topics = []kmsg.CreateTopicsRequestTopic{topic}
		equal(t, "CreateTopics", errorName(call[*kmsg.CreateTopicsResponse](w, create).Topics[0].ErrorCode), want)
		w = dial(t, b.Addr()) // the first one is not read from for a while
		w.clientID = greedy
	}
}
