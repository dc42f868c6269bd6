package controller

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestDelaysOfTheController: a controller that could not hear the brokers does not hold their
// silence against them. It did not run for a while, or its log was slow.
func TestDelaysOfTheController(t *testing.T) {
	const long = 20 * time.Second
	for name, delay := range map[string]func(*fakeQuorum){
		"it does not run": func(q *fakeQuorum) {
			q.pause.Store(int64(long))
			time.Sleep(long)
		},
		"its log is slow": func(q *fakeQuorum) {
			q.setDelay(long)
			time.Sleep(long)
			q.setDelay(time.Millisecond)
			time.Sleep(long) // until everything is committed
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q, c := startLeading(t, time.Millisecond)
				unfencedBroker(t, c)
				delay(q)
				time.Sleep(time.Second)
				if q.count(isFence) > 0 {
					t.Error("the broker was fenced")
				}
				time.Sleep(9 * time.Second)
				if q.count(isFence) != 1 {
					t.Error("the broker was not fenced, though it was silent afterwards, too")
				}
			})
		})
	}
}
