package rest_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/auth"
	"ottla/internal/capacity"
	"ottla/internal/schema/budget"
	"ottla/internal/schema/registry"
	"ottla/internal/schema/registry/rest"
)

func handlerWithin(log registry.Log, m registry.Memory) *rest.Handler {
	o := optionsOf(log, auth.AllowAll)
	o.Registry = registry.New(log, m, slog.New(slog.DiscardHandler))
	return rest.New(o)
}

// messages returns the body of a request with a flat Protobuf schema.
func messages(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "message M%d{int32 a=1;}", i)
	}
	return `{"schemaType":"PROTOBUF","schema":"syntax='proto3';` + b.String() + `"}`
}

// alternatives returns the body of a small JSON Schema whose comparison tries many pairs.
func alternatives(maxLength int) string {
	var list []string
	for i := range 100 {
		list = append(list, fmt.Sprintf(`{"type":"string","pattern":"%d","maxLength":%d}`, i*maxLength%100, maxLength))
	}
	return `{"schemaType":"JSON","schema":` + quoted(`{"anyOf":[`+strings.Join(list, ",")+`]}`) + `}`
}

func expectResponse(t *testing.T, h *rest.Handler, request string, status int, want string) {
	t.Helper()
	if got, response := send(h, request); got != status || !strings.Contains(response, want) {
		t.Errorf("%.70s: %d %.300s; want %d and %q", request, got, response, status, want)
	}
}

// Each kind of large request waits for its memory, and holds up no small one meanwhile.
func TestLargeRequestsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := budget.New(20 << 20)
		h := handlerWithin(newMemoryLog(), registry.Memory{Budget: b})
		padded := `{"schema":"\"int\"","metadata":{"properties":{"p":"` + strings.Repeat("x", 400_000) + `"}}}`
		send(h, "POST /subjects/large/versions "+messages(300))
		send(h, "POST /subjects/padded/versions "+padded)
		send(h, "POST /subjects/pairs/versions "+alternatives(1))
		for i, c := range []struct {
			pool          *budget.Pool
			request, want string
		}{
			{b.Parsing, "POST /compatibility/subjects/large/versions/latest " + messages(301), "true"},
			{b.Parsing, "POST /compatibility/subjects/large/versions/latest " + messages(1), "false"},
			{b.Parsing, "POST /compatibility/subjects/pairs/versions/latest " + alternatives(99), "true"},
			{b.Parsing, "POST /subjects/large?normalize=true " + messages(300), `"id":1,`},
			{b.Parsing, "POST /subjects/large/versions " + messages(301), `"version":2,`}, // it is printed, so the leader waits
			{b.Parsing, "GET /schemas/ids/1?format=serialized", `"schema":"Cg`},
			{b.Bodies, "POST /subjects/padded " + padded, `"id":2,`},
			{b.Requests, `PUT /config/c {"defaultMetadata":{"sensitive":[` + strings.Repeat(`"a",`, 2000) + `"a"]}}`, `["a"]`},
			{b.Responses, "GET /schemas/ids/2", "xxx"},
			{b.Responses, "GET /schemas", "xxx"},
		} {
			all, err := c.pool.Acquire(t.Context(), "other", 1<<30)
			if err != nil {
				t.Fatal(err)
			}
			expectResponse(t, h, c.request, http.StatusServiceUnavailable, "ottla.memory.parsing.bytes")
			time.AfterFunc(time.Second, func() {
				expectResponse(t, h, fmt.Sprintf("POST /subjects/small%d/versions %s", i, messages(i+2)), http.StatusOK, `"version":1,`)
				all.Release()
			})
			began := time.Now()
			if expectResponse(t, h, c.request, http.StatusOK, c.want); time.Since(began) != time.Second {
				t.Fatalf("%.70s has waited for %v", c.request, time.Since(began))
			}
		}
	})
}

