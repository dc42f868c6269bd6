package broker_test

import (
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/broker"
	"ottla/internal/config"
	"ottla/internal/node"
	"ottla/test/testnode"
)

// If an answer has no space for a partition, later answers have its records, even if
// nothing new arrives.
func TestFetchLeavesNothingBehind(t *testing.T) {
	const partitions = 5
	b := testnode.Start(t, testnode.NewDisk(t), nil)
	c := testnode.Dial(t, b)
	topic := c.CreateTopic("t", partitions)
	one := testnode.Batch(1000)
	wants, want := []testnode.Position{}, map[int32]int{}
	for p := range int32(partitions) {
		c.Produce(topic, p, one)
		wants = append(wants, testnode.From(topic, p, 0))
		want[p] = len(one)
	}
	for _, room := range []int{1, len(one), len(one) + len(one)/2, 2 * len(one)} {
		t.Run(fmt.Sprint(room), func(t *testing.T) {
			req := testnode.FetchRequest(0, testnode.InitialEpoch, wants...)
			got := map[int32]int{}
			for epoch := int32(1); len(got) < partitions && epoch < 2*partitions; epoch++ {
				req.MaxBytes = int32(room)
				resp := testnode.Ask[*kmsg.FetchResponse](c, req)
				if resp.ErrorCode != 0 {
					t.Fatalf("error code %d", resp.ErrorCode)
				}
				var ahead []testnode.Position
				for p, n := range testnode.Fetched(resp) {
					if n > 0 {
						got[p] = n
						ahead = append(ahead, testnode.From(topic, p, 1))
					}
				}
				req = testnode.FetchRequest(resp.SessionID, epoch, ahead...)
			}
			if d := cmp.Diff(want, got); d != "" {
				t.Errorf("bytes by partition (-want +got):\n%s", d)
			}
		})
	}
}

// A session without partitions ends. A fetch that asks for nothing does not wait.
func TestFetchOfNothing(t *testing.T) {
	b := testnode.Start(t, testnode.NewDisk(t), nil)
	c := testnode.Dial(t, b)
	topic := c.CreateTopic("t", 1)
	first := testnode.Ask[*kmsg.FetchResponse](c, testnode.FetchRequest(0, testnode.InitialEpoch, testnode.From(topic, 0, 0)))
	if first.SessionID == 0 {
		t.Fatal("no session was made")
	}
	req := testnode.FetchRequest(first.SessionID, 1)
	req.MaxWaitMillis = int32(2 * testnode.Timeout / time.Millisecond)
	req.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{TopicID: topic, Partitions: []int32{0}}}
	if resp := testnode.Ask[*kmsg.FetchResponse](c, req); resp.ErrorCode != 0 || resp.SessionID != 0 || len(resp.Topics) != 0 {
		t.Errorf("forgetting everything was answered with %+v, want no error, session or topics", resp)
	}
	if resp := testnode.Ask[*kmsg.FetchResponse](c, testnode.FetchRequest(first.SessionID, 2)); resp.ErrorCode != kerr.FetchSessionIDNotFound.Code {
		t.Errorf("error code %d, want FETCH_SESSION_ID_NOT_FOUND", resp.ErrorCode)
	}
}

// News wakes the waiting fetch, on whichever connection the session continues.
func TestFetchWokenOnLaterConnection(t *testing.T) {
	b := testnode.Start(t, testnode.NewDisk(t), nil)
	producer, old, later := testnode.Dial(t, b), testnode.Dial(t, b), testnode.Dial(t, b)
	topic := producer.CreateTopic("t", 1)
	first := testnode.Ask[*kmsg.FetchResponse](old, testnode.FetchRequest(0, testnode.InitialEpoch, testnode.From(topic, 0, 0)))
	wait := func(c *testnode.Client, epoch int32) *kmsg.FetchRequest {
		req := testnode.FetchRequest(first.SessionID, epoch, testnode.From(topic, 0, 0))
		req.MaxWaitMillis = int32(2 * testnode.Timeout / time.Millisecond)
		c.Send(req)
		awaitWaiter(t, b, first.SessionID, epoch)
		return req
	}
	wait(old, 1)
	req := wait(later, 2)
	old.Conn.Close()
	awaitConnections(t, b, 2)
	one := testnode.Batch(10)
	producer.Produce(topic, 0, one)
	if d := cmp.Diff(map[int32]int{0: len(one)}, testnode.Fetched(testnode.ResponseTo[*kmsg.FetchResponse](later, req))); d != "" {
		t.Errorf("bytes by partition (-want +got):\n%s", d)
	}
}

