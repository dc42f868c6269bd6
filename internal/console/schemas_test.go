package console_test

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin/schemas"
	"ottla/internal/console/pages"
	"ottla/internal/schema"
)

// avroRecord returns the schema of a record whose fields are strings with a default.
func avroRecord(name string, fields ...string) schemas.Content {
	var list []string
	for _, field := range fields {
		list = append(list, fmt.Sprintf(`{"name":%q,"type":"string","default":""}`, field))
	}
	return schemas.Content{Text: fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(list, ","))}
}

// register registers a schema in a secured broker's registry.
func (s *secured) register(subject string, c schemas.Content) schemas.Version {
	s.t.Helper()
	v, err := s.registry().Register(s.t.Context(), subject, c, false)
	check(s.t, err)
	return v
}

func (s *secured) registry() *schemas.Registry { return schemas.BuiltIn(s.client, time.Minute) }

// framed returns the Avro record of one string, behind the id of its schema.
func framed(id int32, text string) []byte {
	return append(append(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)), byte(2*len(text))), text...)
}

// refusedQuery checks that a GET fails with a status, and a message that contains says.
func refusedQuery(t *testing.T, url string, status int, says string) {
	t.Helper()
	if resp, body := get(t, url); resp.StatusCode != status || !strings.Contains(body, says) {
		t.Errorf("%s: status %d, want %d and %q: %.500s", url, resp.StatusCode, status, says, body)
	}
}

