//go:build slow

package acceptance

import (
	"iter"
	"regexp"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
)

// TestTelemetry: clients are asked for their metrics once there is a subscription, and /metrics
// shows what they push.
func TestTelemetry(t *testing.T) {
	t.Parallel()
	b := start(t, ottla.Config{Properties: map[string]string{"ottla.console.listener": "127.0.0.1:0"}})
	w := dial(t, b.Addr())
	advertised := func() string {
		keys := call[*kmsg.ApiVersionsResponse](w, kmsg.NewPtrApiVersionsRequest()).ApiKeys
		return words(slices.ContainsFunc(keys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == int16(kmsg.PushTelemetry) }))
	}
	subscribe := func(settings ...kmsg.AlterConfigsRequestResourceConfig) {
		req := &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: "s", Configs: settings}}}
		equal(t, "AlterConfigs", errorName(call[*kmsg.AlterConfigsResponse](w, req).Resources[0].ErrorCode), none)
	}
	equal(t, "advertised without a subscription", advertised(), "false")
	subscribe([]kmsg.AlterConfigsRequestResourceConfig{
		{Name: "metrics", Value: new("*")}, {Name: "interval.ms", Value: new("100")},
		{Name: "match", Value: new(`client_id=shop,client_software_name=kgo,client_source_address=127.0.0.1,client_source_port=\d+`)},
	}...)
	await(t, "true", advertised)

	createTopic(t, b, "t", 1)
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ClientID("shop"), kgo.DefaultProduceTopic("t"),
		kgo.UserMetricsFn(func() iter.Seq[kgo.Metric] {
			return slices.Values([]kgo.Metric{{Name: "open.carts", Type: kgo.MetricTypeGauge, ValueInt: 42, Attrs: map[string]any{"floor": 3}}})
		}))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	carts := regexp.MustCompile(`ottla_client_open_carts\{client_id="shop",client_instance_id=".{22}",floor="3",user="ANONYMOUS"\} 42`)
	await(t, "<nil> true", func() string {
		return words(client.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr(), carts.MatchString(metrics(t, b)))
	})

	subscribe()
	await(t, "false", advertised)
}
