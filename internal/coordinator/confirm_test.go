package coordinator

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/coordinator/runner"
	"ottla/internal/coordinator/runner/memlog"
	"ottla/internal/coordinator/share"
	"ottla/internal/protocol"
)

// holdConfirmations has each confirmation of a log wait for its result on the returned channel.
func holdConfirmations(log *memlog.Log) chan<- error {
	replicas := make(chan error)
	log.Set(func() { log.Replicas = replicas })
	return replicas
}

// TestConfirmationIsShared: requests that come during a confirmation share the next one. The one
// that runs says nothing about them, since it began before.
func TestConfirmationIsShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		replicas := holdConfirmations(b.logOf("g"))
		var fetches []func() kmsg.Response
		for range 10 {
			fetches = append(fetches, b.ask(&kmsg.OffsetFetchRequest{Version: 5, Group: "g"}))
		}
		answered := func() (n int) {
			for _, fetch := range fetches {
				if fetch() != nil {
					n++
				}
			}
			return n
		}
		want(t, "responses without a confirmation", answered(), 0)
		replicas <- nil
		want(t, "responses after one", answered(), 1)
		replicas <- nil
		want(t, "responses after two", answered(), 10)
	})
}

func TestSteadyStateNeedsNoConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		holdConfirmations(b.logOf("g"))
		want(t, "fetch", b.committed("g"), "waits")
		want(t, "commit", commitCode(b.ask(commit("g", 5))()), 0)
		join := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: "g", MemberID: "m", RebalanceTimeoutMillis: 1000,
			SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}
		joined := b.ask(join)().(*kmsg.ConsumerGroupHeartbeatResponse)
		heartbeat := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: "g", MemberID: "m", MemberEpoch: joined.MemberEpoch, RebalanceTimeoutMillis: -1}
		want(t, "heartbeat", b.ask(heartbeat)().(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode, 0)
	})
}

func TestReplacedGroupCoordinator(t *testing.T) {
	member := commit("g", 5)
	member.MemberID, member.Generation = "m", 1
	for req, code := range map[kmsg.Request]*kerr.Error{
		&kmsg.OffsetFetchRequest{Version: 5, Group: "g"}:               kerr.NotCoordinator,
		&kmsg.HeartbeatRequest{Version: 4, Group: "g", MemberID: "m"}:  kerr.NotCoordinator,
		&kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{"g"}}: kerr.NotCoordinator,
		&kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{"g"}}:   kerr.NotCoordinator,
		&kmsg.ListGroupsRequest{Version: 5}:                            kerr.CoordinatorLoadInProgress,
		member:                                                         kerr.NotCoordinator,
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBroker(t)
			replicas := holdConfirmations(b.logOf("g"))
			response := b.ask(req)
			replicas <- runner.ErrNotLeader
			if resp := response(); !protocol.HasCode(resp, code.Code) {
				t.Errorf("%T gets %+v, want %s", req, resp, code.Message)
			}
		})
	}
}

func TestMissingConfirmationIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		replicas := holdConfirmations(b.logOf("g"))
		ctx := auth.With(t.Context(), &auth.Session{ClientID: "reader"})
		for _, result := range []error{context.DeadlineExceeded, runner.ErrNotLeader} {
			b.groups.Handle(ctx, &kmsg.OffsetFetchRequest{Version: 5, Group: "g"}, func(kmsg.Response) {})
			replicas <- result
		}
		synctest.Wait()
		want(t, "lines", strings.Count(b.logged.String(), "reader __consumer_offsets-"), 1)
	})
}

func TestShareCoordinatorWithoutConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newSharePair(t)
		p.apply(newTopic("__share_group_state", 1, 2)...)
		holdConfirmations(&p.log)
		began, results := time.Now(), make(chan share.Result, 1)
		p.shares[2].perform(share.Op{Kind: share.ReadSummary, Key: sharedPartition}, func(r share.Result) { results <- r })
		want(t, "code", (<-results).Code, kerr.CoordinatorNotAvailable.Code)
		want(t, "wait", time.Since(began), 5*time.Second)
	})
}
