//go:build slow

package sim

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The memory of a broker bounds its partitions, although the controller has more.
func TestControllerKnowsTheMemoryOfBrokers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 1)
		broker := w.brokers()[0]
		broker.settings = map[string]string{"ottla.memory.limit": "64MiB"} // 682 replicas for one principal
		t.Cleanup(w.stopAll)
		w.startAll()
		validate := func(partitions int32) kmsg.CreateTopicsResponseTopic {
			req := createTopicOf("t", partitions, 1)
			req.ValidateOnly = true
			resp, err := w.ask(t.Context(), broker, req)
			if err != nil {
				t.Fatal(err)
			}
			return resp.(*kmsg.CreateTopicsResponse).Topics[0]
		}
		if got := validate(600); got.ErrorCode != 0 {
			t.Errorf("600 partitions: %v", kerr.ErrorForCode(got.ErrorCode))
		}
		if got := validate(700); got.ErrorCode != kerr.PolicyViolation.Code || !strings.HasPrefix(*got.ErrorMessage, "On node 2, the memory limit for partitions") {
			t.Errorf("700 partitions: %v", kerr.ErrorForCode(got.ErrorCode))
		}
	})
}