// awaitWaiter waits until the session's request with this epoch waits for news.
func awaitWaiter(t *testing.T, b *node.Node, id, epoch int32) {
	t.Helper()
	testnode.Await(t, fmt.Sprintf("the fetch of epoch %d to wait", epoch), func() bool { return b.Broker().FetchWaits(id, epoch) })
}

func awaitConnections(t *testing.T, b *node.Node, n int) {
	t.Helper()
	testnode.Await(t, fmt.Sprintf("%d connections", n), func() bool { return b.Listeners().Server.Connections() == n })
}

// A topic that is deleted and created anew is a new one for a session by topic id, and the same one
// for a session by name. The session keeps no reference to the old partition.
func TestFetchOfRecreatedTopic(t *testing.T) {
	b := testnode.Start(t, testnode.NewDisk(t), nil)
	c := testnode.Dial(t, b)
	topic := c.CreateTopic("t", 1)
	byName := func(req *kmsg.FetchRequest) *kmsg.FetchRequest {
		req.SetVersion(12)
		for i := range req.Topics {
			req.Topics[i].Topic = "t"
		}
		return req
	}
	ids := testnode.Ask[*kmsg.FetchResponse](c, testnode.FetchRequest(0, testnode.InitialEpoch, testnode.From(topic, 0, 0))).SessionID
	names := testnode.Ask[*kmsg.FetchResponse](c, byName(testnode.FetchRequest(0, testnode.InitialEpoch, testnode.From(topic, 0, 0)))).SessionID

	c.DeleteTopic("t")
	testnode.Await(t, "the topic to go", func() bool { return b.View().Image().TopicByName("t") == nil })
	gone := testnode.Ask[*kmsg.FetchResponse](c, testnode.FetchRequest(ids, 1))
	if d := cmp.Diff(map[int32]int{0: -int(kerr.UnknownTopicID.Code)}, testnode.Fetched(gone)); d != "" {
		t.Errorf("by id, after deletion (-want +got):\n%s", d)
	}
	gone = testnode.Ask[*kmsg.FetchResponse](c, byName(testnode.FetchRequest(names, 1)))
	if d := cmp.Diff(map[int32]int{0: -int(kerr.UnknownTopicOrPartition.Code)}, testnode.Fetched(gone)); d != "" {
		t.Errorf("by name, after deletion (-want +got):\n%s", d)
	}
	if _, n := b.Broker().FetchSessions(); n > 0 {
		t.Errorf("%d sessions still follow the deleted partition", n)
	}

	again := c.CreateTopic("t", 1)
	one := testnode.Batch(10)
	c.Produce(again, 0, one)
	if d := cmp.Diff(map[int32]int{0: -int(kerr.UnknownTopicID.Code)}, testnode.Fetched(testnode.Ask[*kmsg.FetchResponse](c, testnode.FetchRequest(ids, 2)))); d != "" {
		t.Errorf("by id, made again (-want +got):\n%s", d)
	}
	if d := cmp.Diff(map[int32]int{0: len(one)}, testnode.Fetched(testnode.Ask[*kmsg.FetchResponse](c, byName(testnode.FetchRequest(names, 2))))); d != "" {
		t.Errorf("by name, made again (-want +got):\n%s", d)
	}
}

