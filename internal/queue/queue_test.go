package queue

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/base/topicpartition"
	"ottla/internal/config"
	"ottla/internal/protocol"
	"ottla/internal/queue/state"
	"ottla/internal/record"
)

// TestThousandMembers: a record wakes one of 1,000 members. 10,000 records are read once for all of
// them, each is sent only its own, and their acknowledgements take two writes.
func TestThousandMembers(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.configure(func(s *Settings) { s.InFlight = 10_000 })
		f.start = 0
		var all sync.WaitGroup
		var sent atomic.Int64
		accept := make(chan struct{})
		for i := range 1000 {
			all.Go(func() {
				c := f.join(i)
				got := c.fetch(10)
				sent.Add(int64(len(got.Records)))
				<-accept
				f.equal("accept", c.say(state.Accept, got), nil)
			})
		}
		pass(time.Second)
		f.wakes.Store(0)
		f.produceN(10)
		pass(time.Second)
		f.equal("wakes for one batch", f.wakes.Load(), 1)

		f.produceN(9990)
		pass(time.Second)
		s := f.Statuses()[0]
		f.equal("acquired, oldest, reads", []any{s.Acquired, s.Oldest, f.reads.Load()}, "[10000 2s 2]")
		close(accept)
		all.Wait()
		if f.writes.Load() > 2 || f.start != 10_000 || sent.Load() > 10_000*120 {
			f.Errorf("%d writes up to offset %d, %d bytes sent", f.writes.Load(), f.start, sent.Load())
		}
	})
}

func TestTrimmedBatch(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.produceN(100)
		c := f.join("a")
		c.fetch(3)
		var offsets []int64
		data := c.fetch(2).Records
		err := record.Iterate(data, func(r record.Record) error { offsets = append(offsets, r.Offset); return nil })
		f.equal("records", []any{offsets, err, record.CheckCRC(data)}, "[[3 4] <nil> <nil>]")

		c.fetch(95)
		f.produceN(100)
		f.change(func() { f.batches[1][80]++ })
		if record.CheckCRC(c.fetch(2).Records) == nil {
			f.Error("a damaged batch has got a right CRC")
		}
	})
}

func TestLocksEnd(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.produceN(2)
		a, b := f.join("a"), f.join("b")
		late := a.fetch(2)
		began := time.Now()
		f.equal("after the lock", ranges(b.fetch(2)), "0-1x2")
		f.equal("too late", name(a.say(state.Accept, late)), "INVALID_RECORD_STATE")
		again := f.join("b")
		b.hangUp()
		f.equal("after the end of a replaced connection", ranges(a.fetchWith(2, 1, time.Second)), "")
		time.AfterFunc(time.Second, again.hangUp)
		f.equal("after the end of the connection", ranges(a.fetch(2)), "0-1x3")
		f.equal("time", time.Since(began), 32*time.Second)
	})
}

// TestClockIsSet: a lock lasts as long as it should, also if the system's clock is set ahead or
// back meanwhile. A bubble has one clock only, so the test runs outside.
func TestClockIsSet(t *testing.T) {
	for _, seconds := range []int{-3600, 3600} {
		withFixture(t, func(f *fixture) {
			f.start = 0
			c := f.join("a")
			c.fetchWith(1, 0, time.Minute) // it waits until the state is loaded
			f.produceN(1)
			before := time.Now()
			(*struct{ wall uint64 })(unsafe.Pointer(&before)).wall -= uint64(seconds) << 30 // the seconds of the wall clock
			c.Fetch(FetchOptions{MaxBytes: 1000, MaxRecords: 1, Check: func(topicpartition.ByID) error { return nil }}, c.wake).Poll(before)
			left, s := time.Until(time.UnixMilli(f.loaded()[0].expire())), f.Statuses()[0]
			if s.Acquired != 1 || left > f.settings.Lock+time.Second || s.Oldest > f.settings.Lock {
				f.Errorf("the clock is set by %d s: %d acquired, since %v and for another %v", seconds, s.Acquired, s.Oldest, left)
			}
		})
	}
}

