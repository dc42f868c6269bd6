package colocate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"

	"ottla/internal/observe/latency"
)

// A broker is asked for its metrics.
type broker struct {
	address string // of its console
	client  http.Client
	last    counts // what it had counted when it was last asked
}

// counts are what a broker has counted since its start.
type counts struct {
	latencies [2]latency.Histogram
	memory    float64 // not counted, but measured; see view
}

// metrics are those that counts are taken from.
var metrics = url.Values{"name[]": {"ottla_request_duration_seconds", "ottla_request_phase_duration_seconds", "ottla_pressure_ratio"}}

// look returns how the broker did since it was last asked. The first time that is since its start.
func (b *broker) look(ctx context.Context) (v view, err error) {
	now, err := b.ask(ctx)
	if err != nil {
		return v, err
	}
	v.memory = now.memory
	for i := range v.latencies {
		v.latencies[i] = now.latencies[i].Since(b.last.latencies[i])
	}
	b.last = now
	return v, nil
}

func (b *broker) ask(ctx context.Context) (c counts, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+b.address+"/metrics?"+metrics.Encode(), nil)
	if err != nil {
		return c, err
	}
	format := expfmt.NewFormat(expfmt.TypeProtoDelim) // only this one has fine histograms
	req.Header.Set("Accept", string(format))
	resp, err := b.client.Do(req)
	if err != nil {
		if op := new(net.OpError); errors.As(err, &op) {
			err = op.Err // without the address, and the whole query
		}
		return c, fmt.Errorf("no broker responds at %s: %w", b.address, err)
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden {
		return c, fmt.Errorf("the broker at %s requires authentication; set a user with --command-config (the password is sent only to 127.0.0.1)", b.address)
	}
	if resp.StatusCode != http.StatusOK {
		return c, fmt.Errorf("the broker at %s responded with %s", b.address, resp.Status)
	}
	for decoder := expfmt.NewDecoder(resp.Body, expfmt.ResponseFormat(resp.Header)); ; {
		var family dto.MetricFamily
		if err := decoder.Decode(&family); errors.Is(err, io.EOF) {
			return c, nil
		} else if err != nil {
			return c, err
		}
		for _, m := range family.Metric {
			c.take(family.GetName(), m)
		}
	}
}

// take adds a metric, if it is one of those that matter.
func (c *counts) take(name string, m *dto.Metric) {
	labels := map[string]string{}
	for _, l := range m.Label {
		labels[l.GetName()] = l.GetValue()
	}
	switch {
	case name == "ottla_request_duration_seconds" && labels["api"] == "Produce":
		c.latencies[0] = c.latencies[0].Plus(latency.FromNative(m.Histogram))
	case name == "ottla_request_phase_duration_seconds" && labels["api"] == "Fetch" && labels["phase"] == "local":
		c.latencies[1] = c.latencies[1].Plus(latency.FromNative(m.Histogram))
	case name == "ottla_pressure_ratio" && labels["resource"] == "memory":
		c.memory = m.Gauge.GetValue()
	}
}
