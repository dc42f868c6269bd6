package node_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
	"ottla/internal/node"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/transport/memnet"
	"ottla/test/testnode"
)

// A registryNode is a lone node with a schema registry, on a network in memory.
type registryNode struct {
	*node.Node
	t       *testing.T
	url     string
	http    *http.Client
	connect func() *testnode.Client
}

func startRegistry(t *testing.T, disk vfs.FS, settings map[string]string) *registryNode {
	t.Helper()
	all := map[string]string{"listeners": "PLAINTEXT://node:9092,CONTROLLER://node:9093", "ottla.schema.registry.listener": "node:8081"}
	maps.Copy(all, settings)
	network := memnet.New()
	n, connect, err := testnode.StartIn(t, network, testnode.Options(t, disk, all))
	if err != nil {
		t.Fatal(err)
	}
	return &registryNode{n, t, "http://node:8081", &http.Client{Transport: &http.Transport{DialContext: network.Dialer("client"), DisableKeepAlives: true}}, connect}
}

func (r *registryNode) call(request, body string) string {
	r.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(context.Background(), method, r.url+path, strings.NewReader(body))
	if err != nil {
		r.t.Fatal(err)
	}
	resp, err := r.http.Do(req)
	if err != nil {
		r.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		r.t.Fatal(err)
	}
	return fmt.Sprintf("%d %s", resp.StatusCode, text)
}

func (r *registryNode) expect(request, body, want string) {
	r.t.Helper()
	if got := r.call(request, body); !strings.Contains(got, want) {
		r.t.Fatalf("%s: got %s, want %s", request, got, want)
	}
}

// produce writes keys and values to _schemas as another registry does.
func (r *registryNode) produce(keysAndValues ...string) {
	b := record.NewBuilder(nil, record.BatchOptions{})
	for pair := range slices.Chunk(keysAndValues, 2) {
		rec := record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte(pair[0])}
		if pair[1] != "" {
			rec.Value = []byte(pair[1])
		}
		b.Append(rec)
	}
	c := r.connect()
	defer c.Conn.Close()
	c.Produce(r.View().Image().TopicByName("_schemas").ID, 0, b.Bytes())
}

func (r *registryNode) problem() string {
	for _, p := range r.Problems() {
		if p.Kind == health.SchemaRegistry {
			return p.Means
		}
	}
	return ""
}

func avroBody(name string) string {
	body, _ := json.Marshal(map[string]string{"schema": `{"type":"record","name":"` + name + `","fields":[]}`})
	return string(body)
}