func TestSessions(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.o.MaxSessions, f.o.Memory = 2, 2*entryBytes
		for i, c := range []struct {
			member     string
			epoch      int32
			partitions []topicpartition.ByID
			want       error
		}{
			{"a", 1, nil, kerr.ShareSessionNotFound}, {"a", FinalEpoch, nil, kerr.ShareSessionNotFound},
			{"a", 0, nil, nil}, {"a", 1, nil, nil}, {"a", 1, nil, kerr.InvalidShareSessionEpoch}, {"a", 2, nil, nil},
			{"b", 0, nil, nil}, {"c", 0, nil, kerr.ShareSessionLimitReached}, {"b", 0, nil, nil},
			{"b", 1, []topicpartition.ByID{{Partition: 0}, {Partition: 1}, {Partition: 2}}, kerr.ShareSessionLimitReached},
			{"c", 0, []topicpartition.ByID{{Partition: 0}, {Partition: 1}}, nil},
		} {
			if _, err := f.Session(f.Context(), Member{"g", c.member}, c.epoch, c.partitions, nil); !errors.Is(err, c.want) {
				f.Errorf("request %d: %v, want %v", i, err, c.want)
			}
		}
	})
}

// TestSessionOfAnotherUser: whoever may describe a group knows the ids of its members. That is not
// enough to use, end or replace their sessions.
func TestSessionOfAnotherUser(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.join("a")
		eve := auth.With(f.Context(), &auth.Session{Principal: auth.Principal{Type: auth.UserType, Name: "eve"}})
		for _, epoch := range []int32{1, FinalEpoch, InitialEpoch} {
			if _, err := f.Session(eve, Member{"g", "a"}, epoch, nil, nil); !errors.Is(err, kerr.ShareSessionNotFound) {
				f.Errorf("epoch %d of another user: %v", epoch, err)
			}
		}
		if _, err := f.Session(f.Context(), Member{"g", "a"}, 1, nil, nil); err != nil {
			f.Errorf("the member itself: %v", err)
		}
	})
}

// TestGreedyUser: a user who has taken all sessions, or all their memory, keeps no other user out.
// For that it needs to read one group, and no topic.
func TestGreedyUser(t *testing.T) {
	for name, c := range map[string]struct{ sessions, partitions int }{"sessions": {4, 0}, "memory": {2, 4}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(f *fixture) {
				f.o.MaxSessions, f.o.Memory = 4, 8*entryBytes
				open := func(user string, member, partitions int) error {
					ctx := auth.With(f.Context(), &auth.Session{Principal: auth.Principal{Type: auth.UserType, Name: user}})
					add := make([]topicpartition.ByID, partitions)
					for i := range add {
						add[i].Partition = int32(i)
					}
					_, err := f.Session(ctx, Member{user, fmt.Sprint(member)}, InitialEpoch, add, nil)
					return err
				}
				for i := range c.sessions {
					f.equal("eve", open("eve", i, c.partitions), nil)
				}
				f.equal("alice", []error{open("alice", 0, 2), open("alice", 1, 2)}, "[<nil> <nil>]")
				for _, user := range []string{"eve", "alice"} {
					f.equal(user+" is refused more than half", errors.Is(open(user, 9, 1), kerr.ShareSessionLimitReached), true)
				}
			})
		})
	}
}

// TestLittleMemory: without room for a chunk it is read again, and without room for a partition
// the member is told so.
func TestLittleMemory(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.produceN(200)
		c := f.join("a")
		f.o.Memory = partitionBytes - 1
		f.equal("no room", c.fetch(1).Err, "this broker serves 0 partitions to share groups, and ottla.memory.limit allows no more")
		f.o.Memory++
		f.equal("fetches, reads, kept", []any{ranges(c.fetch(1)), ranges(c.fetch(1)), f.reads.Load(), f.cached.Load()}, "[0-0x1 1-1x1 2 0]")
	})
}

// TestNewGroup: the next leader does not choose a later start than the one that has delivered.
func TestNewGroup(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.configure(func(s *Settings) { s.Reset = 0 })
		c := f.join("a")
		time.AfterFunc(time.Second, func() { f.produceN(2) })
		f.equal("first leader", ranges(c.fetch(5)), "0-1x1")
		time.AfterFunc(time.Second, func() { f.change(func() { f.epoch++ }) })
		f.equal("a waiting fetch", ranges(c.fetch(5)), "NOT_LEADER_FOR_PARTITION")
		f.equal("next leader", ranges(c.fetch(5)), "0-1x1")
	})
}

