package broker

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/test/testenv"
)

// roomy is a memory limit under which no session is refused.
const roomy = math.MaxInt64

// began is the time at which the tests start.
var began = time.Unix(1_700_000_000, 0)

// from returns a partition with its fetch offset.
func from(topic uuid.UUID, partition int32, offset int64) fetchWant {
	return fetchWant{fetchKey: fetchKey{topicID: topic, partition: partition}, offset: offset}
}

// fetchRequest returns a Fetch of a session.
func fetchRequest(session, epoch int32, parts ...fetchWant) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.SessionID, req.SessionEpoch = 16, session, epoch
	for _, w := range parts {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = w.partition, w.offset, 1<<20
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{TopicID: w.topicID, Partitions: []kmsg.FetchRequestTopicPartition{p}})
	}
	return req
}

// full returns a first fetch of n partitions. It is a follower's if privileged is set.
func full(n int, privileged bool) *kmsg.FetchRequest {
	var wants []fetchWant
	for p := range int32(n) {
		wants = append(wants, from(uuid.Metadata, p, 0))
	}
	req := fetchRequest(0, initialEpoch, wants...)
	req.ReplicaState.ID = consumerID
	if privileged {
		req.ReplicaState.ID = 3
	}
	return req
}

func resolved(t *testing.T, c *sessionCache, req *kmsg.FetchRequest, now time.Time) *session {
	t.Helper()
	s, err := c.resolve(auth.Anonymous, req, now)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestNextEpoch(t *testing.T) {
	for epoch, want := range map[int32]int32{0: 1, 1: 2, math.MaxInt32 - 1: math.MaxInt32, math.MaxInt32: 1} {
		if got := nextEpoch(epoch); got != want {
			t.Errorf("after epoch %d comes %d, want %d", epoch, got, want)
		}
	}
}

// Source of the codes: FetchSession.scala, FetchManager.newContext.
func TestSessionsAreResolved(t *testing.T) {
	c := newSessionCache(10, roomy)
	s := resolved(t, c, full(2, false), began)
	if !s.kept || s.id == 0 {
		t.Fatalf("a full fetch made no session: %+v", s)
	}
	byName := fetchRequest(s.id, 1)
	byName.SetVersion(12)
	for _, test := range []struct {
		name string
		req  *kmsg.FetchRequest
		want *kerr.Error
	}{
		{"unknown session", fetchRequest(s.id+1, 1), kerr.FetchSessionIDNotFound},
		{"epoch ahead", fetchRequest(s.id, 2), kerr.InvalidFetchSessionEpoch},
		{"by name", byName, kerr.FetchSessionTopicIDError},
	} {
		if _, err := c.resolve(auth.Anonymous, test.req, began); err != error(test.want) {
			t.Errorf("%s: %v, want %s", test.name, err, test.want.Message)
		}
	}
	if again := resolved(t, c, fetchRequest(s.id, 1), began); again != s {
		t.Error("the next epoch does not go on with the session")
	}
	if _, err := c.resolve(auth.Anonymous, fetchRequest(s.id, 1), began); err != error(kerr.InvalidFetchSessionEpoch) {
		t.Errorf("an epoch used twice: %v, want INVALID_FETCH_SESSION_EPOCH", err)
	}
	last := fetchRequest(s.id, finalEpoch, from(uuid.Metadata, 0, 0))
	if final := resolved(t, c, last, began); final.kept {
		t.Error("the final epoch made a session")
	}
	if _, err := c.resolve(auth.Anonymous, fetchRequest(s.id, 2), began); err != error(kerr.FetchSessionIDNotFound) {
		t.Errorf("after the final epoch: %v, want FETCH_SESSION_ID_NOT_FOUND", err)
	}
	if old := full(1, false); true {
		old.SetVersion(6)
		if resolved(t, c, old, began).kept {
			t.Error("Fetch 6, which knows no sessions, made one")
		}
	}
	if resolved(t, c, full(0, false), began).kept {
		t.Error("a fetch of nothing made a session")
	}
}

// These sessions compete for slots. Source: FetchSessionCache.tryEvict.
func TestSessionSlots(t *testing.T) {
	type request struct {
		after      time.Duration // since the sessions before were used
		partitions int
		privileged bool
	}
	for _, test := range []struct {
		name string
		old  []request // fill the slots
		next request
		want int // index of who has to go, -1 nobody does
	}{
		{"all in use, none smaller", []request{{partitions: 2}, {partitions: 3}}, request{partitions: 2}, -1},
		{"the smallest goes", []request{{partitions: 3}, {partitions: 2}}, request{partitions: 4}, 1},
		{"the longest unused goes first", []request{{partitions: 9}, {after: time.Second, partitions: 1}}, request{after: sessionEvictionAge + time.Second, partitions: 2}, 0},
		{"in use just now", []request{{partitions: 9}, {partitions: 9}}, request{after: sessionEvictionAge, partitions: 2}, -1},
		{"a follower takes a consumer's", []request{{partitions: 9, privileged: true}, {partitions: 9}}, request{partitions: 1, privileged: true}, 1},
		{"a consumer takes no follower's", []request{{partitions: 1, privileged: true}, {partitions: 9}}, request{partitions: 5}, -1},
	} {
		t.Run(test.name, func(t *testing.T) {
			c, now := newSessionCache(len(test.old), roomy), began
			var sessions []*session
			for _, r := range test.old {
				now = now.Add(r.after)
				sessions = append(sessions, resolved(t, c, full(r.partitions, r.privileged), now))
			}
			now = now.Add(test.next.after)
			if got, want := resolved(t, c, full(test.next.partitions, test.next.privileged), now).kept, test.want >= 0; got != want {
				t.Errorf("the next has a slot: %v, want %v", got, want)
			}
			for i, s := range sessions {
				if got, want := c.mu.sessions[s.id] == nil, i == test.want; got != want {
					t.Errorf("session %d went: %v, want %v", i, got, want)
				}
				if c.mu.sessions[s.id] == nil && s.mu.parts != nil {
					t.Errorf("session %d went but is not closed", i)
				}
			}
		})
	}
}

// Memory limits sessions too. One that grows beyond the limit ends, and its client
// continues without a session.
func TestSessionMemory(t *testing.T) {
	const room = 10
	c := newSessionCache(100, 32*room*partitionBytes) // sessions get 1/32
	first := resolved(t, c, full(6, false), began)
	if !first.kept || resolved(t, c, full(5, false), began).kept {
		t.Error("want room for 6 partitions, and then not for 5 more")
	}
	small := resolved(t, c, full(4, false), began)
	if !small.kept {
		t.Error("want room for 4 more partitions")
	}
	grown := fetchRequest(small.id, 1, from(uuid.Metadata, 77, 0))
	if _, err := c.resolve(auth.Anonymous, grown, began); err != error(kerr.FetchSessionIDNotFound) {
		t.Errorf("a session that grew beyond the bound: %v, want FETCH_SESSION_ID_NOT_FOUND", err)
	}
	forgetting := fetchRequest(first.id, 1)
	forgetting.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{TopicID: uuid.Metadata, Partitions: []int32{0, 1, 2}}}
	resolved(t, c, forgetting, began)
	if c.mu.size != 3 || len(c.mu.sessions) != 1 {
		t.Errorf("%d partitions of %d sessions are counted, want 3 of 1", c.mu.size, len(c.mu.sessions))
	}
	c.remove(auth.Anonymous, first.id)
	if c.mu.size != 0 {
		t.Errorf("%d partitions are counted of no session", c.mu.size)
	}
	named := kmsg.NewPtrFetchRequest()
	named.Version, named.SessionEpoch = 12, initialEpoch
	named.Topics = []kmsg.FetchRequestTopic{{Topic: strings.Repeat("x", room*partitionBytes), Partitions: make([]kmsg.FetchRequestTopicPartition, 1)}}
	if resolved(t, c, named, began).kept {
		t.Error("a name that takes all the memory does not count")
	}
}

