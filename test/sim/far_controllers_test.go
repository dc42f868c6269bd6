//go:build slow

package sim

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// spreadOut makes a round trip between any two nodes take that long. Clients stay close.
func (w *world) spreadOut(roundTrip time.Duration) {
	for i, a := range w.nodes {
		for _, b := range w.nodes[:i] {
			w.net.Delay(a.host(), b.host(), roundTrip/2)
		}
	}
}

// timeCreation creates a topic with one attempt, and returns how long that took.
func (w *world) timeCreation(through *node, name string) time.Duration {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	began := time.Now()
	resp, err := w.ask(ctx, through, createTopicOf(name, 1, 1))
	if err == nil {
		err = kerr.ErrorForCode(resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
	}
	if err != nil {
		w.t.Fatalf("create topic %s: %v", name, err)
	}
	return time.Since(began)
}

// TestFarControllers: a change of the metadata takes at most three round trips, also if a round
// trip is longer than the interval of raft's heartbeats.
func TestFarControllers(t *testing.T) {
	t.Parallel()
	for _, roundTrip := range []time.Duration{80 * time.Millisecond, 300 * time.Millisecond} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startWorld(t, 1, 3, 1)
				broker := w.brokers()[0]
				w.spreadOut(roundTrip)
				epoch := w.describeQuorum(broker).LeaderEpoch
				for i := range 4 {
					time.Sleep(10*time.Second + roundTrip/3)
					if took := w.timeCreation(broker, fmt.Sprint("topic-", i)); took > 3*roundTrip {
						t.Errorf("topic %d took %s, more than three round trips", i, took)
					}
				}
				if elections := w.describeQuorum(broker).LeaderEpoch - epoch; elections > 0 {
					t.Errorf("%d elections, want none", elections)
				}
			})
		})
	}
}

// TestFarControllersConcurrently: changes that clients send to one broker at the same time share
// their commits. One after the other, these would take half a minute.
func TestFarControllersConcurrently(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 3, 1)
		w.spreadOut(farRoundTrip)
		began := time.Now()
		var clients sync.WaitGroup
		for i := range 100 {
			clients.Go(func() {
				resp, err := w.ask(t.Context(), w.brokers()[0], createTopicOf(fmt.Sprint("topic-", i), 1, 1))
				if err == nil {
					err = kerr.ErrorForCode(resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
				}
				if err != nil {
					t.Errorf("topic %d: %v", i, err)
				}
			})
		}
		clients.Wait()
		if took := time.Since(began); took > 20*farRoundTrip {
			t.Errorf("100 topics took %s, more than 20 round trips", took)
		}
	})
}