func TestSubjects(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	api := s.admin + "/api/v1/schemas"
	odd := []string{"..", "/", ":.prod:a/b <i>&?#%2F"}
	s.register("address", avroRecord("Address", "city"))
	s.register("orders-key", schemas.Content{Type: schema.JSON, Text: `{"type":"string"}`})
	s.register("orders-value", avroRecord("Order", "buyer"))
	s.register("orders-value", avroRecord("Order", "buyer", "note"))
	latest := s.register("orders-value", schemas.Content{References: []schemas.Reference{{Name: "Address", Subject: "address", Version: 1}},
		Text: `{"type":"record","name":"Order","fields":[{"name":"to","type":["null","Address"],"default":null}]}`})
	for _, name := range odd {
		s.register(name, avroRecord("Odd"))
	}
	check(t, s.registry().SetConfig(t.Context(), "orders-value", schemas.Config{Level: "FULL"}))
	check(t, s.registry().Delete(t.Context(), "orders-value", 2, false))

	want := []pages.Subject{
		{Subject: schemas.Subject{Name: "orders-key", Type: schema.JSON, Version: 1, ID: 2}, Compatibility: "BACKWARD"},
		{Subject: schemas.Subject{Name: "orders-value", Type: schema.Avro, Version: 3, ID: 5}, Compatibility: "FULL"},
	}
	list := ask[pages.Subjects](t, api+"?filter=RDERS")
	if diff := cmp.Diff(want, list.Subjects); diff != "" || list.Total != 6 || list.Matches != 2 {
		t.Errorf("%d of %d subjects match: %s", list.Matches, list.Total, diff)
	}
	if diff := cmp.Diff(want, ask[[]pages.Subject](t, s.admin+"/api/v1/topics/orders/schemas")); diff != "" {
		t.Errorf("the topic's subjects: %s", diff)
	}
	for _, name := range odd {
		if page := ask[pages.SubjectDetail](t, api+"/subject?name="+url.QueryEscape(name)); page.Subject != name {
			t.Errorf("the page of %q is that of %q", name, page.Subject)
		}
	}

	for _, query := range []string{"name=orders-value", "id=5", "guid=" + latest.GUID} {
		page := ask[pages.SubjectDetail](t, api+"/subject?"+query)
		if got, want := fmt.Sprint(page.Shown.Number, page.Shown.References, page.Versions), "3 [{Address address 1}] [{3 5 AVRO false 2} {2 4 AVRO true 1} {1 3 AVRO false 0}]"; got != want {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
	var added []string
	for _, hunk := range ask[pages.SubjectDetail](t, api+"/subject?name=orders-value&version=2&against=1").Difference {
		for _, line := range hunk {
			if line.Change != schemas.Kept && strings.Contains(line.Text, "name") {
				added = append(added, fmt.Sprint(line.Change, " ", strings.TrimSpace(line.Text)))
			}
		}
	}
	if diff := cmp.Diff([]string{`added "name": "note",`}, added); diff != "" {
		t.Errorf("the difference: %s", diff)
	}

	refusedQuery(t, api+"/subject?name=none", http.StatusNotFound, "there is no subject none")
	refusedQuery(t, api+"/subject?name=orders-value&against=9", http.StatusNotFound, "there is no version 9 of orders-value")
	refusedQuery(t, api+"/subject?id=99", http.StatusNotFound, "there is no schema 99")
	refusedQuery(t, api+"/subject", http.StatusBadRequest, "name a subject")
	refusedQuery(t, api+"/subject?guid=x", http.StatusBadRequest, "not a GUID")
	refusedQuery(t, api+"/subject?name=a&version=4294967297", http.StatusBadRequest, "version=")
	refusedQuery(t, api+"?offset=-1", http.StatusBadRequest, "offset=")
}

// TestRightsOfSubjects: no route shows a schema whose topic the visitor may not describe, although
// the console asks as the node, and the registry follows aliases and searches other contexts.
func TestRightsOfSubjects(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.grant("ALLOW READ TOPIC orders")
	own := s.register("orders-value", avroRecord("Order", "buyer"))
	s.register("salaries-value", avroRecord("Salary", "secret", "old")) // so that the next id is none of context hr
	secret := s.register("salaries-value", avroRecord("Salary", "secret"))
	s.register(":.hr:orders-value", avroRecord("Other", "secret"))
	s.register(":.hr:orders-value", avroRecord("Other", "secret", "more"))
	check(t, s.registry().SetConfig(t.Context(), "orders-key", schemas.Config{Alias: "salaries-value"}))
	byHeader := &kgo.Record{Topic: "orders", Value: framed(0, "Bob")[5:], Headers: []kgo.RecordHeader{{Key: schema.ValueHeader, Value: framed(secret.ID, "")[:5]}}}
	check(t, s.client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: framed(own.ID, "Ada")}, byHeader).FirstErr())

	for _, c := range []struct {
		path, hidden, shown string
		status              int
	}{
		{"schemas", "salaries", "orders-value", http.StatusOK},
		{"topics/orders/schemas", "salaries", "orders-value", http.StatusOK},
		{"topics/orders/records?since=0", "secret", `{\"buyer\":\"Ada\"}`, http.StatusOK},
		{"topics/orders/download", "secret", "DESCRIBE on the topic of one of its subjects", http.StatusServiceUnavailable},
		{"topics/salaries/schemas", "AVRO", "DESCRIBE on topic salaries", http.StatusForbidden},
		{"schemas/subject?name=salaries-value", "secret", "DESCRIBE on topic salaries", http.StatusForbidden},
		{"schemas/subject?name=orders-key", "secret", "DESCRIBE on topic salaries", http.StatusForbidden},
		{"schemas/subject?name=:.hr:orders-value", "secret", "DESCRIBE on topic :.hr:orders", http.StatusForbidden},
		{fmt.Sprint("schemas/subject?id=", secret.ID), "salaries", "there is no schema", http.StatusNotFound},
		{"schemas/subject?guid=" + secret.GUID, "salaries", "there is no schema", http.StatusNotFound},
	} {
		if _, body := get(t, s.admin+"/api/v1/"+c.path); !strings.Contains(body, c.hidden) {
			t.Errorf("%s does not show %q to a super user: %.500s", c.path, c.hidden, body)
		}
		if resp, body := get(t, s.vera+"/api/v1/"+c.path); resp.StatusCode != c.status || strings.Contains(body, c.hidden) || !strings.Contains(body, c.shown) {
			t.Errorf("%s: status %d: %s", c.path, resp.StatusCode, body)
		}
	}
	refusedQuery(t, s.vera+"/api/v1/schemas/subject?name=orders-value&version=2", http.StatusNotFound, "there is no version 2")
	if page := ask[pages.Subjects](t, s.vera+"/api/v1/schemas"); page.Total != 1 {
		t.Errorf("the visitor learns of %d subjects", page.Total)
	}
	tail, leave := open(t, s.vera+"/api/v1/topics/orders/records", "0:1")
	defer leave()
	if diff := cmp.Diff(map[string]int{`{"buyer":"Ada"}`: 1, "\x06Bob": 1}, tail.values(2)); diff != "" {
		t.Errorf("a tail: %s", diff)
	}
}

