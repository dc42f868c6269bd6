package coordinator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/uuid"
	"ottla/internal/coordinator/runner"
	"ottla/internal/coordinator/runner/memlog"
	"ottla/internal/coordinator/share"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// A sharePair is the share coordinators of brokers 1 and 2, over one log. Broker 1 asks, and broker
// 2 leads at first.
type sharePair struct {
	t      *testing.T
	shares map[int32]*Shares
	log    memlog.Log
	image  *metadata.Image
	cut    atomic.Bool   // the brokers do not reach each other
	takes  time.Duration // a call between them
}

var sharedPartition = share.Key{Group: "g", TopicID: uuid.UUID{0: 't', 15: 200}}

func newSharePair(t *testing.T) *sharePair {
	p := &sharePair{t: t, shares: map[int32]*Shares{}, image: metadata.Empty}
	for _, id := range []int32{1, 2} {
		p.shares[id] = NewShares(ShareOptions{
			Options: Options{NodeID: id, Config: parse(t), Logger: slog.New(slog.DiscardHandler),
				Log: func(uuid.UUID, int32) (runner.Log, error) { return &p.log, nil }},
			CreateTopic: func(context.Context) error { p.apply(newTopic(records.ShareTopic, 1, 2)...); return nil },
			Call:        p.call,
		})
		t.Cleanup(p.shares[id].Close)
	}
	p.apply(newTopic("t", 2, 1)...)
	return p
}

func (p *sharePair) apply(changes ...records.Message) {
	d, image := changed(p.t, p.image, changes)
	p.image = image
	for _, s := range p.shares {
		s.Apply(d, p.image)
	}
}

// call passes a request and its answer as bytes.
func (p *sharePair) call(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error) {
	if p.cut.Load() {
		return nil, errors.New("no connection")
	}
	if p.takes > 0 {
		<-time.After(p.takes)
	}
	arrived, resp, answer := kmsg.RequestForKey(req.Key()), req.ResponseKind(), make(chan kmsg.Response, 1)
	arrived.SetVersion(req.GetVersion())
	if err := arrived.ReadFrom(req.AppendTo(nil)); err != nil {
		return nil, err
	}
	p.shares[broker].Handle(ctx, arrived, func(r kmsg.Response) { answer <- r })
	return resp, resp.ReadFrom((<-answer).AppendTo(nil))
}

func (p *sharePair) begin(kind share.Kind, s share.State) <-chan share.Result {
	result := make(chan share.Result, 1)
	p.shares[1].Ask(share.Op{Kind: kind, Key: sharedPartition, State: s}, func(r share.Result) { result <- r })
	return result
}

func (p *sharePair) ask(kind share.Kind, s share.State, want error) share.State {
	p.t.Helper()
	r := <-p.begin(kind, s)
	if !errors.Is(r.Err(), want) {
		p.t.Fatalf("operation of kind %d: %v, want %v", kind, r.Err(), want)
	}
	return r.State
}

// TestSharesElsewhere: all five operations reach another broker with all their fields. The first
// creates the topic. Writes of one key that are under way together all arrive.
func TestSharesElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newSharePair(t)
		p.ask(share.Initialize, share.State{StateEpoch: 2, StartOffset: 5}, nil)
		if got := p.ask(share.Read, share.State{LeaderEpoch: 3}, nil); got.StartOffset != 5 {
			t.Errorf("initialised as %+v", got)
		}
		summary := share.State{StateEpoch: 2, LeaderEpoch: 3, StartOffset: 6, DeliveryCompleteCount: 10}
		var writes []<-chan share.Result
		for o := int64(10); o < 20; o++ {
			s := summary
			s.Batches = []share.Batch{{FirstOffset: o, LastOffset: o, DeliveryState: 2, DeliveryCount: 1}}
			writes = append(writes, p.begin(share.Write, s))
		}
		for _, w := range writes {
			if err := (<-w).Err(); err != nil {
				t.Error(err)
			}
		}
		p.ask(share.Write, share.State{StateEpoch: 1, LeaderEpoch: 3}, kerr.FencedStateEpoch)
		p.ask(share.Write, share.State{StateEpoch: 2, LeaderEpoch: 2}, kerr.FencedLeaderEpoch)
		read := share.State{StateEpoch: 2, StartOffset: 6, Batches: []share.Batch{{FirstOffset: 10, LastOffset: 19, DeliveryState: 2, DeliveryCount: 1}}}
		if diff := cmp.Diff(read, p.ask(share.Read, summary, nil)) + cmp.Diff(summary, p.ask(share.ReadSummary, share.State{}, nil)); diff != "" {
			t.Error(diff)
		}
		p.ask(share.Delete, share.State{StateEpoch: 1}, nil) // a late one
		p.ask(share.Read, summary, nil)
		p.ask(share.Delete, share.State{}, nil)
		p.ask(share.Read, summary, kerr.InvalidRequest)
	})
}

// TestSharesOfManyGroups: a request is of one group. Still a group does not wait for one round trip
// for each other group that has the same coordinator.
func TestSharesOfManyGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newSharePair(t)
		p.ask(share.Initialize, share.State{}, nil)
		p.takes = 20 * time.Millisecond
		began, results := time.Now(), make(chan share.Result, 100)
		for i := range cap(results) {
			key := share.Key{Group: fmt.Sprint(i), TopicID: sharedPartition.TopicID}
			p.shares[1].Ask(share.Op{Kind: share.Initialize, Key: key}, func(r share.Result) { results <- r })
		}
		for range cap(results) {
			if err := (<-results).Err(); err != nil {
				t.Error(err)
			}
		}
		if trips := time.Since(began) / p.takes; trips > 5 {
			t.Errorf("100 groups took %d round trips", trips)
		}
	})
}