// TestLastMemberLeaves: nothing stays in memory, and offsets that are altered then count.
func TestLastMemberLeaves(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.produceN(10)
		c := f.join("a")
		c.fetch(5)
		c.Close()
		pass(time.Second)
		f.equal("partitions, subscriptions, bytes", []any{len(f.loaded()), len(f.news), f.cached.Load()}, "[0 0 0]")
		f.change(func() { f.start = 3 })
		f.equal("next member", ranges(f.join("b").fetch(5)), "3-4x2 5-7x1")
	})
}

// TestSilentMember: the machine of a member is gone, but not its connection. Once its group has
// dropped it, offsets can be altered, and then they count. If it is only slow, it fetches on.
func TestSilentMember(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.produceN(10)
		silent, other := f.join("a"), f.join("b")
		f.equal("accept", silent.say(state.Accept, silent.fetch(10)), nil)
		other.fetchWith(10, 1, 45*time.Second)
		other.Close()
		pass(time.Second)
		f.change(func() { f.start = 3 })
		f.equal("next member", ranges(f.join("c").fetchWith(5, 1, time.Second)), "3-7x1")
		f.equal("silent member", ranges(silent.fetch(5)), "8-9x1")
	})
}

// TestOneFetchOfASession: a fetch keeps memory for each partition of its session. However many
// connections a member has, one fetch waits, and not beyond the end of the session.
func TestOneFetchOfASession(t *testing.T) {
	inBubble(t, func(f *fixture) {
		var waiting atomic.Int64
		se := f.join("a").Session
		for range 3 {
			waiting.Add(1)
			go func() {
				defer waiting.Add(-1)
				(&client{Session: se, f: f, woken: make(chan struct{}, 1)}).fetch(1)
			}()
			pass(time.Second)
		}
		f.equal("fetches that wait", waiting.Load(), 1)
		f.join("b").fetchWith(1, 1, time.Second) // the partition stays in use
		f.join("a")
		pass(time.Second)
		f.equal("after a new session", waiting.Load(), 0)
		pass(time.Hour)
	})
}

func TestCoordinatorFails(t *testing.T) {
	for _, c := range []struct {
		refusal    *kerr.Error
		during     time.Duration
		told, next string
	}{
		{kerr.NotCoordinator, 10 * time.Second, "<nil>", "1-1x1"},
		{kerr.CoordinatorLoadInProgress, 25 * time.Second, "COORDINATOR_NOT_AVAILABLE", "0-0x1"},
		{kerr.FencedStateEpoch, time.Second, "NOT_LEADER_FOR_PARTITION", "0-0x1"},
	} {
		inBubble(t, func(f *fixture) {
			f.produceN(2)
			a := f.join("a")
			got := a.fetch(1)
			f.change(func() { f.refusal = c.refusal })
			time.AfterFunc(c.during, func() { f.change(func() { f.refusal = nil }) })
			f.equal(c.refusal.Message, name(a.say(state.Accept, got)), c.told)
			pass(c.during)
			f.equal("next", ranges(a.fetch(1)), c.next)
		})
	}
}

// TestWaiting: fetches wait for MinBytes and for remote storage, and do not read meanwhile.
func TestWaiting(t *testing.T) {
	inBubble(t, func(f *fixture) {
		c, began := f.join("a"), time.Now()
		f.produceN(1)
		time.AfterFunc(time.Second, func() { f.produceN(9) })
		f.equal("enough bytes", []any{ranges(c.fetchWith(50, 1000, time.Minute)), time.Since(began)}, "[0-9x1 1s]")
		f.produceN(1)
		f.equal("too few", []any{ranges(c.fetchWith(50, 1000, time.Second)), time.Since(began)}, "[10-10x1 2s]")

		f.change(func() { f.remote = true })
		f.produceN(1)
		f.reads.Store(0)
		time.AfterFunc(time.Second, func() { f.change(func() { f.remote = false }) })
		f.equal("remote", []any{ranges(c.fetch(1)), time.Since(began), f.reads.Load()}, "[11-11x1 3s 2]")
	})
}

