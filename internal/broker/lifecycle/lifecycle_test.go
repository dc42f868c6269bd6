package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/config"
	"ottla/internal/controller/client"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/storage"
)

const heartbeatInterval = 2 * time.Second // broker.heartbeat.interval.ms

// A fakeController answers registrations and heartbeats, and logs them with their times.
type fakeController struct {
	began time.Time
	log   []string

	registration func(n int) (epoch int64, err *kerr.Error)                                               // the n-th, from 1
	heartbeat    func(n int, req *kmsg.BrokerHeartbeatRequest) (fenced, shouldStop bool, err *kerr.Error) // likewise
	hang         atomic.Bool                                                                              // the next one is not answered

	registrations, heartbeats int
}

func (c *fakeController) call(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.BrokerRegistrationRequest:
		c.registrations++
		c.note("register")
		resp := req.ResponseKind().(*kmsg.BrokerRegistrationResponse)
		epoch, err := c.registration(c.registrations)
		resp.BrokerEpoch = epoch
		resp.ErrorCode = codeOf(err)
		return resp, nil
	case *kmsg.BrokerHeartbeatRequest:
		c.heartbeats++
		what := fmt.Sprintf("heartbeat of epoch %d at offset %d", req.BrokerEpoch, req.CurrentMetadataOffset)
		if req.WantShutdown {
			what += ", wants to stop"
		}
		if n := len(req.OfflineLogDirs); n > 0 {
			what += fmt.Sprintf(", %d directories offline", n)
		}
		c.note(what)
		if c.hang.Swap(false) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		resp := req.ResponseKind().(*kmsg.BrokerHeartbeatResponse)
		var err *kerr.Error
		resp.IsFenced, resp.ShouldShutdown, err = c.heartbeat(c.heartbeats, req)
		resp.ErrorCode = codeOf(err)
		return resp, nil
	}
	return nil, fmt.Errorf("a broker's lifecycle sent a %T", req)
}

func codeOf(err *kerr.Error) int16 {
	if err == nil {
		return 0
	}
	return err.Code
}

func (c *fakeController) note(what string) {
	c.log = append(c.log, fmt.Sprintf("%s %s", time.Since(c.began), what))
}

// A lifecycleTest is a lifecycle with a fake broker and a fake controller.
type lifecycleTest struct {
	*Lifecycle
	controller *fakeController
	offline    []uuid.UUID
	ended      chan error
	stop       context.CancelFunc
}

func (*lifecycleTest) Symptoms() protocol.Symptoms     { return protocol.Symptoms{} }
func (*lifecycleTest) Decided(protocol.Demotion, bool) {}

func runLifecycle(t *testing.T, controller *fakeController) *lifecycleTest {
	controller.began = time.Now()
	l := &lifecycleTest{controller: controller, ended: make(chan error, 1)}
	c, err := config.Parse(config.Sources{})
	if err != nil {
		t.Fatal(err)
	}
	logger := slog.New(slog.DiscardHandler)
	l.Lifecycle = New(Options{
		View: view.New(c, ""), Dirs: l, Monitor: l, Readiness: func() protocol.Readiness { return protocol.Ready },
		Contact: client.NewContact(controller.call, heartbeatInterval, logger), Logger: logger,
	})
	l.applyUpTo(0)
	ctx, cancel := context.WithCancel(t.Context())
	l.stop = cancel
	go func() { l.ended <- l.Run(ctx, &kmsg.BrokerRegistrationRequest{BrokerID: 1}) }()
	return l
}

func (l *lifecycleTest) Data() []*storage.Dir     { return nil }
func (l *lifecycleTest) FailedIDs() []uuid.UUID   { return l.offline }
func (l *lifecycleTest) CordonedIDs() []uuid.UUID { return nil }

// applyUpTo publishes metadata that ends at offset.
func (l *lifecycleTest) applyUpTo(offset int64) {
	l.view.Publish(metadata.NewDelta(metadata.Empty).Apply(offset, 1))
}

