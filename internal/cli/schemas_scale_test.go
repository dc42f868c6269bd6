package cli_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/cli"
	"ottla/internal/schema/registry/state"
	"ottla/test/testenv"
)

var subjects = flag.Int("subjects", 2500, "how many subjects TestManySubjects lists")

// TestManySubjects compares the cost of listing -subjects with that of a tenth. It counts the
// allocations of its process, so it is not parallel.
func TestManySubjects(t *testing.T) {
	testenv.Slow(t)
	few, many := listingCosts(t, *subjects/10), listingCosts(t, *subjects)
	for what, cost := range many {
		t.Logf("%s: %+v for a tenth, %+v for %d subjects", what, few[what], cost, *subjects)
		// A registry sorts all subjects for each request, so their number must not grow.
		if cost.requests > few[what].requests || cost.allocations > 12*few[what].allocations {
			t.Errorf("%s grows faster than the subjects", what)
		}
	}
}

type listingCost struct{ requests, allocations uint64 }

// listingCosts returns what each way to list n subjects costs the client and the registry.
func listingCosts(t *testing.T, n int) map[string]listingCost {
	var requests atomic.Uint64
	proxy := httptest.NewUnstartedServer(nil)
	defer proxy.Close()
	address := "http://" + proxy.Listener.Addr().String()
	node := registryNode{t, startBroker(t, ottla.Config{Properties: map[string]string{
		"ottla.schema.registry.listener": "127.0.0.1:0", "ottla.console.listener": "127.0.0.1:0", "ottla.console.schema.registry.url": address,
	}})}
	target, err := url.Parse(node.broker.SchemaRegistryURL())
	if err != nil {
		t.Fatal(err)
	}
	proxy.Config.Handler = &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		requests.Add(1)
		r.SetURL(target)
	}}
	proxy.Start()
	node.addSubjects(n)

	list := func(line string) func() int {
		return func() int { return strings.Count(node.expect("", line, cli.ExitDone), "\n") - 1 }
	}
	costs := map[string]listingCost{}
	for what, count := range map[string]func() int{
		"schema list":            list("schema list"),
		"schema list --registry": list("schema list --deleted --registry " + address),
		"the console":            node.subjectsInConsole,
	} {
		var before, after runtime.MemStats
		requests.Store(0)
		runtime.ReadMemStats(&before)
		if got := count(); got != n {
			t.Errorf("%s has %d of %d subjects", what, got, n)
		}
		runtime.ReadMemStats(&after)
		costs[what] = listingCost{requests.Load(), after.Mallocs - before.Mallocs}
	}
	return costs
}

// addSubjects writes subjects to _schemas, each with a schema of 1 KB.
func (n registryNode) addSubjects(count int) {
	n.call("GET", "/subjects", "") // it responds once the topic exists
	records, doc := make([]*kgo.Record, count), strings.Repeat("x", 1000)
	for i := range records {
		records[i] = &kgo.Record{
			Topic:   "_schemas",
			Key:     fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":"topic%d-value","version":1,"magic":1}`, i),
			Value:   fmt.Appendf(nil, `{"id":%d,"schema":%q}`, i+1, fmt.Sprintf(`{"type":"record","name":"R%d","doc":%q,"fields":[]}`, i, doc)),
			Headers: []kgo.RecordHeader{{Key: state.OwnHeader}},
		}
	}
	n.produce(records...)
	n.call("GET", fmt.Sprint("/schemas/ids/", count), "") // it replays to the end
}

// subjectsInConsole requests the first page of subjects, and returns how many there are in all.
func (n registryNode) subjectsInConsole() int {
	req, err := http.NewRequestWithContext(n.t.Context(), http.MethodGet, n.broker.ConsoleURL()+"/api/v1/schemas", nil)
	if err != nil {
		n.t.Fatal(err)
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		n.t.Fatal(err)
	}
	defer resp.Body.Close()
	var page struct{ Total int }
	if err := json.NewDecoder(resp.Body).Decode(&page); err != nil || resp.StatusCode != http.StatusOK {
		n.t.Fatalf("the console responds with the status %d, %v", resp.StatusCode, err)
	}
	return page.Total
}
