package balancer

import (
	"testing"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol/records"
)

// TestClosedByHand: an administrator closes the last broker. It stays closed, and keeps what it
// has.
func TestClosedByHand(t *testing.T) {
	for least := range 4 {
		run(t, 3, 3, func(w *world) {
			w.least = least
			w.pass(time.Minute)
			w.apply(&records.BrokerRegistrationChangeRecord{BrokerID: 2, BrokerEpoch: 2, CordonedLogDirs: []uuid.UUID{directory}})
			w.pass(10 * time.Minute)
			if _, replicas := w.led(); !w.image.Broker(2).Cordoned() || replicas[2] != 40 {
				t.Errorf("with at least %d brokers, broker 2 is closed: %v, and has %d of 40 replicas", least, w.image.Broker(2).Cordoned(), replicas[2])
			}
		})
	}
}