// after lets time pass and waits until nothing moves.
func after(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (l *lifecycleTest) end(t *testing.T, want ...string) {
	t.Helper()
	l.stop()
	if err := <-l.ended; !errors.Is(err, context.Canceled) {
		t.Errorf("the lifecycle ended with %v", err)
	}
	if d := cmp.Diff(want, l.controller.log); d != "" {
		t.Errorf("what the controller saw (-want +got):\n%s", d)
	}
}

func accepted(int) (int64, *kerr.Error) { return 7, nil }

// unfencing accepts a broker that has applied the metadata up to an offset, and lets it
// stop when it wants to.
func unfencing(offset int64) func(int, *kmsg.BrokerHeartbeatRequest) (bool, bool, *kerr.Error) {
	return func(_ int, req *kmsg.BrokerHeartbeatRequest) (fenced, shouldStop bool, err *kerr.Error) {
		return req.CurrentMetadataOffset < offset, req.WantShutdown, nil
	}
}

func (l *lifecycleTest) isUnfenced() bool {
	select {
	case <-l.unfenced:
		return true
	default:
		return false
	}
}

// A broker reports at once that it has caught up, and also that a disk has failed. Otherwise it
// sends heartbeats at the interval.
func TestLifecycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := runLifecycle(t, &fakeController{registration: accepted, heartbeat: unfencing(5)})
		after(10 * time.Millisecond)
		if state := l.State(); state != StateRecovery || l.isUnfenced() {
			t.Errorf("state %q, unfenced %v before it has caught up", state, l.isUnfenced())
		}
		l.applyUpTo(5)
		l.Applied(metadata.NewDelta(metadata.Empty))
		after(0)
		if state := l.State(); state != StateRunning || !l.isUnfenced() {
			t.Errorf("state %q, unfenced %v after it has caught up", state, l.isUnfenced())
		}
		l.applyUpTo(6)
		l.Applied(metadata.NewDelta(metadata.Empty)) // nobody waits for this
		after(heartbeatInterval)
		l.offline = []uuid.UUID{uuid.Random()}
		l.Kick()
		after(0)
		l.ShutDown(t.Context())
		if state := l.State(); state != StateShuttingDown {
			t.Errorf("state %q after a controlled shutdown", state)
		}
		l.end(t,
			"0s register", "0s heartbeat of epoch 7 at offset 0", "10ms heartbeat of epoch 7 at offset 5",
			"2.01s heartbeat of epoch 7 at offset 6", "2.01s heartbeat of epoch 7 at offset 6, 1 directories offline",
			"2.01s heartbeat of epoch 7 at offset 6, wants to stop, 1 directories offline")
	})
}

// A registration is repeated, with growing pauses, until the controller accepts it.
func TestLifecycleRegistersUntilAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := runLifecycle(t, &fakeController{heartbeat: unfencing(0), registration: func(n int) (int64, *kerr.Error) {
			if n <= 12 {
				return -1, kerr.DuplicateBrokerRegistration
			}
			return 7, nil
		}})
		after(3*time.Second + 500*time.Millisecond)
		if l.contact.LastError() != nil || l.State() != StateRunning {
			t.Errorf("state %q, last error %v", l.State(), l.contact.LastError())
		}
		l.end(t,
			"0s register", "1ms register", "3ms register", "7ms register", "15ms register", "31ms register", "63ms register",
			"127ms register", "255ms register", "511ms register", "1.023s register", "2.023s register", "3.023s register",
			"3.023s heartbeat of epoch 7 at offset 0")
	})
}

// An error that no repetition can change ends the broker with a reason.
func TestLifecycleRefused(t *testing.T) {
	for _, refusal := range []*kerr.Error{kerr.InconsistentClusterID, kerr.InvalidRegistration, kerr.UnsupportedVersion} {
		synctest.Test(t, func(t *testing.T) {
			l := runLifecycle(t, &fakeController{registration: func(int) (int64, *kerr.Error) { return -1, refusal }})
			if err := <-l.ended; !errors.Is(err, refusal) || !strings.Contains(err.Error(), "broker 1") {
				t.Errorf("ended with %v, want %s", err, refusal.Message)
			}
			l.stop()
		})
	}
}

