package transport

import (
	"slices"
	"testing"
	"testing/synctest"

	dto "github.com/prometheus/client_model/go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

// TestEachAPIHasItsSeries: every API is counted under its own name, the private ones too.
func TestEachAPIHasItsSeries(t *testing.T) {
	m := newMetrics()
	var names []string
	for key := range int16(protocol.RaftMessageKey + 100) {
		if api, ok := protocol.Lookup(key); ok {
			m.answered(api, false, phases{}, 0)
			names = append(names, api.Name)
		}
	}
	for _, name := range names {
		var series dto.Metric
		if err := m.responses.WithLabelValues(name, "NONE").Write(&series); err != nil {
			t.Fatal(err)
		}
		if n := series.Counter.GetValue(); n != 1 {
			t.Errorf("%s has %v responses, want 1", name, n)
		}
	}
}

// TestErrorOfPrivateAPI: a refused private request does not count as a success.
func TestErrorOfPrivateAPI(t *testing.T) {
	want := kerr.ClusterAuthorizationFailed.Code
	if got := errorCodeOf(&protocol.DescribeHealthResponse{ErrorCode: want}); got != want {
		t.Errorf("error code %d, want %d", got, want)
	}
}

// TestLabelFrom: requests count as a node's or a client's by their sender, on whichever listener.
func TestLabelFrom(t *testing.T) {
	shared := Listener{Name: "SHARED", Kind: protocol.OnBroker}
	interBroker := Listener{Name: "BROKERS", Kind: protocol.OnBroker, Internal: true}
	controller := Listener{Name: "CONTROLLER", Kind: protocol.OnController, Internal: true}
	for _, c := range []struct {
		listener       Listener
		api            kmsg.Key
		clientID, want string
	}{
		{shared, kmsg.ListOffsets, "billing", "client"},
		{shared, kmsg.ListOffsets, "ottla-cli", "client"},
		{shared, kmsg.ListOffsets, "ottla-2fa", "client"},
		{shared, kmsg.ListOffsets, protocol.NodeClientID(12) + "-lags", "node"},
		{shared, kmsg.WriteTxnMarkers, "broker-1-txn-marker-sender", "node"},
		{interBroker, kmsg.ListOffsets, "billing", "client"},
		{interBroker, kmsg.ListOffsets, protocol.NodeClientID(0) + "-lags", "node"},
		{controller, kmsg.Fetch, "raft-client-1", "node"},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := start(t, answerAll, nil)
			f.listen("b:9093", c.listener)
			conn, err := f.net.Dialer("a")(t.Context(), "tcp", "b:9093")
			if err != nil {
				t.Fatal(err)
			}
			api, _ := protocol.Lookup(c.api.Int16())
			send(t, conn, protocol.AppendRequest(nil, versioned(c.api.Request(), api.Max), 1, &c.clientID))
			wantID(t, conn, 1)
			synctest.Wait()
			if n := f.metric("ottla_request_duration_seconds", api.Name, c.want); n != 1 {
				t.Errorf("%s of %s at %s: %v requests from=%s, want 1", api.Name, c.clientID, c.listener.Name, n, c.want)
			}
		})
	}
}

// TestBuckets: the bounds that dashboards use stay, and no bucket is wide.
func TestBuckets(t *testing.T) {
	for _, c := range []struct {
		bounds []float64
		widest float64 // a bound divided by the one before
	}{{durationBuckets, 1.67}, {phaseBuckets, 2.51}} {
		for _, released := range []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, 1, 2.5, 10} {
			if !slices.Contains(c.bounds, released) {
				t.Errorf("%v lacks %v", c.bounds, released)
			}
		}
		for i, bound := range c.bounds[1:] {
			if bound > c.widest*c.bounds[i] {
				t.Errorf("a bucket goes from %v to %v", c.bounds[i], bound)
			}
		}
	}
}
