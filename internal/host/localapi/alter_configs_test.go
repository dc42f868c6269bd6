package localapi

import (
	"context"
	"log/slog"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config/configtest"
	"ottla/internal/host/logging"
	"ottla/internal/host/security"
	"ottla/internal/host/view"
)

// Apache's controllers answer for resources in any order. A missing answer is an error and must not
// get another's answer.
func TestAlterConfigsAnswers(t *testing.T) {
	const topicType, brokerType = kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker
	v := view.New(configtest.Parse(t, nil), "")
	h := New(v, security.NewAuthorizer(v, nil), security.NewCertificates(v, nil), logging.New(slog.DiscardHandler), nil)
	forward := func(_ context.Context, inner kmsg.Request) (kmsg.Response, error) {
		resp := inner.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
		for _, r := range slices.Backward(inner.(*kmsg.IncrementalAlterConfigsRequest).Resources) {
			if r.ResourceName == "unanswered" {
				continue
			}
			out := kmsg.NewIncrementalAlterConfigsResponseResource()
			out.ResourceType, out.ResourceName = r.ResourceType, r.ResourceName
			if r.ResourceName == "missing" {
				out.ErrorCode = kerr.UnknownTopicOrPartition.Code
			}
			resp.Resources = append(resp.Resources, out)
		}
		return resp, nil
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.SetVersion(1)
	for _, r := range []struct {
		kind kmsg.ConfigResourceType
		name string
	}{{topicType, "missing"}, {brokerType, "2"}, {topicType, "unanswered"}, {brokerType, "1"}, {topicType, "there"}} {
		resource := kmsg.NewIncrementalAlterConfigsRequestResource()
		resource.ResourceType, resource.ResourceName = r.kind, r.name
		req.Resources = append(req.Resources, resource)
	}
	var got []string
	resp, err := h.IncrementalAlterConfigs(t.Context(), req, h.CheckBrokerResource, forward)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range resp.Resources {
		name := "NONE"
		if err := kerr.TypedErrorForCode(r.ErrorCode); err != nil {
			name = err.Message
		}
		got = append(got, r.ResourceName+" "+name)
	}
	want := []string{"missing UNKNOWN_TOPIC_OR_PARTITION", "2 INVALID_REQUEST", "unanswered UNKNOWN_SERVER_ERROR", "1 NONE", "there NONE"}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("answers (-want +got):\n%s", d)
	}
}
