package rest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/datadriven"

	"ottla/internal/auth"
	"ottla/internal/schema"
	"ottla/internal/schema/registry"
	"ottla/internal/schema/registry/rest"
)

var (
	// backquoted is a schema in a script, which stands for its JSON string.
	backquoted = regexp.MustCompile("`[^`]*`")
	// volatile are the fields that scripts leave out. TestGUIDs covers the first.
	volatile = regexp.MustCompile(`,?"guid":"[^"]*"|,"ts":\d+|,"deleted":false`)
)

func quoted(text string) string {
	b, _ := json.Marshal(text)
	return string(b)
}

func send(h *rest.Handler, line string) (status int, response string) {
	method, line, _ := strings.Cut(line, " ")
	uri, body, _ := strings.Cut(line, " ")
	body = backquoted.ReplaceAllStringFunc(body, func(s string) string { return quoted(strings.Trim(s, "`")) })
	status, b := h.Call(context.Background(), method, uri, []byte(body))
	return status, strings.TrimSpace(string(b))
}

// TestScripts runs testdata/*.txt. "send" has a request on each line. "allow" lists all rights from
// then on, such as DESCRIBE:orders, and "topics" the topics that exist. After "reserve" a new
// version needs ALTER. -rewrite updates the responses; read the diff.
func TestScripts(t *testing.T) {
	names := map[auth.Operation]string{auth.Describe: "DESCRIBE", auth.Write: "WRITE", auth.Delete: "DELETE", auth.Alter: "ALTER", auth.AlterConfigs: "ALTER_CONFIGS"}
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		var allowed []string
		o := optionsOf(newMemoryLog(), func(_ context.Context, op auth.Operation, _ auth.ResourceType, name string) bool {
			return allowed == nil || slices.Contains(allowed, names[op]+":"+name)
		})
		datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string {
			switch words := strings.Fields(d.Input); d.Cmd {
			case "allow":
				allowed = words
				return ""
			case "topics":
				o.HasTopic = func(name string) bool { return slices.Contains(words, name) }
				return ""
			case "reserve":
				o.RegisterOperation = auth.Alter
				return ""
			}
			h := rest.New(o)
			var out strings.Builder
			for line := range strings.Lines(d.Input) {
				status, response := send(h, strings.TrimSpace(line))
				response = strings.NewReplacer(`\"`, `'`, "{,", "{", "\n", `\n`).Replace(volatile.ReplaceAllString(response, ""))
				fmt.Fprintln(&out, strings.TrimSpace(fmt.Sprint(status, " ", response)))
			}
			return out.String()
		})
	})
}

func TestLenientProtobuf(t *testing.T) {
	for _, text := range []string{
		`message M { enum E { A = -1; B = 0; } }`,
		`message M { repeated aEntry a = 1; message aEntry { option map_entry = true; string key = 1; string value = 2; } }`,
	} {
		request := `POST /subjects/s/versions {"schemaType":"PROTOBUF","schema":` + quoted(`syntax = "proto3"; `+text) + "}"
		if status, response := send(handlerInMemory(auth.AllowAll), request); status != http.StatusOK {
			t.Errorf("%s: %d %s", text, status, response)
		}
	}
}

func TestGUIDs(t *testing.T) {
	h := handlerInMemory(auth.AllowAll)
	const guid = "a8b62a35-b2e1-0f1e-0000-000000000000"
	if status, _ := send(h, "GET /schemas/guids/"+guid); status != http.StatusNotFound {
		t.Errorf("an unknown GUID has the status %d", status)
	}
	var registered struct{ GUID string }
	for _, subject := range []string{"a", ":.c:b"} {
		_, response := send(h, "POST /subjects/"+subject+"/versions {\"schema\":`\"int\"`}")
		if err := json.Unmarshal([]byte(response), &registered); err != nil {
			t.Fatal(err)
		}
	}
	if _, got := send(h, "GET /schemas/guids/"+registered.GUID); !strings.Contains(got, `"schema":"\"int\""`) {
		t.Errorf("by GUID: %s", got)
	}
	if _, got := send(h, "GET /schemas/guids/"+registered.GUID+"/ids"); got != `[{"context":".","id":1},{"context":".c","id":1}]` {
		t.Errorf("its ids: %s", got)
	}
}

