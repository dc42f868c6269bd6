//go:build slow && prometheus

package acceptance

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/testenv"
)

// TestDashboard runs each query of `ottla generate dashboards` on a Prometheus that scrapes three
// nodes, while they are killed one by one and started again. It says nothing about problems that
// the machine may cause, such as a slow or nearly full disk.
func TestDashboard(t *testing.T) {
	must(t, testenv.Debian(t.Context(), "prometheus"))
	var settings [3][]string
	var consoles []string
	store, ports := t.TempDir(), freePorts(t, 7) // of three nodes, their consoles, and Prometheus
	for i := range settings {
		consoles = append(consoles, fmt.Sprint("127.0.0.1:", ports[3+i]))
		settings[i] = []string{"ottla.console.listener=" + consoles[i], "offsets.topic.num.partitions=1",
			"remote.log.storage.system.enable=true", "ottla.remote.url=file://" + store, "rlmm.config.remote.log.metadata.topic.num.partitions=1"}
	}
	d := openDashboard(t, fmt.Sprint("127.0.0.1:", ports[6]), consoles)
	c := startClusterAt(t, ports[:3], settings)
	stopClients := runClients(t, c)
	down := func(i int) string { return "node_down " + consoles[i] }

	d.await("all nodes run", func(v dashboardView) []string {
		faults := v.wantNodes(3, 0)
		for title, values := range v {
			// Shares take megabytes a second, and this cluster has no mirror.
			if len(values) == 0 && title != "Share of the load" && !strings.HasPrefix(title, "Mirror") {
				faults = append(faults, title+" is empty")
			}
		}
		return slices.Concat(faults,
			v.wantAbove0("Consumer lag, in records", "readers: "+topicLedBy(0)),
			v.wantAbove0("Consumer lag, in time", "readers: "+topicLedBy(0)),
			v.wantAbove0("Written by producers", topicLedBy(0)),
			v.wantAbove0("Read by consumers", topicLedBy(0)),
			v.wantAbove0("Requests a second, from clients", "Produce", "Fetch"),
			v.wantAbove0("Requests a second, between nodes", "Fetch", "RaftMessage"),
			v.wantNone("Requests a second, between nodes", "Produce"),
			v.wantNone("Problems", "all_nodes_down ottla", "broker_fenced", "under_replicated_partitions"))
	})

	stopClients()
	d.await("the clients have gone", func(v dashboardView) []string {
		const title = "Requests a second, from clients"
		return slices.Concat(v.wantNone(title, slices.Collect(maps.Keys(v[title]))...), v.wantAbove0("Requests a second, between nodes", "Fetch"))
	})

	c.end(2, syscall.SIGKILL)
	d.await("one node is dead", func(v dashboardView) []string {
		const title = "Under-replicated partitions, by leader"
		busiest := consoles[0] // either survivor may lead all partitions
		if v[title][consoles[1]] > v[title][busiest] {
			busiest = consoles[1]
		}
		return slices.Concat(v.wantNodes(2, 1), v.wantCritical(down(2)), v.wantNone("Problems", down(0), down(1), "all_nodes_down ottla"),
			v.wantAbove0("Problems", "broker_fenced", "under_replicated_partitions"), v.wantAbove0(title, busiest))
	})

	c.end(1, syscall.SIGKILL)
	d.await("the quorum is lost", func(v dashboardView) []string {
		return slices.Concat(v.wantNodes(1, 2), v.wantCritical(down(1), down(2), "no_controller"))
	})

	c.end(0, syscall.SIGKILL)
	d.await("all nodes are dead", func(v dashboardView) []string {
		return slices.Concat(v.wantNodes(0, 3), v.wantCritical(down(0), down(1), down(2), "all_nodes_down ottla"))
	})

	for i := range c.nodes {
		c.start(i)
	}
	d.await("the nodes are back", func(v dashboardView) []string {
		return slices.Concat(v.wantNodes(3, 0),
			v.wantNone("Problems", down(0), down(1), down(2), "all_nodes_down ottla", "no_controller", "broker_fenced"))
	})
}

// runClients produces to a topic and consumes it, until stop is called. The group readers stays at
// the topic's start.
func runClients(t *testing.T, c *cluster) (stop func()) {
	t.Helper()
	c.client.Close() // it would go on asking for metadata
	client := c.dial(kgo.ConsumeTopics(topicLedBy(0)), kgo.DefaultProduceTopic(topicLedBy(0)))
	var offsets kadm.Offsets
	offsets.AddOffset(topicLedBy(0), 0, 0, -1)
	await(t, "<nil>", func() string {
		return fmt.Sprint(kadm.NewClient(client).CommitAllOffsets(t.Context(), "readers", offsets))
	})

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
			client.Produce(ctx, kgo.StringRecord("x"), nil)
			client.PollFetches(ctx)
		}
	})
	t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
		client.Close()
	}
}

// A dashboard runs the queries of its panels as Grafana does.
type dashboard struct {
	t          *testing.T
	prometheus string // its address
	log        logText
	Panels     []struct {
		Title   string
		Targets []struct{ Expr, LegendFormat string }
	}
}

// rateInterval stands for $__rate_interval. Grafana's is four scrape intervals at least.
const rateInterval = "8s"