// Other connections take over, close and evict sessions while requests of these are being handled.
// The race detector must find nothing.
func TestFetchSessionsUnderContention(t *testing.T) {
	b := testnode.Start(t, testnode.NewDisk(t), map[string]string{"max.incremental.fetch.session.cache.slots": "2"})
	topic := testnode.Dial(t, b).CreateTopic("t", 3)
	var running sync.WaitGroup
	var last atomic.Uint64 // session id, epoch
	for i := range 4 {
		c := testnode.Dial(t, b)
		running.Go(func() { contend(c, topic, i, &last) })
	}
	producer := testnode.Dial(t, b)
	for i := range int32(60) {
		producer.Produce(topic, i%3, testnode.Batch(200))
	}
	running.Wait()
	if n, _ := b.Broker().FetchSessions(); n > 2 {
		t.Errorf("%d sessions are kept, want at most 2", n)
	}
}

// contend continues the latest session, which may be that of another goroutine.
func contend(c *testnode.Client, topic uuid.UUID, seed int, last *atomic.Uint64) {
	for i := range 60 {
		known := last.Load()
		id, epoch := int32(known>>32), int32(uint32(known))
		if i%7 == seed {
			epoch = testnode.InitialEpoch // closes that session and makes another
		}
		req := testnode.FetchRequest(id, epoch, testnode.From(topic, int32(i%3), 0), testnode.From(topic, int32((i+seed)%3), 0))
		req.MaxWaitMillis, req.MinBytes = int32(i%5), 1<<20
		resp := testnode.Ask[*kmsg.FetchResponse](c, req)
		if resp.ErrorCode != 0 {
			last.CompareAndSwap(known, 0)
			continue
		}
		last.Store(uint64(resp.SessionID)<<32 | uint64(uint32(broker.NextEpoch(epoch))))
	}
}

// A fetch that asks for more than an older segment has is answered at once, because that
// segment does not grow.
func TestFetchOfOlderSegmentDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := testnode.StartInBubble(t, testnode.NewDisk(t), nil)
		defer b.Close()
		c := connect()
		one := testnode.Batch(900)
		topic := c.CreateTopic("t", 1, "segment.bytes", strconv.Itoa(1<<20), "segment.ms", "1000")
		c.Produce(topic, 0, one)
		time.Sleep(2 * time.Second)
		c.Produce(topic, 0, testnode.Batch(900)) // rolls the segment
		for offset, wait := range []time.Duration{0, 5 * time.Second} {
			req := testnode.FetchRequest(0, -1, testnode.From(topic, 0, int64(offset)))
			req.MinBytes, req.MaxWaitMillis = 1<<20, 5000
			began := time.Now()
			got := testnode.Fetched(testnode.Ask[*kmsg.FetchResponse](c, req))
			if took := time.Since(began); took != wait {
				t.Errorf("the fetch from offset %d took %v, want %v", offset, took, wait)
			}
			if d := cmp.Diff(map[int32]int{0: len(one)}, got); d != "" {
				t.Errorf("from offset %d, bytes by partition (-want +got):\n%s", offset, d)
			}
		}
	})
}

// If the request as a whole is invalid, each partition has the error, because clients would
// not see it elsewhere.
func TestFetchRefusedAsAWhole(t *testing.T) {
	b := testnode.Start(t, testnode.NewDisk(t), nil)
	c := testnode.Dial(t, b)
	topic := c.CreateTopic("t", 2)
	for version := int16(4); version <= 18; version++ {
		req := testnode.FetchRequest(0, -1, testnode.From(topic, 0, 0), testnode.From(topic, 1, 0))
		req.SetVersion(version)
		req.MaxBytes = -1
		for i := range req.Topics {
			req.Topics[i].Topic = "t"
		}
		resp := testnode.Ask[*kmsg.FetchResponse](c, req)
		want := map[int32]int{}
		if version <= 12 {
			want = map[int32]int{0: -int(kerr.InvalidRequest.Code), 1: -int(kerr.InvalidRequest.Code)}
		}
		if d := cmp.Diff(want, testnode.Fetched(resp)); d != "" {
			t.Errorf("version %d, error codes by partition (-want +got):\n%s", version, d)
		}
		if version >= 7 && resp.ErrorCode != kerr.InvalidRequest.Code {
			t.Errorf("version %d: error code %d, want INVALID_REQUEST", version, resp.ErrorCode)
		}
	}
}

