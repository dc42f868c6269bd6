package transport

import (
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/twmb/franz-go/pkg/kerr"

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
