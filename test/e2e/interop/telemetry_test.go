//go:build interop

package interop

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
)

// TestTelemetry: Apache's tool subscribes, and /metrics has a Java consumer's own latency.
func TestTelemetry(t *testing.T) {
	console := fmt.Sprint("127.0.0.1:", freePort(t))
	b := startBroker(t, t.TempDir(), "ottla.console.listener="+console)
	tool := "org.apache.kafka.tools.ClientMetricsCommand --bootstrap-server " + b.address +
		" --alter --name java --metrics * --interval 200 --match client_software_name=apache-kafka-java"
	if out, status := runHosted(t, tool); status != 0 {
		t.Fatalf("%s: exit status %d, %s", tool, status, out)
	}
	b.createTopic(t, "t")
	startProcess(t, java("Client", "follow", b.address, "t", "never"))
	if os.Getenv("AGAINST") == "apache" {
		return // it needs a plug-in to show them
	}
	eventually(t, "the consumer's latency is in /metrics, and nothing was dropped", func() bool {
		resp, err := http.Get("http://" + console + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		page, err := io.ReadAll(resp.Body)
		return err == nil && strings.Contains(string(page), "\nottla_client_consumer_fetch_manager_fetch_latency_avg{client_id=") &&
			strings.Contains(string(page), "\nottla_telemetry_dropped_series_total 0\n")
	})
}
