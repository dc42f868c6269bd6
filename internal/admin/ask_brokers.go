package admin

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A reply is the response of one broker, or why there is none.
type reply[R kmsg.Response] struct {
	kadm.BrokerDetail
	resp           R
	err            error
	sent, received time.Time
}

var errLacksAPI = errors.New("it runs Apache Kafka")

// askBrokers sends an empty request of ottla's own to all brokers in service, and returns their
// replies by id. code returns the error code of a response. It fails if the brokers cannot be
// listed, or if one denies the request.
func askBrokers[R kmsg.Response](ctx context.Context, c *Cluster, wait time.Duration, code func(R) int16) ([]reply[R], error) {
	var none R
	return askBrokersFor(ctx, c, wait, func() kmsg.Request { return none.RequestKind() }, code)
}

// askBrokersFor is askBrokers with the requests that a function returns, one for each broker.
func askBrokersFor[Q kmsg.Request, R kmsg.Response](ctx context.Context, c *Cluster, wait time.Duration, request func() Q, code func(R) int16) ([]reply[R], error) {
	brokers, err := c.admin.ListBrokers(ctx)
	if err != nil {
		return nil, err
	}
	replies := make([]reply[R], len(brokers))
	var asking sync.WaitGroup
	for i, b := range brokers {
		asking.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, wait)
			defer cancel()
			r, broker := &replies[i], c.client.Broker(int(b.NodeID))
			req := request()
			r.BrokerDetail, r.sent = b, time.Now()
			resp, err := broker.RetriableRequest(ctx, req)
			switch r.received = time.Now(); {
			case err == nil:
				r.resp = resp.(R)
				r.err = kerr.ErrorForCode(code(r.resp))
			case LacksAPI(ctx, c.client, broker, req.Key()):
				r.err = errLacksAPI
			default:
				r.err = err
			}
		})
	}
	asking.Wait()
	for _, r := range replies {
		if errors.Is(r.err, kerr.ClusterAuthorizationFailed) {
			return nil, r.err
		}
	}
	return replies, ctx.Err()
}