// A broker that cannot register gives up after initial.broker.registration.timeout.ms, and reports
// the last error. A broker that was registered before goes on trying.
func TestLifecycleNeverRegistered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := runLifecycle(t, &fakeController{registration: func(int) (int64, *kerr.Error) { return -1, kerr.NotController }})
		began := time.Now()
		err := <-l.ended
		if took := time.Since(began); took != time.Minute {
			t.Errorf("gave up after %s, want a minute", took)
		}
		if !errors.Is(err, kerr.NotController) || !strings.Contains(err.Error(), "initial.broker.registration.timeout.ms") {
			t.Errorf("ended with %v", err)
		}
		l.stop()

		l = runLifecycle(t, &fakeController{
			registration: func(n int) (int64, *kerr.Error) {
				if n > 1 && n < 100 {
					return -1, kerr.NotController
				}
				return int64(6 + n), nil
			},
			heartbeat: func(n int, _ *kmsg.BrokerHeartbeatRequest) (fenced, shouldStop bool, err *kerr.Error) {
				if n == 1 {
					return false, false, kerr.StaleBrokerEpoch
				}
				return false, false, nil
			},
		})
		after(3 * time.Minute)
		if state := l.State(); state != StateRunning {
			t.Errorf("state %q after it has registered again", state)
		}
		l.stop()
		if err := <-l.ended; !errors.Is(err, context.Canceled) {
			t.Errorf("ended with %v", err)
		}
	})
}

// A controller that does not answer is given up after the heartbeat interval. After an error the
// broker soon tries again. If the controller does not know the broker, the broker registers again.
func TestLifecycleOutlivesControllers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := runLifecycle(t, &fakeController{
			registration: func(n int) (int64, *kerr.Error) { return int64(6 + n), nil },
			heartbeat: func(n int, _ *kmsg.BrokerHeartbeatRequest) (fenced, shouldStop bool, err *kerr.Error) {
				switch n {
				case 3:
					return false, false, kerr.NotController
				case 4:
					return false, false, kerr.StaleBrokerEpoch
				}
				return false, false, nil
			},
		})
		after(time.Second)
		l.controller.hang.Store(true)
		after(4 * time.Second)
		l.end(t,
			"0s register", "0s heartbeat of epoch 7 at offset 0",
			"2s heartbeat of epoch 7 at offset 0", // not answered
			"4.1s heartbeat of epoch 7 at offset 0", "4.2s heartbeat of epoch 7 at offset 0",
			"4.2s register", "4.2s heartbeat of epoch 8 at offset 0")
	})
}

// A broker that never registered need not ask before it stops. No broker waits longer than allowed.
func TestLifecycleShutDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := runLifecycle(t, &fakeController{registration: accepted, heartbeat: func(_ int, req *kmsg.BrokerHeartbeatRequest) (bool, bool, *kerr.Error) {
			return req.CurrentMetadataOffset == 0, false, nil // has never moved all leaderships away
		}})
		after(time.Millisecond)
		l.ShutDown(t.Context())
		if state := l.State(); state != StateRecovery {
			t.Errorf("state %q, want that of a broker that was not let in", state)
		}
		l.applyUpTo(1)
		l.Applied(metadata.NewDelta(metadata.Empty))
		after(time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
		defer cancel()
		began := time.Now()
		l.ShutDown(ctx)
		if took := time.Since(began); took != 30*time.Millisecond {
			t.Errorf("waited for %s, want 30ms", took)
		}
		l.end(t,
			"0s register", "0s heartbeat of epoch 7 at offset 0", "1ms heartbeat of epoch 7 at offset 1",
			"2ms heartbeat of epoch 7 at offset 1, wants to stop", "22ms heartbeat of epoch 7 at offset 1, wants to stop")
	})
}

// A controller of Apache Kafka is known by not asking for the broker's load.
func TestFollowsApache(t *testing.T) {
	for _, apache := range []bool{false, true} {
		l, heartbeat := New(Options{Monitor: new(lifecycleTest)}), kmsg.NewPtrBrokerHeartbeatResponse()
		if !apache {
			protocol.SetWantsLoad(heartbeat)
		}
		l.state.Store(int32(StateRunning))
		if l.advance(heartbeat); l.FollowsApache() != apache {
			t.Errorf("controller of Apache Kafka: %v; FollowsApache says %v", apache, l.FollowsApache())
		}
	}
}