func at(value any) record.Record {
	return record.Record{Headers: []record.RecordHeader{{Key: []byte(protocol.DeliverAtHeader), Value: fmt.Append(nil, value)}}}
}

func TestDelays(t *testing.T) {
	for _, codec := range []record.Codec{record.None, record.Gzip} {
		inBubble(t, func(f *fixture) {
			c, began := f.join("a"), time.Now()
			f.produce(codec, at(began.Add(20*time.Minute).Format(time.RFC3339)), at(began.Add(10*time.Minute).UnixMilli()), at("soon"), at(1), at(state.Never))
			for _, want := range []string{"[2-3x1 0s]", "[1-1x1 10m0s]", "[0-0x1 20m0s]"} {
				got := c.fetch(5)
				f.equal("fetch", []any{ranges(got), time.Since(began).Truncate(20 * time.Millisecond)}, want)
				f.equal("accept", c.say(state.Accept, got), nil)
				f.change(func() { f.epoch++ })
				pass(time.Second)
			}
		})
	}
}

// TestManyDelays: a batch with more headers than a chunk takes is sent once, and none is missed.
func TestManyDelays(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.produce(record.Gzip, append(slices.Repeat([]record.Record{at(1)}, maxDelays+5), at(state.Never))...)
		c, n := f.join("a"), int64(0)
		for got := c.fetch(2000); len(got.Acquired) > 0; got = c.fetch(2000) {
			n += got.Acquired[0].Next - got.Acquired[0].First
			f.equal("bytes, accept", []any{len(got.Records), c.say(state.Accept, got)}, []any{len(f.batches[0]), nil})
		}
		f.equal("delivered, delayed", []any{n, f.Statuses()[0].Delayed}, []any{maxDelays + 5, 1})
	})
}

// TestMemoryOfDelays: all groups together hold back no more records than there is memory for. The
// others wait in the log, and come when there is room again.
func TestMemoryOfDelays(t *testing.T) {
	inBubble(t, func(f *fixture) {
		const n = 1500
		f.o.Memory = 1000 * 56 // a record with a time of its own takes 56 bytes
		var records []record.Record
		for i := range int64(n) {
			records = append(records, at(time.Now().Add(time.Minute).UnixMilli()+i))
		}
		f.produce(record.None, records...)
		a := f.join("a")
		se, err := f.Session(f.Context(), Member{"other", "b"}, InitialEpoch, []topicpartition.ByID{{}}, nil)
		f.equal("session", err, nil)
		b := &client{se, f, nil, make(chan struct{}, 1)}
		f.equal("too early", ranges(a.fetchWith(1, 1, time.Second))+ranges(b.fetchWith(1, 1, time.Second)), "")
		all := f.Statuses()
		if x, y := all[0].Delayed, all[1].Delayed; x+y > 1100 || max(x, y) < 900 || min(x, y) != 100 {
			f.Errorf("the groups hold back %d and %d records, want about 1000 and 100", x, y)
		}
		b.Close()
		delivered := int64(0)
		for got := a.fetch(n); len(got.Acquired) > 0; got = a.fetch(n) {
			for _, r := range got.Acquired {
				delivered += r.Next - r.First
			}
			f.equal("accept", a.say(state.Accept, got), nil)
		}
		f.equal("delivered", delivered, n)
		a.Close()
		pass(time.Second)
		f.equal("bytes that are still counted", f.held.Load(), 0)
	})
}

// TestDeadLetters: they wait for their topic, also for the next leader. One that is too large for
// it has no value.
func TestDeadLetters(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.configure(func(s *Settings) { s.DeadLetterTopic = "dlq.g"; s.DeadLetters, s.CopyRecords = true, true })
		f.letterErr = errors.New("no such topic")
		f.produceN(4)
		f.produce(record.Gzip, record.Record{Value: make([]byte, 2000)}, record.Record{Value: []byte("x")})
		c := f.join("a")
		f.equal("reject", c.say(state.Reject, c.fetch(6)), nil)
		c.fetchWith(1, 1, time.Minute)
		f.equal("archiving", f.Statuses()[0].Archiving, 6)
		c.Close()
		pass(time.Minute)
		f.equal("partitions without members", len(f.loaded()), 0)
		f.change(func() { f.letterErr = nil })
		f.equal("delivered again", ranges(f.join("a").fetch(6)), "")
		f.change(func() { f.equal("letters, start", []any{f.letters, f.start}, "[[0:100 1:100 2:100 3:100 4:0 5:1] 6]") })
	})
}

