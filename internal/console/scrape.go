package console

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"ottla/internal/auth"
	"ottla/internal/console/pages"
)

// maxScrapes is how many scrapes of one path may be under way. They collect one after the other,
// since that takes some 15 times the memory of the response.
const maxScrapes = 4

// scrape answers with the series that the visitor may see. It needs Describe on the cluster.
func scrape(from prometheus.Gatherer, logger *slog.Logger) http.Handler {
	running, collecting := make(chan struct{}, maxScrapes), make(chan struct{}, 1)
	opts := promhttp.HandlerOpts{
		ErrorHandling: promhttp.ContinueOnError, // one broken collector hides no other
		ErrorLog:      slog.NewLogLogger(logger.Handler(), slog.LevelWarn),
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		rights := visitOf(r).rights
		if !rights.Authorize(auth.Describe, auth.Cluster, auth.ClusterName) {
			refuse(w, http.StatusForbidden, &pages.DeniedError{Operation: auth.Describe, Resource: auth.Cluster})
			return
		}
		select {
		case running <- struct{}{}:
			defer func() { <-running }()
		default:
			refuse(w, http.StatusServiceUnavailable, fmt.Errorf("%d scrapes are running already; retry later", maxScrapes))
			return
		}
		visible := from
		if !pages.SeesAll(rights) {
			visible = visibleSeries{from, rights}
		}
		response := heldBody{ResponseWriter: w} // a slow client does not keep the turn
		collecting <- struct{}{}
		func() {
			defer func() { <-collecting }()
			promhttp.HandlerFor(visible, opts).ServeHTTP(&response, r)
		}()
		_, _ = response.body.WriteTo(w) // the client has gone
	})
}

// A heldBody keeps the body of a response in memory.
type heldBody struct {
	http.ResponseWriter
	body bytes.Buffer
}

func (h *heldBody) Write(p []byte) (int, error) { return h.body.Write(p) }

// visibleSeries gathers metrics for a visitor who may not describe all topics and groups.
type visibleSeries struct {
	from   prometheus.Gatherer
	rights pages.Rights
}

// Gather implements prometheus.Gatherer. With an error it returns what there is.
func (v visibleSeries) Gather() ([]*dto.MetricFamily, error) {
	families, err := v.from.Gather()
	var out []*dto.MetricFamily
	for _, f := range families {
		var series []*dto.Metric // a new slice, since the families of kafkaNames share theirs
		for _, s := range f.Metric {
			if v.shows(s) {
				series = append(series, s)
			}
		}
		if f.Metric = series; len(series) > 0 {
			out = append(out, f)
		}
	}
	return out, err
}

func (v visibleSeries) shows(s *dto.Metric) bool {
	for _, l := range s.Label {
		visible := true
		switch l.GetName() {
		case "topic":
			visible = v.rights.May(auth.Describe, auth.Topic, l.GetValue())
		case "prefix", "table": // each reveals a topic's name, but does not identify one topic
			visible = v.rights.MayAll(auth.Describe, auth.Topic)
		case "group", "consumergroup":
			visible = v.rights.May(auth.Describe, auth.Group, l.GetValue())
		case "client_instance_id": // clients choose their own labels, and alter topic names in them
			visible = false
		}
		if !visible {
			return false
		}
	}
	return true
}