func TestLimits(t *testing.T) {
	h := handlerInMemory(auth.AllowAll)
	body := func(text string) string { return `{"schema":` + quoted(text) + `}` }
	for name, test := range map[string]struct{ request, want string }{
		"body":    {"POST /subjects/a/versions " + strings.Repeat(" ", rest.MaxBodyBytes+1), `"error_code":413`},
		"text":    {"POST /subjects/a/versions " + body(`"int"`+strings.Repeat(" ", schema.MaxTextBytes)), "42209"},
		"nesting": {"POST /subjects/a/versions " + body(strings.Repeat(`{"type":"array","items":`, 300)+`"int"`+strings.Repeat("}", 300)), "42209"},
		"subject": {"POST /subjects/" + strings.Repeat("a", 1025) + "/versions " + body(`"int"`), "42208"},
	} {
		if _, got := send(h, test.request); !strings.Contains(got, test.want) {
			t.Errorf("%s: got %.200s, want %s", name, got, test.want)
		}
	}

	send(h, "POST /subjects/small/versions "+body(`"int"`))
	send(h, "POST /subjects/large/versions "+body(`{"type":"int","p":"`+strings.Repeat("x", 100_000)+`"}`))
	for _, test := range []struct {
		subject      string
		count, names int
	}{{"small", schema.MaxImports + 1, schema.MaxImports + 1}, {"small", schema.MaxImports + 1, 1}, {"large", 50, 50}} {
		references := make([]string, test.count)
		for i := range references {
			references[i] = fmt.Sprintf(`{"name":"n%d","subject":%q,"version":1}`, i%test.names, test.subject)
		}
		if _, got := send(h, `POST /subjects/b/versions {"schema":"\"int\"","references":[`+strings.Join(references, ",")+"]}"); !strings.Contains(got, "42209") {
			t.Errorf("references %+v: %s", test, got)
		}
	}
}

func TestIdleClientsBlockNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := handlerInMemory(auth.AllowAll)
		body, client := io.Pipe()
		for range 20 {
			go h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/subjects/a", body))
		}
		synctest.Wait()
		if status, response := send(h, `PUT /config {"compatibility":"NONE"}`); status != http.StatusOK {
			t.Error(response)
		}
		client.CloseWithError(io.ErrUnexpectedEOF)
	})
}

// A leaderlessLog is a memoryLog that can lose its leader.
type leaderlessLog struct {
	*memoryLog
	lost       bool
	unwritable bool // and no other broker has one
}

func (l *leaderlessLog) IsUnwritable() bool { return l.unwritable }

func (l *leaderlessLog) Leadership() (int32, bool) { return 0, !l.lost }

func (l *leaderlessLog) ConfirmLeader(context.Context) error {
	if l.lost {
		return registry.ErrNoLeader
	}
	return nil
}

// A broker that has not replayed a deletion must not acknowledge the deleted id. Without a leader
// it still answers a repeated registration.
func TestRepeatedRegistrationAtStaleBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &leaderlessLog{memoryLog: newMemoryLog()}
		stale, current := handlerOf(log, auth.AllowAll), handlerOf(log, auth.AllowAll)
		expect := func(h *rest.Handler, request, want string) {
			t.Helper()
			if status, got := send(h, request); status != http.StatusOK || !strings.Contains(got, want) {
				t.Fatalf("%s: %d %s, want %s", request, status, got, want)
			}
		}
		const register = "POST /subjects/s/versions {\"schema\":`\"int\"`}"
		expect(stale, register, `"id":1,`)
		expect(current, "DELETE /subjects/s", "[1]")
		expect(current, "DELETE /subjects/s?permanent=true", "[1]")
		expect(stale, "GET /subjects", `["s"]`)
		expect(stale, register, `"id":2,`)
		log.lost = true
		if status, got := send(stale, register); status != http.StatusInternalServerError {
			t.Errorf("while others may have a leader: %d %s", status, got)
		}
		log.unwritable = true
		expect(stale, register, `"id":2,`)
	})
}

// A broker that has not replayed the change of an alias must not write to the subject that the name
// stood for before.
func TestWriteAtBrokerWithStaleAlias(t *testing.T) {
	const long = " {\"schema\":`\"long\"`}"
	for _, c := range []struct{ before, after, request, want string }{
		{"b", "", "DELETE /subjects/a", "b1"},
		{"b", "", "DELETE /subjects/a/versions/1", "b1"},
		{"b", "", "POST /subjects/a/versions" + long, "a1 a2 b1"},
		{"", "b", "POST /subjects/a/versions {\"schema\":`\"int\"`}", "a1 b1 b2"},
	} {
		log := newMemoryLog()
		stale, current := handlerOf(log, auth.AllowAll), handlerOf(log, auth.AllowAll)
		must := func(h *rest.Handler, request string) string {
			status, response := send(h, request)
			if status != http.StatusOK {
				t.Fatalf("%s: %d %s", request, status, response)
			}
			return response
		}
		must(stale, `PUT /config {"compatibility":"NONE"}`)
		must(stale, "POST /subjects/a/versions {\"schema\":`\"int\"`}")
		must(stale, "POST /subjects/b/versions"+long)
		must(stale, `PUT /config/a {"alias":`+quoted(c.before)+"}")
		must(current, `PUT /config/a {"alias":`+quoted(c.after)+"}")
		must(stale, c.request)
		var live []string
		for _, m := range regexp.MustCompile(`"subject":"(.)","version":(.)`).FindAllStringSubmatch(must(stale, "GET /schemas"), -1) {
			live = append(live, m[1]+m[2])
		}
		if got := strings.Join(live, " "); got != c.want {
			t.Errorf("%+v leaves the versions %s", c, got)
		}
	}
}