// The console opens what the registry does: referenced versions, and subjects named TOPIC-RECORD.
func TestRightsOfReferencesAndRecordNames(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.grant("ALLOW READ TOPIC orders")
	money := s.register("money", avroRecord("Money", "cents"))
	s.register("money", avroRecord("Money", "cents", "secret"))
	s.register("orders-eu", avroRecord("Order", "secret"))
	refund := s.register("orders-Refund", schemas.Content{References: []schemas.Reference{{Name: "Money", Subject: "money", Version: 1}},
		Text: `{"type":"record","name":"Refund","fields":[{"name":"total","type":"Money"}]}`})
	check(t, s.client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: framed(refund.ID, "5")}).FirstErr())

	api := s.vera + "/api/v1/schemas"
	if page := ask[pages.Subjects](t, api); page.Total != 1 || page.Subjects[0].Name != "orders-Refund" {
		t.Errorf("the list: %+v", page)
	}
	for _, query := range []string{"name=money&version=1", fmt.Sprint("id=", money.ID)} {
		if page := ask[pages.SubjectDetail](t, api+"/subject?"+query); page.Shown.ID != money.ID || page.Last != 1 || len(page.Versions) != 1 {
			t.Errorf("%s: %+v", query, page)
		}
	}
	for _, query := range []string{"money", "money&version=2", "orders-eu"} {
		refusedQuery(t, api+"/subject?name="+query, http.StatusForbidden, "DESCRIBE on topic")
	}
	refusedQuery(t, api+"/subject?name=money&version=1&against=2", http.StatusNotFound, "there is no version 2")
	if _, body := get(t, s.vera+"/api/v1/topics/orders/download"); !strings.Contains(body, `{\"cents\":\"5\"}`) {
		t.Errorf("the record is not decoded: %s", body)
	}
}

func TestRegistryOff(t *testing.T) {
	t.Parallel()
	api := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"}).ConsoleURL() + "/api/v1/"
	if page := ask[pages.Subjects](t, api+"schemas"); !page.Off {
		t.Errorf("%+v", page)
	}
	if rows := ask[[]pages.Subject](t, api+"topics/orders/schemas"); len(rows) != 0 {
		t.Errorf("%+v", rows)
	}
	refusedQuery(t, api+"schemas/subject?name=a", http.StatusServiceUnavailable, "ottla.schema.registry.listener")
}

// TestLargeRegistry: a configured registry wins over the built-in one. A page requests only the
// schemas that it shows, however many subjects and versions there are.
func TestLargeRegistry(t *testing.T) {
	t.Parallel()
	var fetched atomic.Int32
	mux := http.NewServeMux()
	listOf := func(format string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			var items []string
			for i := 1; i <= 2000 && r.FormValue("offset") == "0"; i++ {
				items = append(items, fmt.Sprintf(format, i))
			}
			_, _ = fmt.Fprintf(w, "[%s]", strings.Join(items, ","))
		}
	}
	mux.Handle("/subjects", listOf(`"s%04d"`))
	mux.Handle("/subjects/{subject}/versions", listOf("%d"))
	mux.HandleFunc("/subjects/{subject}/versions/{n}", func(w http.ResponseWriter, r *http.Request) {
		fetched.Add(1)
		_, _ = fmt.Fprintf(w, `{"subject":%q,"version":%s,"id":1,"schema":"\"int\""}`, r.PathValue("subject"), strings.Replace(r.PathValue("n"), "latest", "2000", 1))
	})
	mux.HandleFunc("/config/", func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, `{"compatibilityLevel":"NONE"}`) })
	other := httptest.NewServer(mux)
	defer other.Close()
	api := start(t, map[string]string{
		"ottla.console.listener": "127.0.0.1:0", "ottla.schema.registry.listener": "127.0.0.1:0", "ottla.console.schema.registry.url": other.URL,
	}).ConsoleURL() + "/api/v1/schemas"

	list := ask[pages.Subjects](t, api+"?offset=7000") // beyond the end
	if got, want := fmt.Sprint(list.Total, list.Offset, len(list.Subjects), list.Subjects[0], fetched.Swap(0)), "2000 1950 50 {{s1951 AVRO 2000 1 false} NONE} 50"; got != want {
		t.Errorf("subjects: got %s, want %s", got, want)
	}
	page := ask[pages.SubjectDetail](t, api+"/subject?name=s0001&version=1000")
	if got, want := fmt.Sprint(page.Newer, page.Versions[0].Version, page.Versions[19].Version, page.Older), "1001 1000 981 980"; got != want || fetched.Load() > 22 {
		t.Errorf("versions: got %s after %d requests, want %s", got, fetched.Load(), want)
	}
}
