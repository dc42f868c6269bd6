//go:build kubernetes

package deploy

import (
	"fmt"
	"slices"
	"testing"
)

// TestSchemasOfGateway holds the chart's TLSRoutes, and the manual's Gateway, against the resource
// definitions of the Gateway API. Its releases serve different versions of the kind.
func TestSchemasOfGateway(t *testing.T) {
	const (
		module = "sigs.k8s.io/gateway-api@"
		alpha  = "gateway.networking.k8s.io/v1alpha2/TLSRoute"
		stable = "gateway.networking.k8s.io/v1/TLSRoute"
	)
	for _, c := range []struct {
		release, channel string
		flags            []string
	}{
		{"v1.3.0", "experimental", []string{"--api-versions", alpha}},
		{"v1.5.1", "standard", nil}, // helm template knows no versions
		{"v1.5.1", "standard", []string{"--api-versions", alpha, "--api-versions", stable}},
	} {
		all := renderWith(t, chart, slices.Concat(documentedFiles(t, "gateway-values.yaml"), c.flags)...)
		checkCustomResource(t, all, module+c.release, "config/crd/"+c.channel+"/gateway.networking.k8s.io_tlsroutes.yaml", "sectionName")
	}
	gateway := fileText(t, documentedFiles(t, "gateway.yaml")[1])
	checkCustomResource(t, []byte(gateway), module+"v1.5.1", "config/crd/standard/gateway.networking.k8s.io_gateways.yaml", "allowedRoutes")
}

// TestValuesOfGateway: the host that a broker advertises has a route, which leads to the external
// port of that broker alone.
func TestValuesOfGateway(t *testing.T) {
	for _, c := range []struct {
		values          []string
		bootstrap, host string // host is that of broker 2
		port, routes    int
	}{
		{nil, "kafka-bootstrap.example.com", "kafka-2.example.com", 443, 4},
		{[]string{"external.bootstrapHost=kafka.example.com", "autoscale.by=keda"}, "kafka.example.com", "kafka-2.example.com", 443, 13},
		{[]string{"external.host=", "external.hosts={a,b,c}", "external.bootstrapHost=d", "external.gatewayPort=9443"}, "d", "c", 9443, 4},
	} {
		all := objects(t, renderWith(t, chart, append(documentedFiles(t, "gateway-values.yaml"), set(c.values...)...)...))
		if got, want := externalAddress(t, all), fmt.Sprint(c.host, ":", c.port); got != want {
			t.Errorf("%v: broker 2 advertises %s, want %s", c.values, got, want)
		}
		reached := map[string]string{} // by host
		for _, route := range all {
			if route.Kind != "TLSRoute" {
				continue
			}
			backend := route.Spec.Rules[0].BackendRefs[0]
			service := all["Service/"+backend.Name].Spec
			if service.Type != "ClusterIP" || service.Ports[0].Port != backend.Port || service.Ports[0].TargetPort != "external" {
				t.Errorf("%v: the route %s leads to port %d of %+v", c.values, route.Metadata.Name, backend.Port, service)
			}
			reached[route.Spec.Hostnames[0]] = fmt.Sprint(service.Selector["app.kubernetes.io/component"], " ", service.Selector["statefulset.kubernetes.io/pod-name"])
		}
		if len(reached) != c.routes || reached[c.host] != "broker ottla-broker-2" || reached[c.bootstrap] != "broker <nil>" {
			t.Errorf("%v: the routes are %q", c.values, reached)
		}
	}
}
