package rest_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"ottla/internal/auth"
)

// An exchange is a request in the form of the scripts, with the status and a part of its response.
type exchange struct {
	request string
	status  int
	part    string
}

func allowEverything(context.Context, auth.Operation, auth.ResourceType, string) bool { return true }

func checkExchanges(t *testing.T, exchanges ...exchange) {
	t.Helper()
	h := handlerInMemory(allowEverything)
	for _, e := range exchanges {
		if status, response := send(h, e.request); status != e.status || !strings.Contains(response, e.part) {
			t.Errorf("%s: %d %s; want %d with %s", e.request, status, response, e.status, e.part)
		}
	}
}

func TestReservedFields(t *testing.T) {
	for format, text := range map[string]string{
		"AVRO":     `{"type":"record","name":"R","fields":[{"name":"price","type":{"type":"record","name":"P","fields":[{"name":"inner","type":"int"}]}}]}`,
		"PROTOBUF": `syntax = "proto3"; message First {} message R { P price = 1; message P { int32 inner = 1; } }`,
		"JSON":     `{"properties":{"price":{"properties":{"inner":{}}}}}`,
	} {
		reserving := func(names string) string {
			return fmt.Sprintf(`/versions {"schemaType":%q,"schema":%s,"metadata":{"properties":{"confluent:reserved":%q}}}`, format, quoted(text), names)
		}
		checkExchanges(t,
			exchange{"POST /subjects/unchecked" + reserving("price"), 200, ""},
			exchange{`PUT /config {"validateFields":true,"compatibility":"NONE"}`, 200, ""},
			exchange{"POST /subjects/s" + reserving("cost, price"), 409, "conflicts with the reserved field price"},
			exchange{"POST /subjects/s" + reserving("inner, cost,"), 200, `"version":1`},
			exchange{"POST /subjects/s" + reserving("inner"), 409, "reserved field cost removed, which version 1 lists"},
			exchange{"POST /compatibility/subjects/s" + reserving("inner"), 200, `"is_compatible":false`},
			exchange{"POST /subjects/s" + reserving("cost,inner,tax"), 200, `"version":2`},
		)
	}
}

func TestLookupOfEmptySchema(t *testing.T) {
	checkExchanges(t,
		exchange{`POST /subjects/s/versions {"schema":"\"int\""}`, 200, ""},
		exchange{`POST /subjects/s {"schema":""}`, 404, "40403"},
		exchange{`POST /subjects/s/versions {"schema":""}`, 422, "42201"},
	)
}

func TestIDThatIsNoNumber(t *testing.T) {
	checkExchanges(t, exchange{"GET /schemas/ids/one", 404, `"error_code":404,`}, exchange{"GET /schemas/ids/1", 404, "40403"})
}

func TestBodiesOfTheWrongType(t *testing.T) {
	checkExchanges(t,
		exchange{`POST /subjects/s/versions [1]`, 400, "is a JSON array. It must be an object."},
		exchange{`POST /subjects/s/versions {"schema":{}}`, 400, "must be a string that holds the schema"},
		exchange{`POST /subjects/s/versions {"references":[{"version":"x"}]}`, 400, `The field \"references.0.version\" cannot be a JSON string.`},
	)
}

func TestBodiesWithByteOrderMarks(t *testing.T) {
	const body = `{"compatibility":"NONE"}`
	utf16 := "\xff\xfe" + strings.Join(strings.Split(body, ""), "\x00") + "\x00"
	checkExchanges(t, exchange{"PUT /config \xef\xbb\xbf" + body, 200, body}, exchange{"PUT /config " + utf16, 200, body})
}

func TestAccept(t *testing.T) {
	const vendor, unversioned, plain = "application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json", "application/json"
	for accept, want := range map[string]string{ // "" for a refusal
		"": vendor, "*/*": vendor, "application/*": vendor, "text/html, *; q=.2": vendor,
		plain: plain, "*/*, " + plain: plain, plain + ", " + vendor: vendor, vendor + ";q=0.5, " + unversioned: unversioned,
		"text/*": "", plain + ";q=0": "", "application/vnd.schemaregistry.v2+json": "",
	} {
		r, w := httptest.NewRequest(http.MethodGet, "/subjects", nil), httptest.NewRecorder()
		r.Header.Set("Accept", accept)
		handlerInMemory(allowEverything).ServeHTTP(w, r)
		got := w.Header().Get("Content-Type")
		if w.Code == http.StatusNotAcceptable {
			got = ""
		}
		if got != want {
			t.Errorf("Accept %q gets %q, want %q", accept, got, want)
		}
	}
}
