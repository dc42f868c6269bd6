//go:build slow

package acceptance

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file lists the parts of a surface that a running node tells.

// busyNode returns a node that has written the contents, so that its metrics have series. It has no
// users, as its console would then ask for a login.
func busyNode(t *testing.T, build program, contents []dataContent) *dataNode {
	t.Helper()
	return writeData(t, build, slices.DeleteFunc(slices.Clone(contents), func(c dataContent) bool { return c.name == accessContent }))
}

// addNode adds the API versions, keys, routes and metrics of a busyNode.
func (s surface) addNode(t *testing.T, source string, n *dataNode) {
	t.Helper()
	w := dial(t, n.address)
	for _, api := range call[*kmsg.ApiVersionsResponse](w, kmsg.NewPtrApiVersionsRequest()).ApiKeys {
		for v := api.MinVersion; v <= api.MaxVersion; v++ {
			s.add(fmt.Sprint("api ", api.ApiKey), fmt.Sprint("v", v))
		}
	}
	s.addKeys(w, "broker", kmsg.ConfigResourceTypeBroker, fmt.Sprint(n.greeting.NodeID))
	s.addKeys(w, "topic", kmsg.ConfigResourceTypeTopic, trimmedTopic)
	s.addKeys(w, "group", kmsg.ConfigResourceTypeGroupConfig, "any")
	s.addKeys(w, "client-metrics", kmsg.ConfigResourceTypeClientMetrics, "any")

	console, paths := loadPackage(t, source, "./internal/console"), map[string]bool{}
	s.addAPIFields(console)
	for _, expr := range console.TypesInfo.Types {
		if path := routePath(expr.Value); path != "" && !paths[path] {
			paths[path] = true
			s.addRoute(t, n, path)
		}
	}
	s.addResponseFields(t, n, "/api/v1/spare")
	s.addScraped(t, n)
}

// addKeys adds the keys that DescribeConfigs lists for a resource, with their types, and whether
// they can be changed while the node runs.
func (s surface) addKeys(w *wire, scope string, kind kmsg.ConfigResourceType, name string) {
	w.t.Helper()
	req := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}}
	resource := call[*kmsg.DescribeConfigsResponse](w, req).Resources[0]
	if resource.ErrorCode != 0 {
		w.t.Fatalf("DescribeConfigs of %s %s: %s", scope, name, errorName(resource.ErrorCode))
	}
	for _, c := range resource.Configs {
		entry := "key " + scope + " " + c.Name
		if s.add(entry, strings.ToLower(c.ConfigType.String())); !c.ReadOnly {
			s.add(entry, "live")
		}
	}
}

// addRoute adds a path with its methods, if the console has it. No route takes OPTIONS, so
// http.ServeMux responds with the methods that it does take, and no handler runs.
func (s surface) addRoute(t *testing.T, n *dataNode, path string) {
	t.Helper()
	if resp, _ := n.request(t, http.MethodOptions, path); resp.StatusCode == http.StatusMethodNotAllowed {
		s.add("route "+path, strings.Split(resp.Header.Get("Allow"), ", ")...)
	}
}

// addResponseFields adds the fields of the JSON object that a route responds with, if the route
// exists. A node that has just started does not know them yet.
func (s surface) addResponseFields(t *testing.T, n *dataNode, path string) {
	t.Helper()
	if _, ok := s["route "+path]; !ok {
		return
	}
	var fields map[string]any
	await(t, "200 OK", func() string {
		resp, body := n.request(t, http.MethodGet, path)
		if resp.StatusCode == http.StatusOK {
			must(t, json.Unmarshal([]byte(body), &fields))
		}
		return resp.Status
	})
	s.addValues("json "+path+" response $.", fields)
}

// addScraped adds the metrics that have a series now, with their types and labels. Those of Go and
// of the process belong to Prometheus' library, and differ between systems.
func (s surface) addScraped(t *testing.T, n *dataNode) {
	t.Helper()
	for _, path := range []string{"/metrics", "/metrics/partitions", "/metrics/kafka"} {
		if _, ok := s["route "+path]; !ok {
			continue
		}
		_, body := n.request(t, http.MethodGet, path)
		parser := expfmt.NewTextParser(model.LegacyValidation)
		families, err := parser.TextToMetricFamilies(strings.NewReader(body))
		must(t, err)
		for name, family := range families {
			if !strings.HasPrefix(name, "ottla_") && !strings.HasPrefix(name, "kafka_") {
				continue
			}
			entry := "metric " + path + " " + name
			s.add(entry, strings.ToLower(family.GetType().String()))
			for _, label := range family.Metric[0].Label {
				s.add(entry, "{"+label.GetName()+"}")
			}
		}
	}
}

// request sends a request without a body to the node's console. It follows no redirect.
func (n *dataNode) request(t *testing.T, method, path string) (resp *http.Response, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, n.greeting.Console+path, nil)
	must(t, err)
	resp, err = http.DefaultTransport.RoundTrip(req)
	must(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	must(t, err)
	return resp, string(text)
}