// Partitions are read in the order of their marks, each once. A mark wakes the waiting request.
func TestSessionMarks(t *testing.T) {
	c := newSessionCache(10, roomy)
	s := resolved(t, c, full(3, false), began)
	woken := 0
	w := &fetchWaiter{wake: func() { woken++ }}
	taken := func() string {
		out := ""
		for _, p := range s.take(nil, w) {
			out += fmt.Sprint(p.want.partition)
		}
		return out
	}
	mark := func(p *fetchPartition) { // as its subscription does
		p.mark()
		p.following.Then()
	}
	part := func(p int32) *fetchPartition { return s.mu.parts[from(uuid.Metadata, p, 0).fetchKey] }
	var got []string
	got = append(got, taken()) // all, at first
	got = append(got, taken()) // nothing happened
	for _, p := range []int32{2, 0, 2} {
		mark(part(p))
	}
	got = append(got, taken())
	forgotten := part(1)
	mark(forgotten)
	req := fetchRequest(s.id, 1)
	req.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{TopicID: uuid.Metadata, Partitions: []int32{1}}}
	resolved(t, c, req, began)
	mark(forgotten)
	got = append(got, taken())
	if d := cmp.Diff([]string{"012", "", "20", ""}, got); d != "" {
		t.Errorf("partitions taken (-want +got):\n%s", d)
	}
	if woken != 2 { // once between two takes
		t.Errorf("woken %d times, want 2", woken)
	}
	other := &fetchWaiter{wake: func() { t.Error("the wrong request was woken") }}
	s.take(nil, other)
	s.take(nil, w)
	s.idle(other) // it is not the one that waits
	mark(part(0))
	s.idle(w)
	mark(part(2))
	if woken != 3 {
		t.Errorf("woken %d times, want once more", woken)
	}
}

