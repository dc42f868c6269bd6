//go:build slow

package sim

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestNoCoordinator: where a coordinator's topic wants more replicas than there are brokers, its
// clients hear of that. Soon after the start, when others may still join, they are to try again.
// Later producers are not, for they would wait for ever. Consumers still are: one that chooses its
// own partitions reads without a coordinator, and would end at another error. The log has one line,
// however many ask.
func TestNoCoordinator(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 1)
		b := w.brokers()[0]
		b.settings = map[string]string{"transaction.state.log.replication.factor": "3", "offsets.topic.replication.factor": "3"}
		w.startAll()
		defer w.stopAll()
		check := func(kind int8, topic string, want *kerr.Error) {
			t.Helper()
			req := kmsg.NewPtrFindCoordinatorRequest()
			req.SetVersion(4)
			req.CoordinatorType, req.CoordinatorKeys = kind, []string{"t"}
			c := mustAsk[*kmsg.FindCoordinatorResponse](b, req).Coordinators[0]
			if c.ErrorCode != want.Code || c.ErrorMessage == nil || !strings.Contains(*c.ErrorMessage, topic) {
				t.Errorf("error %v, want %v; %s", kerr.ErrorForCode(c.ErrorCode), want, *c.ErrorMessage)
			}
			t.Log(*c.ErrorMessage)
		}
		check(1, "__transaction_state", kerr.CoordinatorNotAvailable)
		time.Sleep(2 * time.Minute)
		check(1, "__transaction_state", kerr.InvalidReplicationFactor)
		check(1, "__transaction_state", kerr.InvalidReplicationFactor)
		if n := strings.Count(w.log.String(), "cannot be created"); n != 1 {
			t.Errorf("the log speaks of it %d times:\n%s", n, &w.log)
		}
		check(0, "__consumer_offsets", kerr.CoordinatorNotAvailable)
	})
}

// TestInvalidSettingOfCoordinatorTopic: as in Kafka, the broker's setting allows a segment size
// that no topic may have. Consumers then retry for ever, so the log has to name the cause.
func TestInvalidSettingOfCoordinatorTopic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 1)
		b := w.brokers()[0]
		b.settings = map[string]string{"offsets.topic.segment.bytes": "65536"}
		w.startAll()
		defer w.stopAll()
		mustAsk[*kmsg.FindCoordinatorResponse](b, &kmsg.FindCoordinatorRequest{Version: 4, CoordinatorKeys: []string{"g"}})
		if log := w.log.String(); !strings.Contains(log, "cannot be created") || !strings.Contains(log, "segment.bytes") {
			t.Errorf("the log does not name the setting:\n%s", log)
		}
	})
}