// TestFetchesThatAreNotRead: answers that nobody reads keep half of the open segments at most.
// Other consumers have answers with one partition until they have given way.
func TestFetchesThatAreNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, connect := testnode.StartInBubble(t, testnode.NewDisk(t), nil)
		defer b.Close()
		b.Broker().SetMaxRanges(3)
		c := connect()
		topic := c.CreateTopic("t", 12)
		var wants []testnode.Position
		for p := range int32(3) {
			c.Produce(topic, p, testnode.Batch(100_000))
			wants = append(wants, testnode.From(topic, p, 0))
		}
		partitions := func() (n int) {
			for _, size := range testnode.Fetched(testnode.Ask[*kmsg.FetchResponse](c, testnode.FetchRequest(0, testnode.FinalEpoch, wants...))) {
				if size > 0 {
					n++
				}
			}
			return n
		}
		if n := partitions(); n != 3 {
			t.Errorf("an answer has records of %d partitions, want 3", n)
		}
		for range 10 {
			connect().Send(testnode.FetchRequest(0, testnode.FinalEpoch, wants...))
		}
		synctest.Wait()
		if n := partitions(); n != 3 {
			t.Errorf("while few segments are open, an answer has records of %d partitions, want 3", n)
		}
		keepOpen := func() {
			for p := range int32(9) {
				c.Produce(topic, 3+p, testnode.Batch(1))
			}
		}
		keepOpen()
		if n := partitions(); n != 1 {
			t.Errorf("beside clients that read nothing, an answer has records of %d partitions, want 1", n)
		}
		time.Sleep(time.Minute)
		keepOpen()
		if n := partitions(); n != 1 {
			t.Errorf("they gave way while nobody asked: an answer has records of %d partitions, want 1", n)
		}
		time.Sleep(2 * time.Second)
		if n := partitions(); n != 3 {
			t.Errorf("after they have given way, an answer has records of %d partitions, want 3", n)
		}
	})
}

// TestSessionOfFalseFollower: who only says that it is a follower takes no consumer's session.
func TestSessionOfFalseFollower(t *testing.T) {
	c := testnode.Dial(t, testnode.Start(t, testnode.NewDisk(t), map[string]string{
		"authorizer.class.name": config.StandardAuthorizer, "max.incremental.fetch.session.cache.slots": "1",
	}))
	req := testnode.FetchRequest(0, testnode.InitialEpoch, testnode.From(uuid.Metadata, 0, 0))
	consumer := testnode.Ask[*kmsg.FetchResponse](c, req)
	req.ReplicaState.ID = 3
	stranger := testnode.Ask[*kmsg.FetchResponse](c, req)
	if consumer.SessionID == 0 || stranger.SessionID != 0 {
		t.Errorf("the consumer got session %d, and then the stranger %d", consumer.SessionID, stranger.SessionID)
	}
}

// TestSessionOfAnotherUser: a user who guesses the id of a session can neither use nor end it.
func TestSessionOfAnotherUser(t *testing.T) {
	b := testnode.Start(t, testnode.NewDisk(t), testnode.WithLogin("PLAIN"))
	conn, err := net.Dial("tcp", b.Addr("LOGIN"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	owner, eve := testnode.Dial(t, b), &testnode.Client{T: t, Conn: conn}
	testnode.Ask[*kmsg.SASLHandshakeResponse](eve, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"})
	testnode.Ask[*kmsg.SASLAuthenticateResponse](eve, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00eve\x00secret")})
	id := testnode.Ask[*kmsg.FetchResponse](owner, testnode.FetchRequest(0, testnode.InitialEpoch, testnode.From(owner.CreateTopic("t", 1), 0, 0))).SessionID
	if code := testnode.Ask[*kmsg.FetchResponse](eve, testnode.FetchRequest(id, 1)).ErrorCode; code != kerr.FetchSessionIDNotFound.Code {
		t.Errorf("another user goes on with the session: error %d", code)
	}
	testnode.Ask[*kmsg.FetchResponse](eve, testnode.FetchRequest(id, testnode.FinalEpoch))
	if code := testnode.Ask[*kmsg.FetchResponse](owner, testnode.FetchRequest(id, 1)).ErrorCode; code != 0 {
		t.Errorf("another user has ended the session: error %d", code)
	}
}
