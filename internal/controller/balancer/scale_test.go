package balancer

import (
	"testing"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// TestFewerBrokers: an idle cluster empties its last broker before it asks for one less, and
// forgets it once it is stopped. When the load comes back, it asks for more.
func TestFewerBrokers(t *testing.T) {
	run(t, 5, 5, func(w *world) {
		wants := func(n int32) {
			t.Helper()
			if is := w.b.Describe(&protocol.DescribeBalanceRequest{}); is.Wanted != n {
				t.Errorf("%v: %d brokers are wanted (%s), not %d", time.Now(), is.Wanted, is.WantedWhy, n)
			}
		}
		w.idle = true
		w.pass(2 * time.Hour)
		wants(5) // there is no autoscaler
		w.least = 4
		w.pass(Interval)
		wants(5)
		for {
			w.pass(Interval)
			if _, replicas := w.led(); replicas[4] == 0 {
				break
			}
			wants(5)
		}
		w.pass(5 * Interval)
		wants(4)
		w.fence(4)
		w.pass(2 * Interval)
		if w.image.Broker(4) != nil {
			t.Error("broker 4 is still registered")
		}
		w.pass(2 * time.Hour)
		wants(4)
		if w.image.Broker(3).Cordoned() {
			t.Error("broker 3 is emptied, too")
		}
		w.cpu = 3.4
		w.pass(5 * time.Minute)
		wants(7)
	})
}

// TestWantedWhileOneIsGone: an autoscaler that is asked for fewer brokers stops the last one. So
// it is asked for as many as before, though one in the middle is dead.
func TestWantedWhileOneIsGone(t *testing.T) {
	run(t, 5, 5, func(w *world) {
		w.least, w.cpu = 3, 1
		w.pass(time.Minute)
		w.fence(1)
		w.pass(time.Hour)
		if is := w.b.Describe(&protocol.DescribeBalanceRequest{}); is.Wanted != 5 {
			t.Errorf("%d brokers are wanted (%s), and broker 4 has not been emptied", is.Wanted, is.WantedWhy)
		}
	})
}

// TestOnlyOneOfRack: an idle cluster keeps a broker that no other can stand in for. To empty it
// would never end.
func TestOnlyOneOfRack(t *testing.T) {
	for racks, want := range map[string]int32{"aab": 3, "abb": 2, "abc": 2} {
		run(t, 0, 0, func(w *world) {
			for id := range int32(3) {
				rack := racks[id : id+1]
				w.apply(&records.RegisterBrokerRecord{BrokerID: id, BrokerEpoch: int64(id), Rack: &rack, LogDirs: []uuid.UUID{directory}})
			}
			w.add(0, 20, 0, 2)
			w.least, w.idle = 2, true
			w.pass(time.Hour)
			is := w.b.Describe(&protocol.DescribeBalanceRequest{})
			if closed := w.image.Broker(2).Cordoned(); is.Wanted != want || closed != (want == 2) {
				t.Errorf("racks %s: %d brokers are wanted (%s), and broker 2 is closed: %v", racks, is.Wanted, is.WantedWhy, closed)
			}
		})
	}
}

// TestJoinsMeanwhile: a broker joins while the last one is emptied. An autoscaler would stop the
// new one first, so the old one stays.
func TestJoinsMeanwhile(t *testing.T) {
	run(t, 5, 5, func(w *world) {
		w.least, w.idle = 3, true
		for !w.image.Broker(4).Cordoned() {
			w.pass(Interval)
		}
		w.join(5)
		w.add(100, 120, 5, 0)
		w.pass(6 * Interval)
		if w.image.Broker(4).Cordoned() {
			t.Error("broker 4 is still closed")
		}
		for range 100 {
			w.pass(Interval)
			if _, replicas := w.led(); replicas[5] > 0 && w.b.Describe(&protocol.DescribeBalanceRequest{}).Wanted < 6 {
				t.Fatalf("one broker less is wanted, and broker 5 has %d replicas", replicas[5])
			}
		}
	})
}

// TestTwoAreEmptied: an administrator has the last two brokers emptied at once. Nobody is asked to
// stop one that still has replicas.
func TestTwoAreEmptied(t *testing.T) {
	run(t, 5, 5, func(w *world) {
		w.least, w.idle, w.full = 3, true, true
		for id := int32(3); id < 5; id++ {
			if err := w.b.empty(t.Context(), id, true); err != nil {
				t.Fatal(err)
			}
		}
		w.pass(time.Minute)
		if n := w.b.Wanted(); n != 5 {
			t.Errorf("%d brokers are wanted", n)
		}
	})
}

// TestStartsOutOfOrder: an autoscaler has started brokers 3 and 4, and only 4 has come up so far.
// Asked for the four that there are, it would stop broker 4, with its replicas.
func TestStartsOutOfOrder(t *testing.T) {
	run(t, 3, 3, func(w *world) {
		w.least = 3
		w.join(4)
		w.pass(time.Minute)
		if n := w.b.Wanted(); n != 0 {
			t.Errorf("%d brokers are wanted", n)
		}
		w.join(3)
		w.pass(3 * time.Minute)
		if n := w.b.Wanted(); n != 5 {
			t.Errorf("then %d brokers are wanted", n)
		}
	})
}

// TestLastOfRackThatRuns: the other broker of the last one's rack is dead, so nobody can stand in.
func TestLastOfRackThatRuns(t *testing.T) {
	run(t, 0, 0, func(w *world) {
		for id, rack := range []string{"a", "a", "b", "b"} {
			w.apply(&records.RegisterBrokerRecord{BrokerID: int32(id), BrokerEpoch: int64(id), Rack: &rack, LogDirs: []uuid.UUID{directory}})
		}
		w.add(0, 20, 0, 3)
		w.least, w.idle = 2, true
		w.fence(2)
		w.pass(time.Hour)
		if w.image.Broker(3).Cordoned() {
			t.Error("broker 3 is closed, and can never be emptied")
		}
	})
}
