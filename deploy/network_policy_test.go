//go:build kubernetes

package deploy

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"
)

// admitted returns the peers that the chart's NetworkPolicy admits, by port.
func admitted(t *testing.T, manifests []byte) map[int]string {
	t.Helper()
	type selector struct {
		MatchLabels map[string]string `yaml:"matchLabels"`
	}
	var policy struct {
		Spec struct {
			Ingress []struct {
				Ports []struct{ Port int }
				From  []struct {
					Pods       *selector `yaml:"podSelector"`
					Namespaces *selector `yaml:"namespaceSelector"`
				}
			}
		}
	}
	for document := range bytes.SplitSeq(manifests, []byte("\n---\n")) {
		if bytes.Contains(document, []byte("\nkind: NetworkPolicy\n")) {
			if err := yaml.Unmarshal(document, &policy); err != nil {
				t.Fatal(err)
			}
		}
	}
	ports := map[int]string{}
	for _, rule := range policy.Spec.Ingress {
		var peers []string
		for _, from := range rule.From {
			switch {
			case from.Namespaces != nil:
				peers = append(peers, fmt.Sprint(from.Namespaces.MatchLabels))
			case from.Pods.MatchLabels["app.kubernetes.io/instance"] == "ottla":
				peers = append(peers, "nodes")
			default:
				peers = append(peers, "namespace")
			}
		}
		if peers == nil {
			peers = []string{"all"}
		}
		for _, p := range rule.Ports {
			ports[p.Port] = strings.TrimSpace(ports[p.Port] + " " + strings.Join(peers, " "))
		}
	}
	return ports
}

// TestValuesOfNetworkPolicy: only nodes reach the controllers, and a port that does not
// authenticate its clients is closed to other namespaces.
func TestValuesOfNetworkPolicy(t *testing.T) {
	const shop = "networkPolicy.clients[0].namespaceSelector.matchLabels.team=shop"
	for values, want := range map[string]map[int]string{
		"schemaRegistry.enabled=true":        {9092: "nodes namespace", 8081: "namespace"},
		"podMonitor.enabled=true":            {9092: "nodes namespace"},
		"autoscale.by=keda":                  {9092: "nodes namespace"},
		"tls.secret=a":                       {9092: "nodes namespace"},
		"networkPolicy=null":                 {9092: "nodes namespace"}, // helm upgrade --reuse-values
		shop:                                 {9092: "nodes namespace map[team:shop]"},
		"tls.secret=a,auth.secret=b," + shop: {9092: "nodes namespace map[team:shop]"},

		"tls.secret=a,auth.secret=b,external.type=NodePort":                     {9092: "nodes all", 9094: "all"},
		`tls.secret=a,config.ssl\.client\.auth=required,external.type=NodePort`: {9092: "nodes all", 9094: "all"},
		"external.type=NodePort,external.allowUnauthenticated=true":             {9092: "nodes namespace", 9094: "all"},
	} {
		console := strings.TrimPrefix(want[9092], "nodes ")
		if regexp.MustCompile("auth.secret|podMonitor|autoscale").MatchString(values) {
			console = "all"
		}
		want[9093], want[9644], want[9645] = "nodes", console, console
		if diff := cmp.Diff(want, admitted(t, render(t, values))); diff != "" {
			t.Errorf("%s: %s", values, diff)
		}
	}
	if got := admitted(t, render(t, "networkPolicy.enabled=false")); len(got) > 0 {
		t.Errorf("a disabled policy admits %v", got)
	}
}
