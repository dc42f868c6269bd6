package replica

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/ratelimit"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
)

// TestThrottle: whoever copies whenever it may keeps to the rate, also if that changes.
func TestThrottle(t *testing.T) {
	rate := int64(1 << 20)
	th := ratelimit.New(func() int64 { return rate })
	now := time.Unix(1, 0)
	for _, want := range []int64{1 << 20, 10 << 20, 100} {
		rate = want
		now = now.Add(holdFor(th, now)) // the old debt
		began, copied := now, int64(0)
		for now.Sub(began) < 100*time.Second {
			th.Add(int(want/5), now)
			copied += want / 5
			for wait := holdFor(th, now); wait > 0; wait = holdFor(th, now) {
				now = now.Add(wait + time.Microsecond)
			}
		}
		if got := float64(copied) / now.Sub(began).Seconds(); got < 0.97*float64(want) || got > 1.01*float64(want) {
			t.Errorf("%.0f bytes a second, want %d", got, want)
		}
	}
}

// TestThrottledFollower: one answer brings what may be copied in many seconds. The follower waits
// for all of them, unless the throttle ends.
func TestThrottledFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &scriptedLeader{asked: make(chan kmsg.Request), answers: make(chan kmsg.Response)}
		f := newFixture(t, vfs.NewMem(), func(o *Options) { o.Fetch.Call = l.call }, "/d")
		defer f.close(false)
		f.set.ThrottleCopies(1000, map[uuid.UUID][]int32{topicA: {0}}, 15*time.Second)
		began := time.Now()
		f.apply(topic(topicA, "a"), partition(topicA, 2, 0, []int32{1, 2}, []int32{2}))
		l.next()
		for offset, want := range []time.Duration{10 * time.Second, 15 * time.Second} {
			l.answer(1, func(p *kmsg.FetchResponseTopicPartition) uuid.UUID {
				sends(int64(offset), strings.Repeat("x", 10_000))(p)
				p.HighWatermark = 100
				return topicA
			})
			l.next()
			if took := time.Since(began); took < want || took > want+longestHold {
				t.Errorf("offset %d is fetched after %s, want %s", offset+1, took, want)
			}
		}
	})
}
