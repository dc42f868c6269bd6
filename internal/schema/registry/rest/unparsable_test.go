package rest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"ottla/internal/auth"
	"ottla/internal/record"
	"ottla/internal/schema/registry"
	"ottla/internal/schema/registry/rest"
)

func TestImportOfUnparsableText(t *testing.T) {
	for _, format := range []string{"AVRO", "PROTOBUF", "JSON"} {
		o := optionsOf(newMemoryLog(), auth.AllowAll)
		expect := func(request string, wantStatus int, want string) {
			t.Helper()
			if status, response := send(rest.New(o), request); status != wantStatus || !strings.Contains(response, want) {
				t.Errorf("%s: %d %s, want %d %s", request, status, response, wantStatus, want)
			}
		}
		register := func(subject, text string, id int) string {
			return fmt.Sprintf(`POST /subjects/%s/versions?normalize=true {"schemaType":%q,"schema":%q,"id":%d}`, subject, format, text, id)
		}
		expect(`PUT /mode {"mode":"IMPORT"}`, 200, "")
		for _, subject := range []string{"a", "a", "b"} {
			expect(register(subject, "{odd", 7), 200, `"version":1`)
		}
		expect(register("c", "{other", 7), 422, "the id of another schema")
		expect(register("c", " ", 8), 422, "42201")
		expect(`POST /subjects/c/versions {"schemaType":"XML","schema":"<a/>","id":8}`, 422, "")
		expect(`PUT /mode {"mode":"READWRITE"}`, 200, "")
		expect("GET /schemas/ids/7", 200, `"schema":"{odd"`)
		expect(register("a", "{odd", 0), 200, `"id":7`)
		expect(register("c", "{odd", 0), 422, "42201")
	}
}

// A quietLog holds a fetch that waits until its context ends.
type quietLog struct{ *memoryLog }

func (l quietLog) Fetch(ctx context.Context, from registry.Position, wait time.Duration) (registry.Fetched, error) {
	if wait > 0 {
		<-ctx.Done()
		return registry.Fetched{}, nil
	}
	return l.memoryLog.Fetch(ctx, from, wait)
}

func TestFindingsAfterTakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, batch := quietLog{newMemoryLog()}, record.NewBuilder(nil, record.BatchOptions{})
		for i, v := range [][2]string{
			{"good", `"schema":"\"int\""`},
			{"bad", `"schemaType":"PROTOBUF","schema":"message M { optional Missing m = 1; }"`},
			{"deleted", `"schema":"{","deleted":true`},
			{":.other:secret", `"schema":"\"int\"","metadata":{"properties":{"__enc__":"true"}}`},
		} {
			batch.Append(record.Record{
				Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, v[0]),
				Value: fmt.Appendf(nil, `{"subject":%q,"version":1,"id":%d,%s}`, v[0], i+1, v[1]),
			})
		}
		if _, err := log.Append(t.Context(), batch.Bytes(), 0); err != nil {
			t.Fatal(err)
		}
		o := optionsOf(log, auth.AllowAll)
		go func() { _ = o.Registry.Run(t.Context()) }() // it returns nil
		for _, unparsable := range [][]string{{"bad version 1"}, nil} {
			time.Sleep(time.Minute)
			synctest.Wait()
			want := registry.Findings{Unparsable: unparsable, Encrypted: []string{":.other:secret version 1"}}
			if diff := cmp.Diff(want, o.Registry.Findings()); diff != "" {
				t.Error(diff)
			}
			send(rest.New(o), "DELETE /subjects/bad")
		}
	})
}
