package deadletters

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
)

const (
	// lockSession is how long the lock of a killed replay lasts. Brokers accept 6 s or more.
	lockSession = 10 * time.Second
	// lockWait is how long a replay waits for another, or for the lock of a killed one to end.
	lockWait = lockSession + 2*time.Second
)

// A lock makes a replay the only one of its group. It is the membership of [protocol.ReplayGroup]
// with a protocol of a random name. A coordinator refuses each further member, since that has no
// protocol in common with the first.
type lock struct {
	member     string
	generation int32
	protocol   string
	release    func()
}

// lock waits for the lock, and calls lost if the coordinator takes it away. Without Read on that
// group it returns nil: built-in dead-letter topics need no ACL for it.
func (p *Plan) lock(ctx context.Context, lost context.CancelCauseFunc) (*lock, error) {
	group := protocol.ReplayGroup(p.Group)
	l, err := p.join(ctx, group)
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return nil, nil
	}
	if errors.Is(err, kerr.InconsistentGroupProtocol) {
		return nil, refuse("another replay of group %s is running, or group %s has other members; try again when they have ended", p.Group, group)
	}
	if err != nil {
		return nil, admin.Failed("join group "+group, err, "", "")
	}
	alive, stop := context.WithCancel(context.WithoutCancel(ctx)) // a round outlasts ctx
	var heartbeats sync.WaitGroup
	heartbeats.Go(func() {
		for sleep.For(alive, lockSession/5) == nil {
			req := &kmsg.HeartbeatRequest{Group: group, MemberID: l.member, Generation: l.generation}
			if resp, err := req.RequestWith(alive, p.Client); err == nil && resp.ErrorCode == kerr.UnknownMemberID.Code {
				lost(admin.Failed("remain the only replay of group "+p.Group, kerr.UnknownMemberID, "", "run it again"))
			}
		}
	})
	l.release = func() {
		stop()
		heartbeats.Wait()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), admin.Wait)
		defer cancel()
		req := &kmsg.LeaveGroupRequest{Group: group, MemberID: l.member, Members: []kmsg.LeaveGroupRequestMember{{MemberID: l.member}}}
		_, _ = req.RequestWith(ctx, p.Client) // otherwise the session ends
	}
	req := &kmsg.SyncGroupRequest{Group: group, MemberID: l.member, Generation: l.generation, ProtocolType: new(consumerType), Protocol: &l.protocol,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: l.member, MemberAssignment: new(kmsg.ConsumerMemberAssignment).AppendTo(nil)}}}
	resp, err := req.RequestWith(ctx, p.Client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		l.release()
		return nil, admin.Failed("join group "+group, err, "", "")
	}
	return l, nil
}

// consumerType keeps the group one that Kafka's tools list and reset.
const consumerType = "consumer"

func (p *Plan) join(ctx context.Context, group string) (*lock, error) {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.ProtocolType = group, consumerType
	req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = int32(lockSession.Milliseconds()), int32(lockSession.Milliseconds())
	req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "replay-" + rand.Text(), Metadata: new(kmsg.ConsumerMemberMetadata).AppendTo(nil)}}
	for began := time.Now(); ; {
		resp, err := req.RequestWith(ctx, p.Client)
		if err != nil {
			return nil, err
		}
		switch err := kerr.ErrorForCode(resp.ErrorCode); {
		case err == nil:
			return &lock{member: resp.MemberID, generation: resp.Generation, protocol: req.Protocols[0].Name}, nil
		case errors.Is(err, kerr.MemberIDRequired):
			req.MemberID = resp.MemberID
			continue
		case time.Since(began) > lockWait:
			return nil, err
		case errors.Is(err, kerr.UnknownMemberID): // the id has expired during the wait
			req.MemberID = ""
		case !errors.Is(err, kerr.InconsistentGroupProtocol) && !kerr.IsRetriable(err):
			return nil, err
		}
		if err := sleep.For(ctx, 200*time.Millisecond); err != nil {
			return nil, err
		}
	}
}
