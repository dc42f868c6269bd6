package broker

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/controller/client"
	"ottla/internal/protocol"
	"ottla/internal/quorum"
)

// TestOwnRequestStaysFromApache: the console asks for the balance twice a minute. Apache Kafka's
// controller would log an error with a stack trace each time, so it is not asked.
func TestOwnRequestStaysFromApache(t *testing.T) {
	for _, apache := range []bool{false, true} {
		asked := false
		controllers := &client.Client{Quorum: ledQuorum{}, NodeID: 1, Timeout: time.Minute, Local: func(context.Context, kmsg.Request) (kmsg.Response, error) {
			asked = true
			return new(protocol.DescribeBalanceResponse), nil
		}}
		f := &Forwarder{Controllers: controllers, FollowsApache: func() bool { return apache }, Logger: slog.New(slog.DiscardHandler)}
		resp := f.Forward(auth.With(t.Context(), new(auth.Session)), new(protocol.DescribeBalanceRequest))
		if refused := protocol.HasCode(resp, kerr.UnsupportedVersion.Code); asked == apache || refused != apache {
			t.Errorf("controller of Apache Kafka: %v; it was asked: %v; the answer is %+v", apache, asked, resp)
		}
	}
}

// A ledQuorum only knows that node 1 leads.
type ledQuorum struct{ quorum.Quorum }

func (ledQuorum) Leader() (id, epoch int32) { return 1, 1 }