// A broker that has not replayed a reference must not deny what that opens.
func TestReferenceAtStaleBroker(t *testing.T) {
	for _, request := range []string{"GET /subjects/money/versions/1", "GET /schemas/ids/1", "POST /subjects/money/versions {\"schema\":`\"int\"`}"} {
		log := newMemoryLog()
		current := handlerOf(log, auth.AllowAll)
		stale := handlerOf(log, func(_ context.Context, _ auth.Operation, _ auth.ResourceType, name string) bool {
			return name == "orders"
		})
		send(current, "POST /subjects/money/versions {\"schema\":`\"int\"`}")
		before, _ := send(stale, request)
		send(current, `POST /subjects/orders-value/versions {"schema":"\"long\"","references":[{"name":"m","subject":"money","version":1}]}`)
		if after, response := send(stale, request); before != http.StatusForbidden || after != http.StatusOK {
			t.Errorf("%s: %d, then %d %s", request, before, after, response)
		}
	}
}

func TestRequestsOfBrowsers(t *testing.T) {
	for header, want := range map[[2]string]int{
		{"Origin", "http://example.com"}:                                          http.StatusForbidden,
		{"Content-Type", "text/plain"}:                                            http.StatusUnsupportedMediaType,
		{"Content-Type", "application/vnd.schemaregistry.v1+json; charset=utf-8"}: http.StatusOK,
	} {
		r, w := httptest.NewRequest(http.MethodPost, "/subjects/a/versions", strings.NewReader(`{"schema":"\"int\""}`)), httptest.NewRecorder()
		r.Header.Set(header[0], header[1])
		if handlerInMemory(auth.AllowAll).ServeHTTP(w, r); w.Code != want {
			t.Errorf("%v: got %d %s, want %d", header, w.Code, w.Body, want)
		}
	}
}

// FuzzAPI sends a request on each line. No request may fail the server, or make a stored schema
// unreadable.
func FuzzAPI(f *testing.F) {
	f.Add("POST /subjects/a/versions {\"schema\":`{\"type\":\"enum\",\"name\":\"E\",\"symbols\":[\"A\"]}`}\n" +
		"POST /subjects/:.c:b/versions?normalize=true {\"schema\":`[\"E\"]`,\"references\":[{\"name\":\"E\",\"subject\":\"a\",\"version\":-1}]}\n" +
		"DELETE /subjects/a/versions/latest\nDELETE /subjects/a?permanent=true\nGET /schemas/ids/1/versions?deleted=true&offset=1&limit=1")
	f.Add("PUT /mode?force=true {\"mode\":\"IMPORT\"}\nPOST /contexts/c/subjects/a/versions {\"schemaType\":\"JSON\",\"schema\":\"{}\",\"id\":5,\"version\":2}\n" +
		"PUT /config/b {\"alias\":\"a\",\"compatibility\":\"FULL\",\"defaultMetadata\":{\"tags\":{\"a\":[]}},\"overrideRuleSet\":{\"domainRules\":[{\"name\":\"r\",\"type\":\"t\"}]}}")
	f.Add("POST /subjects/p/versions?format=serialized {\"schemaType\":\"PROTOBUF\",\"schema\":`syntax=\"proto3\";message M{int32 a=1;}`}\n" +
		"POST /compatibility/subjects/p/versions/1?verbose=true {\"schemaType\":\"PROTOBUF\",\"schema\":`message M{}`}\nPOST /subjects/p {\"metadata\":{}}")
	f.Fuzz(func(t *testing.T, script string) {
		h := handlerInMemory(auth.AllowAll)
		for line := range strings.Lines(script) {
			if status, response := send(h, strings.TrimSpace(line)); status >= http.StatusInternalServerError {
				t.Fatalf("%q: %d %s", line, status, response)
			}
		}
		var all []struct{ GUID string }
		_, list := send(h, "GET /schemas?subjectPrefix=:*:&deleted=true")
		if err := json.Unmarshal([]byte(list), &all); err != nil {
			t.Fatal(err)
		}
		for _, s := range all {
			for _, format := range []string{"resolved", "serialized"} { // these parse it
				if status, response := send(h, "GET /schemas/guids/"+s.GUID+"?format="+format); status != http.StatusOK {
					t.Fatalf("%s: %d %s", s.GUID, status, response)
				}
			}
		}
	})
}
