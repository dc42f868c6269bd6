package queue

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/internal/coordinator/share"
	"ottla/internal/queue/state"
	"ottla/internal/record"
)

func withBackoff(s *Settings) { s.Backoff = state.Backoff{Initial: time.Minute, Max: 5 * time.Minute} }

// job returns a record with headers, each as key=value.
func job(headers ...string) record.Record {
	r := record.Record{Value: []byte("job")}
	for _, h := range headers {
		key, value, _ := strings.Cut(h, "=")
		r.Headers = append(r.Headers, record.RecordHeader{Key: []byte(key), Value: []byte(value)})
	}
	return r
}

func jobsIn(d time.Duration, n int) []record.Record {
	return slices.Repeat([]record.Record{job(fmt.Sprint("ottla-deliver-at=", time.Now().Add(d).UnixMilli()))}, n)
}

func TestBackoffDoubles(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.configure(withBackoff)
		f.produceN(1)
		c, began := f.join(1), time.Now()
		for _, want := range []string{"0s", "1m0s", "3m0s", "7m0s", "12m0s"} {
			f.equal("release", c.say(state.Release, c.fetch(1)), nil)
			f.equal("delivered after", time.Since(began).Round(time.Second), want)
		}
	})
}

// TestBackoffWithoutMembers: workers that each run for a moment get a record neither early nor
// late, though the share-partition is unloaded between them.
func TestBackoffWithoutMembers(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.configure(withBackoff)
		f.produceN(1)
		for i, want := range []string{"0-0x1", "", "0-0x2", "", "", "0-0x3"} {
			c := f.join(i)
			f.equal(fmt.Sprint("worker ", i), ranges(c.fetchWith(1, 1, time.Second)), want)
			c.hangUp()
			pass(45 * time.Second)
			f.equal("loaded", len(f.Statuses()), 0)
		}
	})
}

func TestBackoffAtNewLeader(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.configure(withBackoff)
		f.produceN(1)
		c, began := f.join(1), time.Now()
		f.equal("release", c.say(state.Release, c.fetch(1)), nil)
		f.change(func() { f.epoch++ })
		pass(10 * time.Second)
		f.equal("fetched", ranges(f.join(2).fetch(1)), "0-0x2")
		f.equal("delivered after", time.Since(began).Round(time.Second), "1m10s")
	})
}

func TestIdleBackoffsAreBounded(t *testing.T) {
	b := idleBackoffs{maxBytes: 1000, entries: map[share.Key]idleEntry{}}
	for i := range int32(100) {
		b.put(share.Key{Partition: i}, 1, make([]state.Retry, 10))
	}
	if len(b.entries) != 2 || b.bytes > b.maxBytes {
		t.Errorf("%d entries have %d bytes", len(b.entries), b.bytes)
	}
	if got := b.take(share.Key{Partition: 99}, 2); got != nil {
		t.Errorf("after a reset of the offsets: %v", got)
	}
}

func TestHeadersOfDeadLetters(t *testing.T) {
	for copied, want := range map[bool]string{false: "[0:3 1:3]", true: "[0:3,trace=a,trace=b 1:0]"} {
		inBubble(t, func(f *fixture) {
			f.configure(func(s *Settings) {
				s.DeadLetterTopic = "dlq.g"
				s.DeadLetters, s.CopyRecords, s.CopyHeaders = true, true, copied
			})
			f.produce(record.Gzip, job("trace=a", "__dlq.errors.topic=other", "trace=b"), job("large="+strings.Repeat("x", 1000)))
			c := f.join(1)
			f.equal("reject", c.say(state.Reject, c.fetch(2)), nil)
			pass(time.Second)
			f.equal("letters", f.letters, want)
		})
	}
}

// TestReplayForOtherGroup: a group skips only what was replayed to this topic for another group.
func TestReplayForOtherGroup(t *testing.T) {
	inBubble(t, func(f *fixture) {
		replay := func(value string) record.Record { return job("ottla-deliver-at=0", "ottla-replay-for="+value) }
		f.produce(record.Gzip, job(), replay("t:other"), replay("t:g"), replay("upstream:other"), replay("t"), job("ottla-replay-for=t:other"), replay("t:g:2"))
		c := f.join(1)
		got := c.fetch(10)
		f.equal("fetched", ranges(got), "0-0x1 2-5x1")
		f.equal("accept", c.say(state.Accept, got), nil)
		f.equal("start offset", f.start, 7)
	})
}

// TestHeldUpByDelays: a full partition is reported only while a record behind it is due.
func TestHeldUpByDelays(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.produce(record.None, jobsIn(2*time.Minute, 10_001)...)
		f.produce(record.None, job("ottla-deliver-at=0", "ottla-replay-for=t:other"))
		f.produce(record.None, jobsIn(time.Minute, 1)...)
		c := f.join(1)
		f.equal("fetched", ranges(c.fetchWith(1, 1, 19*time.Second)), "")
		reads := f.reads.Load()
		c.fetchWith(1, 1, 30*time.Second)
		f.equal("while nothing is due", f.Statuses()[0].HoldUp, HoldUp{})
		f.equal("reads of an unchanged log", f.reads.Load(), reads)
		c.fetchWith(1, 1, 19*time.Second)
		f.equal("once a job is due", f.Statuses()[0].HoldUp, HoldUp{state.ByDelays, 10_002})
		c.fetch(1)
		pass(lookInterval + time.Second)
		f.equal("after the delays", f.Statuses()[0].HoldUp, HoldUp{})
	})
}

func TestHeldUpByBackoffs(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.configure(func(s *Settings) { withBackoff(s); s.InFlight = 10 })
		f.produceN(11)
		c := f.join(1)
		got := c.fetch(20)
		pass(lookInterval + time.Second)
		f.equal("while the worker is busy", f.Statuses()[0].HoldUp, HoldUp{})
		f.equal("release", c.say(state.Release, got), nil)
		pass(lookInterval + time.Second)
		f.equal("after it has failed", f.Statuses()[0].HoldUp, HoldUp{state.ByBackoffs, 10})
	})
}

// TestDeadLetterOfHugeRecord: a record that fits into no letter is not decoded.
func TestDeadLetterOfHugeRecord(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.configure(func(s *Settings) { s.DeadLetterTopic = "dlq.g"; s.DeadLetters, s.CopyRecords = true, true })
		f.produce(record.Gzip, record.Record{Value: make([]byte, 8<<20)}, job())
		c := f.join(1)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		f.equal("reject", c.say(state.Reject, c.fetch(2)), nil)
		pass(time.Second)
		runtime.ReadMemStats(&after)
		f.equal("letters", f.letters, "[0:0 1:3]")
		if bytes := after.TotalAlloc - before.TotalAlloc; bytes > 4<<20 {
			f.Errorf("the letters took %d bytes", bytes)
		}
	})
}