// openDashboard generates the dashboard, and starts a Prometheus at address that scrapes the
// targets. A scrape times out after its interval, and a node may take a second for the lag.
func openDashboard(t *testing.T, address string, targets []string) *dashboard {
	t.Helper()
	d := &dashboard{t: t, prometheus: address}
	must(t, json.Unmarshal([]byte(runHere(t, "generate", "dashboards")), d))
	dir := t.TempDir()
	config := fmt.Sprintf("scrape_configs: [{job_name: ottla, scrape_interval: 2s, static_configs: [{targets: ['%s']}]}]", strings.Join(targets, "', '"))
	must(t, os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o644))
	cmd := exec.CommandContext(t.Context(), "prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address="+d.prometheus)
	cmd.Dir, cmd.Stderr = dir, &d.log
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // says that it was killed
	d.log.await(t, "Server is ready to receive web requests")
	return d
}

// await looks at the dashboard until check finds no fault in it.
func (d *dashboard) await(situation string, check func(dashboardView) (faults []string)) {
	d.t.Helper()
	began := time.Now()
	for range time.Tick(500 * time.Millisecond) {
		v := d.view()
		faults := check(v)
		if len(faults) == 0 {
			d.t.Logf("%s: shown after %s; problems: %v", situation, time.Since(began).Round(time.Second), v["Problems"])
			return
		}
		if time.Since(began) > 2*time.Minute {
			d.t.Fatalf("%s:\n%s\n%v", situation, strings.Join(faults, "\n"), v)
		}
	}
}

var legendLabel = regexp.MustCompile(`\{\{(\w+)\}\}`)

// view runs all queries, for the same moment. It fails the test if Prometheus refuses one, or if
// two series of a panel have the same legend.
func (d *dashboard) view() dashboardView {
	d.t.Helper()
	v, now := dashboardView{}, time.Now()
	for _, panel := range d.Panels {
		if len(panel.Targets) == 0 {
			continue // a row
		}
		values := map[string]float64{}
		for _, target := range panel.Targets {
			for _, s := range d.query(target.Expr, now) {
				legend := legendLabel.ReplaceAllStringFunc(target.LegendFormat, func(label string) string { return s.Metric[strings.Trim(label, "{}")] })
				if _, taken := values[legend]; taken {
					d.t.Fatalf("%s has two series with the legend %q", panel.Title, legend)
				}
				value, err := strconv.ParseFloat(fmt.Sprint(s.Value[1]), 64)
				must(d.t, err)
				if !math.IsNaN(value) { // Grafana leaves a gap
					values[legend] = value
				}
			}
		}
		v[panel.Title] = values
	}
	return v
}

// A promSample is an element of an instant vector in Prometheus' HTTP API.
type promSample struct {
	Metric map[string]string
	Value  [2]any // the time, and the value as a string
}

func (d *dashboard) query(expr string, at time.Time) []promSample {
	d.t.Helper()
	expr = strings.ReplaceAll(expr, "$__rate_interval", rateInterval)
	resp, err := http.PostForm("http://"+d.prometheus+"/api/v1/query", url.Values{"query": {expr}, "time": {at.Format(time.RFC3339Nano)}})
	if err != nil {
		d.t.Fatalf("%v\n%s", err, &d.log)
	}
	defer func() { must(d.t, resp.Body.Close()) }()
	var body struct {
		Status, Error string
		Data          struct{ Result []promSample }
	}
	must(d.t, json.NewDecoder(resp.Body).Decode(&body))
	if body.Status != "success" {
		d.t.Fatalf("%s: %s", expr, body.Error)
	}
	return body.Data.Result
}

// A dashboardView has the values that panels show, by title and legend. Its methods return what is
// not as wanted.
type dashboardView map[string]map[string]float64

func (v dashboardView) want(title string, legends []string, what string, holds func(value float64, shown bool) bool) (faults []string) {
	if v[title] == nil {
		return []string{"there is no panel " + title}
	}
	for _, legend := range legends {
		if value, shown := v[title][legend]; !holds(value, shown) {
			faults = append(faults, fmt.Sprintf("%s shows %v, want %q %s", title, v[title], legend, what))
		}
	}
	return faults
}

func (v dashboardView) wantValue(title string, want float64, legends ...string) []string {
	return v.want(title, legends, fmt.Sprint("at ", want), func(value float64, shown bool) bool { return shown && value == want })
}

func (v dashboardView) wantAbove0(title string, legends ...string) []string {
	return v.want(title, legends, "above 0", func(value float64, _ bool) bool { return value > 0 })
}

func (v dashboardView) wantNone(title string, legends ...string) []string {
	return v.want(title, legends, "absent or at 0", func(value float64, _ bool) bool { return value == 0 })
}

func (v dashboardView) wantNodes(up, down float64) []string {
	return slices.Concat(v.wantValue("Nodes up", up, ""), v.wantValue("Nodes down", down, ""))
}

// wantCritical wants these lanes of Problems, and the status, to be critical.
func (v dashboardView) wantCritical(lanes ...string) []string {
	const critical = 2
	return slices.Concat(v.wantValue("Status", critical, ""), v.wantValue("Problems", critical, append(lanes, "status")...))
}
