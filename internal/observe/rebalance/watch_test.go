package rebalance

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ottla/internal/audit/timeline"
)

// A story is what happens to group g. All members have the same client id and host.
type story struct {
	Watch
	now     time.Time
	members int
}

func newStory() *story { return &story{now: time.Unix(1_800_000_000, 0)} }

// happen reports a rebalance after some time, and returns its event.
func (s *story) happen(after time.Duration, kind Kind, id, process any, reason string) timeline.Event {
	s.now = s.now.Add(after)
	s.members += map[Kind]int{Joined: 1, Left: -1, SessionTimeout: -1, PollTimeout: -1}[kind]
	m := Member{ID: fmt.Sprint("member-", id), ClientID: "app", Host: "/10.0.0.1", PollInterval: 5 * time.Minute, SessionTimeout: 45 * time.Second, Connection: process}
	r := &Rebalance{Group: "g", Type: "classic", Began: s.now, Ended: s.now, Members: s.members, Causes: []Cause{NewCause(kind, m, reason)}}
	s.Note(r)
	return r.Event()
}

func (s *story) isChurning() bool { return len(s.Churns(s.now)) > 0 }

// TestRollingRestartIsNoChurn: a large group starts, and is restarted three times in a row, once by
// killing its members. A cooperative assignor follows each change with a request of the leader.
func TestRollingRestartIsNoChurn(t *testing.T) {
	for _, size := range []int{2, 30, 200} {
		s := newStory()
		for round, ends := range []Kind{"", Left, SessionTimeout, Left} {
			for i := range size {
				if id := round*size + i; round > 0 {
					s.happen(time.Second, ends, id-size, id-size, "")
				}
				if e := s.happen(time.Second, Joined, round*size+i, round*size+i, ""); e.Severity != timeline.Info {
					t.Fatalf("a restart is taken for a failure: %+v", e)
				}
				if s.happen(time.Second, Requested, "leader", "leader", "need to revoke partitions and re-join"); s.isChurning() {
					t.Fatalf("%d members, round %d: %+v", size, round, s.Churns(s.now))
				}
			}
		}
	}
}

// TestChurn: each kind of trouble is found after so many cycles, and ends when it has stopped.
func TestChurn(t *testing.T) {
	for name, test := range map[string]struct {
		cycle  func(s *story, i int)
		cycles int
		says   string
	}{
		"Java exceeds its poll interval": {func(s *story, i int) {
			s.happen(time.Minute, Joined, i, "p", "")
			s.happen(5*time.Minute, Left, i, "p", "consumer poll timeout has expired.")
		}, 3, "member app on 10.0.0.1 exceeded max.poll.interval.ms (5m), saying “consumer poll timeout has expired.” Raise max.poll.interval.ms"},
		"librdkafka exceeds its poll interval": {func(s *story, i int) {
			s.happen(6*time.Minute, Left, i, "p", "")
			s.happen(time.Minute, Joined, i+1, "p", "")
		}, 3, "so it probably exceeded max.poll.interval.ms (5m) Raise max.poll.interval.ms"},
		"crashes": {func(s *story, i int) {
			s.happen(time.Minute, Joined, i, i, "")
			s.happen(time.Minute, SessionTimeout, i, nil, "")
		}, 3, "session timeout (45s) Look for crashes, long pauses and network failures there, or raise session.timeout.ms"},
		"restarts": {func(s *story, i int) {
			s.happen(time.Second, Joined, i, i, "")
			s.happen(time.Minute, Left, i, i, "")
		}, 6, "left Look why it restarts"},
		"subscribes": {func(s *story, _ int) { s.happen(10*time.Second, Subscription, 0, 0, "") }, 12, "changed its subscription"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStory()
			s.happen(0, Joined, "steady", "steady", "")
			s.members++
			for i := range test.cycles {
				if s.isChurning() {
					t.Fatalf("after only %d cycles", i)
				}
				test.cycle(s, i)
			}
			all := s.Churns(s.now)
			if len(all) != 1 || all[0].Times != test.cycles || !strings.Contains(all[0].Last.String()+" "+all[0].Last.Remedy(all[0].Type), test.says) {
				t.Fatalf("%+v", all)
			}
			if s.now = s.now.Add(25 * time.Minute); s.isChurning() {
				t.Error("it has not ended")
			}
			if s.Churns(s.now.Add(time.Hour)); s.consumers != 0 || len(s.groups) != 0 {
				t.Errorf("%d consumers are remembered", s.consumers)
			}
		})
	}
}

// TestShortJobsAreNoChurn: a job that runs alone each minute disturbs no other member, and one that
// subscribes again soon has not exceeded its poll interval.
func TestShortJobsAreNoChurn(t *testing.T) {
	s := newStory()
	for i := range 100 {
		if e := s.happen(time.Minute, Joined, i, "p", ""); e.Cause != string(Joined) {
			t.Fatalf("%+v", e)
		}
		if s.happen(time.Second, Left, i, "p", ""); s.isChurning() {
			t.Fatalf("after %d runs", i)
		}
	}
}

func TestWatchIsBounded(t *testing.T) {
	var w Watch
	for i := range 3 * maxConsumers {
		w.Note(&Rebalance{Group: fmt.Sprint(i / 100), Causes: []Cause{{Kind: Joined, Member: Member{ID: fmt.Sprint(i)}}}})
	}
	if w.consumers != maxConsumers || len(w.groups["0"].consumers) != maxPerGroup {
		t.Errorf("%d consumers, %d in one group", w.consumers, len(w.groups["0"].consumers))
	}
}

// TestEventNamesTheFailure, however many other causes came first.
func TestEventNamesTheFailure(t *testing.T) {
	r := Rebalance{Group: "g", Type: "consumer", Members: 20, Epoch: 7}
	for i := range 20 {
		r.Add(NewCause(Joined, Member{ID: fmt.Sprint(i)}, ""))
	}
	r.Add(NewCause(SessionTimeout, Member{ID: "m", ClientID: strings.Repeat("x", 30_000), Host: "/h"}, ""))
	e := r.Event()
	if Why(&e) != "a member sent no heartbeat within its session timeout (and 20 other causes)" || e.Severity != timeline.Warning || e.Cause != "session_timeout" ||
		e.Member.Host != "h" || len(e.Member.ClientID) > 2*maxText || !strings.Contains(e.Details, "the group's consumer.session.timeout.ms") {
		t.Errorf("%+v", e)
	}
}
