package client

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/protocol"
	"ottla/internal/quorum"
	"ottla/internal/transport"
)

const forwardTimeout = 30 * time.Second // controller.socket.timeout.ms

// A fakeQuorum only knows the leader.
type fakeQuorum struct {
	quorum.Quorum
	mu            sync.Mutex
	leader, epoch int32
}

func (q *fakeQuorum) Leader() (id, epoch int32) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.leader, q.epoch
}

func (q *fakeQuorum) LeaderEndpoint() (quorum.Endpoint, bool) { return quorum.Endpoint{}, false }

func (q *fakeQuorum) elect(leader, epoch int32) {
	q.mu.Lock()
	q.leader, q.epoch = leader, epoch
	q.mu.Unlock()
}

// sealed returns the answer to an envelope.
func sealed(resp kmsg.Response) *kmsg.EnvelopeResponse {
	e := kmsg.NewPtrEnvelopeResponse()
	e.ResponseData = resp.AppendTo(protocol.AppendResponseHeader(nil, resp.Key(), resp.IsFlexible(), 0))
	return e
}

func refusedEnvelope(err *kerr.Error) *kmsg.EnvelopeResponse {
	e := kmsg.NewPtrEnvelopeResponse()
	e.ErrorCode = err.Code
	return e
}

func TestForward(t *testing.T) {
	req := kmsg.NewPtrElectLeadersRequest()
	req.SetVersion(2)
	answered := sealed(req.ResponseKind())
	type attempt struct {
		resp *kmsg.EnvelopeResponse
		err  error
		hang bool // the controller does not answer
		then func(*fakeQuorum)
	}
	broken := &transport.ConnectionError{Address: "node1:9093", Err: net.ErrClosed}
	forGood := errors.New("anything else")
	for _, test := range []struct {
		name     string
		leaders  func(*fakeQuorum) // runs at the same time
		attempts []attempt         // the last one repeats
		want     error
		took     time.Duration
	}{
		{name: "at once", attempts: []attempt{{resp: answered}}},
		{name: "not the controller any more", attempts: []attempt{{resp: refusedEnvelope(kerr.NotController)}, {resp: answered}}, took: controllerPause},
		{name: "connection breaks", attempts: []attempt{{err: broken}, {err: broken}, {resp: answered}}, took: 2 * controllerPause},
		{name: "refused", attempts: []attempt{{resp: refusedEnvelope(kerr.ClusterAuthorizationFailed)}}, want: kerr.ClusterAuthorizationFailed},
		{name: "fails otherwise", attempts: []attempt{{err: forGood}}, want: forGood},
		{name: "never the controller", attempts: []attempt{{resp: refusedEnvelope(kerr.NotController)}}, want: kerr.NotController, took: forwardTimeout},
		{name: "elected later", leaders: func(q *fakeQuorum) {
			q.elect(-1, 3)
			time.Sleep(time.Second)
			q.elect(1, 4)
		}, attempts: []attempt{{resp: answered}}, took: time.Second},
		{name: "vanished, another is elected", attempts: []attempt{{hang: true, then: func(q *fakeQuorum) { q.elect(1, 4) }}, {resp: answered}},
			took: AttemptTimeout + controllerPause},
		{name: "vanished, no other", attempts: []attempt{{hang: true}}, want: context.DeadlineExceeded, took: AttemptTimeout},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := &fakeQuorum{leader: 1, epoch: 2}
				asked := 0
				c := &Client{Quorum: q, NodeID: 1, Timeout: forwardTimeout, Local: func(ctx context.Context, _ kmsg.Request) (kmsg.Response, error) {
					a := test.attempts[min(asked, len(test.attempts)-1)]
					asked++
					if a.then != nil {
						a.then(q)
					}
					if a.hang {
						<-ctx.Done()
						return nil, ctx.Err()
					}
					return a.resp, a.err
				}}
				if test.leaders != nil {
					go test.leaders(q)
					synctest.Wait()
				}
				began := time.Now()
				resp, err := c.Forward(auth.With(t.Context(), &auth.Session{}), req)
				if took := time.Since(began); took < test.took || took > test.took+controllerPause {
					t.Errorf("it took %s, want %s", took, test.took)
				}
				if !errors.Is(err, test.want) {
					t.Errorf("error %v, want %v", err, test.want)
				}
				if _, ok := resp.(*kmsg.ElectLeadersResponse); !ok && test.want == nil {
					t.Errorf("answered with %T", resp)
				}
				time.Sleep(forwardTimeout) // for who runs beside
			})
		})
	}
}

// The broker stops forwarding a request when its timeout is over, or when its client goes away.
func TestForwardGivesUp(t *testing.T) {
	for _, test := range []struct{ timeout, clientStays time.Duration }{{2 * time.Second, time.Hour}, {time.Minute, time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			c := &Client{Quorum: &fakeQuorum{leader: -1}, NodeID: 1, Timeout: forwardTimeout}
			ctx, cancel := context.WithTimeout(auth.With(t.Context(), &auth.Session{}), test.clientStays)
			defer cancel()
			began := time.Now()
			_, err := c.Forward(ctx, &kmsg.ElectLeadersRequest{TimeoutMillis: int32(test.timeout.Milliseconds())})
			if took, want := time.Since(began), min(test.timeout, test.clientStays); took != want || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("it ended after %s with %v, want the deadline after %s", took, err, want)
			}
		})
	}
}