// TestDeadLetterOfTheLastMember: the topic fails for a moment, as when it is new or its leader
// moves. The letter does not wait for the group's next member.
func TestDeadLetterOfTheLastMember(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.configure(func(s *Settings) { s.DeadLetterTopic = "dlq.g"; s.DeadLetters = true })
		f.letterErr = kerr.NotLeaderForPartition
		time.AfterFunc(1500*time.Millisecond, func() { f.change(func() { f.letterErr = nil }) })
		f.produceN(1)
		c := f.join("a")
		f.equal("reject", c.say(state.Reject, c.fetch(1)), nil)
		c.Close()
		pass(time.Minute)
		f.change(func() { f.equal("letters, start", []any{f.letters, f.start}, "[[0:0] 1]") })
	})
}

func TestSettingsOf(t *testing.T) {
	own := map[string]string{"share.auto.offset.reset": "by_duration:P1DT2H3M4.5S", "share.delivery.count.limit": "99", "errors.deadletterqueue.topic.name": "dlq.g"}
	s := SettingsOf(config.Default(), own, 1, true)
	if got, want := fmt.Sprint(s.Reset, s.Deliveries, s.DeadLetters, SettingsOf(config.Default(), own, 2, true).DeadLetters), "26h3m4.5s 10 false true"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// TestNothingIsLost: members accept, release, dawdle and hang up, while leaders change and the
// coordinator moves, with or without the write that it was sent. Each record is accepted in the
// end, and none is delivered once that was confirmed.
func TestNothingIsLost(t *testing.T) {
	const records = 600
	for seed := range uint64(8) {
		inBubble(t, func(f *fixture) {
			f.configure(func(s *Settings) { s.Lock, s.Deliveries, s.InFlight = time.Second, 1000, 40 })
			var accepted, confirmed [records]atomic.Bool
			var all sync.WaitGroup
			end := time.Now().Add(5 * time.Minute)
			for id := range uint64(5) {
				all.Go(func() { f.work(id, rand.New(rand.NewPCG(seed, id)), end, accepted[:], confirmed[:]) })
			}
			r := rand.New(rand.NewPCG(seed, 99))
			for range records / 10 {
				f.produceN(10)
				<-time.After(time.Duration(r.IntN(20)) * time.Millisecond)
				f.change(func() {
					f.epoch += int32(r.IntN(4) / 3)
					f.refusal, f.applies = []*kerr.Error{nil, nil, kerr.NotCoordinator}[r.IntN(3)], r.IntN(2) == 0
				})
				<-time.After(time.Duration(r.IntN(500)) * time.Millisecond)
			}
			f.change(func() { f.refusal = nil })
			all.Wait()
			for o := range accepted {
				f.equal(fmt.Sprint("seed ", seed, ": accepted ", o), accepted[o].Load(), true)
			}
			f.change(func() { f.equal("start offset", f.start, records) })
		})
	}
}

func (f *fixture) work(id uint64, r *rand.Rand, end time.Time, accepted, confirmed []atomic.Bool) {
	for c := f.join(id); time.Now().Before(end); {
		got := c.fetchWith(7, 1, 10*time.Second)
		each := func(do func(offset int64)) {
			for _, a := range got.Acquired {
				for o := a.First; o < a.Next; o++ {
					do(o)
				}
			}
		}
		each(func(o int64) {
			f.equal(fmt.Sprint("delivered after its confirmation: ", o), confirmed[o].Load(), false)
		})
		switch r.IntN(10) {
		case 0:
			c.Close()
			c = f.join(id)
		case 1:
			_ = c.say(state.Release, got) // they come again in any case
		case 2:
			<-time.After(2 * time.Second)
			fallthrough
		default:
			each(func(o int64) { accepted[o].Store(true) })
			if c.say(state.Accept, got) == nil {
				each(func(o int64) { confirmed[o].Store(true) })
			}
		}
	}
}