func foreignVersion(subject string, id int) (key, value string) {
	return fmt.Sprintf(`{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject),
		fmt.Sprintf(`{"subject":%q,"version":1,"id":%d,"schema":"{\"type\": \"fixed\", \"name\": \"F\", \"size\": %[2]d}","deleted":false}`, subject, id)
}

func TestSchemaRegistryRefusesReboundPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRegistry(t, testnode.NewDisk(t), map[string]string{"ottla.console.hosts": "kafka.example"})
		defer testnode.MustClose(t, r.Node)
		for _, c := range []struct {
			host, agent string
			want        int
		}{{"page.example", "Mozilla/5.0", 403}, {"page.example", "curl", 200}, {"node:8081", "Mozilla/5.0", 200}, {"kafka.example", "Mozilla/5.0", 200}} {
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, r.url+"/schemas", nil) // the URL is valid
			req.Host, req.Header["User-Agent"] = c.host, []string{c.agent}
			resp, err := r.http.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			if _ = resp.Body.Close(); resp.StatusCode != c.want {
				t.Errorf("%+v: the status is %d", c, resp.StatusCode)
			}
		}
	})
}

// The cluster gets foreign records while its registry is off.
func TestSchemaRegistryAvoidsForeignIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := testnode.NewDisk(t)
		r := startRegistry(t, disk, map[string]string{"ottla.schema.registry.listener": ""})
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Version, req.Topics = 5, []kmsg.CreateTopicsRequestTopic{{Topic: "copy", NumPartitions: 1, ReplicationFactor: 1}}
		protocol.SetForeignRecords(&req.Topics[0])
		testnode.Ask[*kmsg.CreateTopicsResponse](r.connect(), req)
		testnode.MustClose(t, r.Node)

		r = startRegistry(t, disk, nil)
		defer testnode.MustClose(t, r.Node)
		r.expect("POST /subjects/a-value/versions", avroBody("A"), `"id":10000`) // a million, and the seconds since 2000
	})
}

func TestSchemaRegistrySurvivesPowerCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := testnode.NewDisk(t)
		if err := disk.SyncDir("/"); err != nil {
			t.Fatal(err)
		}
		r := startRegistry(t, disk, nil)
		r.expect("POST /subjects/a-value/versions", avroBody("A"), `"id":1,`)
		r.expect("POST /subjects/b-value/versions", avroBody("B"), `"id":2,`)
		r.expect("DELETE /subjects/b-value", "", "200 [1]")
		r.expect("DELETE /subjects/b-value?permanent=true", "", "200 [1]")
		after := disk.Crash(0, nil)
		testnode.MustClose(t, r.Node)

		r = startRegistry(t, after, nil)
		defer testnode.MustClose(t, r.Node)
		r.expect("GET /schemas/ids/1/schema", "", `200 {"type":"record","name":"A","fields":[]}`)
		r.expect("GET /schemas/ids/2", "", "40403")
		r.expect("POST /subjects/c-value/versions", avroBody("C"), `"id":3,`)
	})
}

// A power failure could give the id of an unsynced schema to another. So the registry neither
// acknowledges nor serves it.
func TestSchemaRegistryWaitsForTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := testnode.NewDisk(t)
		r := startRegistry(t, disk, nil)
		defer testnode.MustClose(t, r.Node)
		r.expect("POST /subjects/a-value/versions", avroBody("A"), `"id":1,`)

		stall, resume := context.WithCancel(t.Context())
		defer resume()
		disk.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpSync && (strings.Contains(op.Path, "journal") || strings.Contains(op.Path, "_schemas")) {
				<-stall.Done()
			}
			return nil
		})
		r.expect("POST /subjects/b-value/versions", avroBody("B"), `"error_code":500`)
		r.expect("GET /schemas/ids/2/schema", "", `"error_code":500`)
		resume()
		r.expect("GET /schemas/ids/2/schema", "", `200 {"type":"record","name":"B","fields":[]}`)
	})
}

func TestSchemaRegistryTakesOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := testnode.NewDisk(t)
		r := startRegistry(t, disk, map[string]string{"ottla.schema.registry.listener": ""})
		c := r.connect()
		c.CreateTopic("_schemas", 1, "cleanup.policy", "compact")
		if resp := testnode.Ask[*protocol.CallSchemaRegistryResponse](c, &protocol.CallSchemaRegistryRequest{Method: "GET", URI: "/subjects"}); resp.ErrorCode == 0 {
			t.Errorf("a broker without a registry responds %+v", resp)
		}
		c.Conn.Close()
		key, value := foreignVersion("old", 7)
		r.produce(`{"keytype":"NOOP","magic":0}`, "", key, value, "not JSON", "{}")
		testnode.MustClose(t, r.Node)

		r = startRegistry(t, disk, nil)
		defer testnode.MustClose(t, r.Node)
		r.expect("GET /schemas/ids/7/schema", "", `{"type": "fixed", "name": "F", "size": 7}`)
		r.expect("POST /subjects/old", `{"schema":"{\"size\":7,\"type\":\"fixed\",\"name\":\"F\"}"}`, `"id":7,`)
		r.expect("POST /subjects/a/versions", avroBody("A"), `"id":8,`)

		// The old registry was not stopped after all.
		r.produce(foreignVersion("late", 9))
		r.expect("POST /subjects/b/versions", avroBody("B"), "another registry has written")
		r.expect("GET /schemas/ids/9", "", "200 ")
		r.expect("POST /subjects/a/versions", avroBody("A"), `"id":8,`)
		if got := r.problem(); !strings.Contains(got, "ottla schema resume") {
			t.Errorf("health says %q", got)
		}
		r.expect("POST /ottla/resume", "", "200 ")
		r.expect("POST /subjects/b/versions", avroBody("B"), `"id":10,`)
		if got := r.problem(); got != "" {
			t.Errorf("health says %q", got)
		}
	})
}

func TestSchemaRegistryAfterItsTopicIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRegistry(t, testnode.NewDisk(t), nil)
		defer testnode.MustClose(t, r.Node)
		r.expect("POST /subjects/a/versions", avroBody("A"), `"id":1,`)
		c := r.connect()
		defer c.Conn.Close()
		c.DeleteTopic("_schemas")
		synctest.Wait()
		r.expect("POST /subjects/b/versions", avroBody("B"), `"id":2,`)
		r.expect("GET /subjects", "", `200 ["b"]`)
	})
}

func TestSchemaRegistryRefusesTopicWithRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := testnode.NewDisk(t)
		r := startRegistry(t, disk, map[string]string{"ottla.schema.registry.listener": ""})
		c := r.connect()
		c.CreateTopic("_schemas", 1)
		c.Conn.Close()
		testnode.MustClose(t, r.Node)

		r = startRegistry(t, disk, nil)
		defer testnode.MustClose(t, r.Node)
		r.expect("POST /subjects/a/versions", avroBody("A"), "cleanup.policy=compact")
		if got := r.problem(); !strings.Contains(got, "cleanup.policy=compact") {
			t.Errorf("health says %q", got)
		}
	})
}