func TestSchemaBeyondTheMemory(t *testing.T) {
	log := newMemoryLog()
	h := handlerWithin(log, registry.Memory{Budget: budget.New(capacity.Parsing.Share(512 << 20))})
	expectResponse(t, h, "POST /compatibility/subjects/a/versions/latest "+messages(37_000), 422, "raise ottla.memory.parsing.bytes")
	expectResponse(t, h, `POST /subjects/a/versions {"ruleSet":{"domainRules":[`+strings.Repeat("{},", 60_000)+"{}]}}", 413, "100,000")
	expectResponse(t, h, `POST /subjects/a/versions {"schema":"x","schemaType":"`+strings.Repeat("x", 100_000)+`"}`, 422, `x…"}`)
	expectResponse(t, h, "POST /subjects/a/versions "+messages(100), 200, `"id":1,`)

	// What is stored keeps working with less memory.
	h = handlerWithin(log, registry.Memory{Budget: budget.New(100 << 10)})
	expectResponse(t, h, "POST /subjects/a/versions "+messages(100), 200, `"id":1,`)
	expectResponse(t, h, "GET /schemas/ids/1?format=serialized", 200, `"schema":"Cg`)
	expectResponse(t, h, "POST /subjects/a/versions "+messages(101), 422, "42209")
}

func TestLimitOfStoredSchemas(t *testing.T) {
	log, tracker := newMemoryLog(), capacity.NewTracker(capacity.Schemas, 32<<10)
	h := handlerWithin(log, registry.Memory{Stored: tracker})
	const first, second = `{"schema":"\"int\""}`, `{"schema":"\"long\""}`
	admits := func(user, method, path, body string) bool {
		t.Helper()
		ctx := auth.With(context.Background(), &auth.Session{Principal: auth.Principal{Type: auth.UserType, Name: user}})
		status, response := h.Call(ctx, method, path, []byte(body))
		if status != 200 && (status != 422 || !strings.Contains(string(response), "raise ottla.memory.schemas.bytes")) {
			t.Fatalf("%s %s: %d %s", method, path, status, response)
		}
		return status == 200
	}
	expect := func(want bool, user, method, path, body string) {
		t.Helper()
		if admits(user, method, path, body) != want {
			t.Errorf("%s %s by %s: admitted is not %v", method, path, user, want)
		}
	}
	for i := range 100 {
		admits("runaway", "POST", fmt.Sprintf("/subjects/s%d/versions", i), first)
		admits("runaway", "PUT", fmt.Sprintf("/config/c%d", i), `{"compatibility":"NONE"}`)
	}
	if used := tracker.Usage().Used; used < 23<<10 || used > 24<<10 {
		t.Errorf("one principal holds %d bytes, want three quarters", used)
	}
	expect(true, "runaway", "POST", "/subjects/s0/versions", second)
	expect(true, "team", "POST", "/subjects/team/versions", first)
	held := tracker.Usage().Held
	expect(true, "admin", "DELETE", "/subjects/s1/versions/1", "")

	// A restart with a lower limit loads all, for the same owners.
	tracker = capacity.NewTracker(capacity.Schemas, 16<<10)
	h = handlerWithin(log, registry.Memory{Stored: tracker})
	expect(true, "runaway", "POST", "/subjects/s20/versions", first)
	expect(true, "runaway", "PUT", "/config/c0", `{"compatibility":"FULL_TRANSITIVE"}`)
	expect(false, "runaway", "POST", "/subjects/new/versions", first)
	if now := tracker.Usage().Held; !maps.Equal(now, held) {
		t.Errorf("after a restart %v, and before it %v", now, held)
	}
	expect(true, "team", "POST", "/subjects/team2/versions", first)
	expect(true, "runaway", "DELETE", "/subjects/s1?permanent=true", "")
	if tracker.Usage().Held["User:runaway"] >= held["User:runaway"] {
		t.Error("a permanent deletion has freed nothing")
	}
}