// TestSharesWithoutCoordinator: an operation waits for a coordinator that moves, but not for ever,
// and not beyond Close.
func TestSharesWithoutCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newSharePair(t)
		p.ask(share.Initialize, share.State{StartOffset: 5}, nil)
		p.cut.Store(true)
		began := time.Now()
		if p.ask(share.Read, share.State{}, kerr.CoordinatorNotAvailable); time.Since(began) != sharePatience {
			t.Errorf("gave up after %v", time.Since(began))
		}
		waiting := p.begin(share.Read, share.State{})
		time.Sleep(time.Second)
		p.apply(leaderChanges(1)[0])
		if r := <-waiting; r.Code != 0 || r.State.StartOffset != 5 {
			t.Errorf("after the move: %+v", r)
		}
		p.apply(leaderChanges(2)[0])
		waiting, began = p.begin(share.Read, share.State{}), time.Now()
		p.shares[1].Close()
		if r := <-waiting; r.Code != kerr.CoordinatorNotAvailable.Code || time.Since(began) > 0 {
			t.Errorf("%v after Close: %+v", time.Since(began), r)
		}
	})
}

// TestShareLogIsPruned: the log is cut at a checkpoint once the next is replicated. The next
// coordinator finds all in the rest.
func TestShareLogIsPruned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pruneInterval = 5*time.Minute + time.Second
		p := newSharePair(t)
		wantStart := func(want int64) {
			t.Helper()
			synctest.Wait()
			if start, _ := p.log.Bounds(); start != want {
				t.Fatalf("the log starts at %d, want %d", start, want)
			}
		}
		p.ask(share.Initialize, share.State{StateEpoch: 2}, nil)
		p.ask(share.Write, share.State{StateEpoch: 2, LeaderEpoch: share.Unknown, StartOffset: 5}, nil)
		time.Sleep(pruneInterval) // a checkpoint at offset 2
		p.ask(share.Write, share.State{StateEpoch: 2, LeaderEpoch: share.Unknown, StartOffset: 6}, nil)
		p.log.Set(func() { p.log.HoldHW = true })
		time.Sleep(pruneInterval) // and one at 4
		wantStart(0)
		p.log.Set(func() { p.log.HoldHW, p.log.HW = false, 5 })
		wantStart(2)
		p.apply(leaderChanges(1)[0])
		if got := p.ask(share.Read, share.State{}, nil); got.StartOffset != 6 || got.StateEpoch != 2 {
			t.Errorf("the next coordinator has %+v", got)
		}
	})
}

// TestShareGroupRights: share groups need their feature. A client that may use the group can still
// neither see nor change what the group does with a topic that is closed to it.
func TestShareGroupRights(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, p := newBroker(t, "group.share.assignment.interval.ms=0"), newSharePair(t)
		var closed atomic.Bool
		b.groups.shares = p.shares[1]
		b.groups.authorize = func(_ context.Context, _ auth.Operation, kind auth.ResourceType, _ string) bool {
			return kind != auth.Topic || !closed.Load()
		}
		refused := func(req kmsg.Request, want *kerr.Error) {
			t.Helper()
			if resp := b.ask(req)(); !protocol.HasCode(resp, want.Code) {
				t.Errorf("%T: %+v, want %s", req, resp, want.Message)
			}
		}
		join := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: "a", SubscribedTopicNames: []string{"t"}}
		refused(join, kerr.UnsupportedVersion)
		b.apply(&records.FeatureLevelRecord{Name: protocol.FeatureShare, FeatureLevel: 1})
		b.ask(join)
		time.Sleep(time.Second)
		b.ask(join)

		closed.Store(true)
		refused(join, kerr.TopicAuthorizationFailed)
		refused(&kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{"g"}}, kerr.TopicAuthorizationFailed)
		time.Sleep(time.Minute) // the member's session ends
		refused(&kmsg.DeleteShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"}}}, kerr.TopicAuthorizationFailed)
		refused(&kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: "t", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 9}}}}}, kerr.TopicAuthorizationFailed)
		if got := p.ask(share.Read, share.State{}, nil); got.StartOffset != share.Unknown {
			t.Errorf("the start offset became %d", got.StartOffset)
		}
	})
}

// TestFormerGroupCoordinator: a broker that has lost a group stops trying to change its state. By
// now the next coordinator may have deleted the group, and made a new one with the same id.
func TestFormerGroupCoordinator(t *testing.T) {
	alter := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "g", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: "t", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 9}}}}}
	for name, late := range map[string]kmsg.Request{"initialize": alter, "delete": &kmsg.DeleteGroupsRequest{Groups: []string{"g"}}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, p := newBroker(t), newSharePair(t)
				b.groups.shares = p.shares[1]
				b.apply(&records.FeatureLevelRecord{Name: protocol.FeatureShare, FeatureLevel: 1})
				b.ask(alter)
				time.Sleep(time.Second)
				p.cut.Store(true)
				b.ask(late)
				b.leader(2)
				next := func(kind share.Kind, s share.State) share.Result {
					result := make(chan share.Result, 1)
					p.shares[2].Ask(share.Op{Kind: kind, Key: sharedPartition, State: s}, func(r share.Result) { result <- r })
					return <-result
				}
				next(share.Delete, share.State{})
				next(share.Initialize, share.State{StateEpoch: 2, StartOffset: 5})
				p.cut.Store(false)
				time.Sleep(sharePatience)
				if r := next(share.Read, share.State{}); r.Code != 0 || r.State.StartOffset != 5 {
					t.Errorf("after a late %s the new group starts at %d, want 5: %v", name, r.State.StartOffset, r.Err())
				}
			})
		})
	}
}