// TestSessionsHoldWhatIsCounted: a session of one partition is small, whatever it has had before.
func TestSessionsHoldWhatIsCounted(t *testing.T) {
	const sessions, partitions = 10, 10_000
	c := newSessionCache(2*sessions, roomy)
	resolve := func(req *kmsg.FetchRequest) int32 {
		s, err := c.resolve(auth.Principal{}, req, began)
		if err != nil {
			t.Fatal(err)
		}
		return s.id
	}
	for name, open := range map[string]func(){
		"repeated": func() {
			resolve(fetchRequest(0, initialEpoch, slices.Repeat([]fetchWant{from(uuid.Metadata, 0, 0)}, partitions)...))
		},
		"forgotten": func() {
			forgotten := kmsg.FetchRequestForgottenTopic{TopicID: uuid.Metadata}
			for p := int32(1); p < partitions; p++ {
				forgotten.Partitions = append(forgotten.Partitions, p)
			}
			req := fetchRequest(resolve(full(partitions, false)), 1)
			req.ForgottenTopics = append(req.ForgottenTopics, forgotten)
			resolve(req)
		},
	} {
		bytes := testenv.RetainedBy(func() {
			for range sessions {
				open()
			}
		})
		if bytes > 1<<20 {
			t.Errorf("%s: %d sessions of one partition hold %d bytes", name, sessions, bytes)
		}
	}
	for _, s := range c.mu.sessions {
		if dirty := s.take(nil, nil); len(dirty) != 1 || len(s.mu.parts) != 1 {
			t.Errorf("a session has %d partitions, and %d dirty ones", len(s.mu.parts), len(dirty))
		}
	}
}

// A request acknowledges the steady partitions that it neither names nor forgets, and only if it
// has their number.
func TestSessionAcknowledgesByNumber(t *testing.T) {
	for count, want := range map[int]string{1: "0@9/8 1@3/3", 0: "refused", 2: "refused"} {
		c := newSessionCache(10, roomy)
		s := resolved(t, c, full(3, true), began)
		for _, sent := range s.take(nil, nil) {
			sent.part.unacknowledged = true
			s.mu.steady = append(s.mu.steady, sentSteady{part: sent.part, offset: 9, synced: 8})
		}
		req := fetchRequest(s.id, 1, from(uuid.Metadata, 1, 3))
		req.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{TopicID: uuid.Metadata, Partitions: []int32{2}}}
		protocol.SetAcknowledged(req, count)
		var got []string
		if _, err := c.resolve(auth.Anonymous, req, began); errors.Is(err, kerr.InvalidFetchSessionEpoch) {
			got = append(got, "refused")
		}
		for _, dirty := range s.take(nil, nil) {
			got = append(got, fmt.Sprintf("%d@%d/%d", dirty.want.partition, dirty.want.offset, dirty.want.synced))
		}
		if slices.Sort(got); strings.Join(got, " ") != want {
			t.Errorf("with the number %d: %q, want %q", count, got, want)
		}
	}
}
