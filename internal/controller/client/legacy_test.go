package client

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
)

// A controller of Apache Kafka 4, or of an earlier release of ottla, refuses legacy versions.
func TestLegacyVersionIsNotForwarded(t *testing.T) {
	c := &Client{Quorum: &fakeQuorum{leader: 1}, NodeID: 1, Timeout: forwardTimeout, Local: func(_ context.Context, e kmsg.Request) (kmsg.Response, error) {
		_, req, _, err := OpenEnvelope(e.(*kmsg.EnvelopeRequest))
		if err != nil || req.GetVersion() != 2 {
			t.Fatalf("the controller gets %+v, %v; want version 2", req, err)
		}
		return sealed(&kmsg.CreateTopicsResponse{Version: 2, Topics: []kmsg.CreateTopicsResponseTopic{{Topic: "t"}}}), nil
	}}
	req := &kmsg.CreateTopicsRequest{Version: 0}
	resp, err := c.Forward(auth.With(t.Context(), new(auth.Session)), req)
	if err != nil || resp.(*kmsg.CreateTopicsResponse).Topics[0].Topic != "t" || req.Version != 0 {
		t.Errorf("%+v gets %+v, %v", req, resp, err)
	}
}
