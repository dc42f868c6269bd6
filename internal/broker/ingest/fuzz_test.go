package ingest

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"

	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/transport"
)

// FuzzBody: a body is refused, or has the records that package json reads in it. Its batches are
// valid, and no larger than the memory that is reserved for them.
func FuzzBody(f *testing.F) {
	types := []string{"text/plain", "application/x-ndjson", "application/vnd.kafka.json.v2+json", "application/vnd.kafka.binary.v2+json"}
	f.Add(uint8(0), "key=k&header=a=b&copy-header=Content-Type", "value")
	f.Add(uint8(1), "key-field=a.b", "{\"a\":{\"b\":\"\\u00e9\"}}\r\n\n{\"a.b\":[1, 2]}")
	f.Add(uint8(1), "", "\xff\xfe1\x00\n\x002\x00")
	f.Add(uint8(2), "", `{"records":[{"key":"k","value":{"a":[1,null]},"partition":1},{"value":null}],"value_schema":null}`)
	f.Add(uint8(3), "header=a=", `{"records":[{"key":"","value":"\/w=="}]}`)
	delta := metadata.NewDelta(metadata.Empty)
	for _, m := range []records.Message{
		&records.TopicRecord{Name: "t", TopicID: [16]byte{1}},
		&records.PartitionRecord{TopicID: [16]byte{1}, Replicas: []int32{1}}, &records.PartitionRecord{TopicID: [16]byte{1}, PartitionID: 1, Replicas: []int32{1}},
	} {
		if err := delta.Replay(m); err != nil {
			f.Fatal(err)
		}
	}
	topic, h := delta.Apply(1, 1).TopicByName("t"), New(Options{Memory: transport.NewBudget(0), MaxBytes: 1 << 20})
	f.Fuzz(func(t *testing.T, format uint8, query, text string) {
		r := httptest.NewRequest(http.MethodPost, "/", bytes.NewBufferString(text))
		r.URL.RawQuery, r.Header["Content-Type"] = query, types[format%4:][:1]
		q, w := requests.Get().(*request), httptest.NewRecorder()
		defer q.recycle()
		q.Handler, q.ctx, q.topic = h, t.Context(), topic
		refusal := q.read(w, r)
		if refusal == nil {
			if text == "" || text[0] < 0xef {
				checkRecords(t, q, text)
			}
			for _, p := range q.partitionEntries() {
				q.out, p.producer = nil, new(producer)
				q.build(p, 1, 1<<30)
				if err := record.Iterate(p.batch, func(record.Record) error { return nil }); err != nil || p.count != p.left || len(p.batch) > q.size+record.HeaderSize {
					t.Fatalf("a batch of %d bytes, with %d of %d records; %d are reserved: %v", len(p.batch), p.count, p.left, q.size, err)
				}
			}
		}
		if status := q.respond(w, refusal); !json.Valid(w.Body.Bytes()) || status >= 500 {
			t.Fatalf("%d %s", status, w.Body)
		}
	})
}

func checkRecords(t *testing.T, q *request, text string) {
	var got, want []any
	decode := func(data []byte) (v any) {
		d := json.NewDecoder(bytes.NewReader(data))
		if d.UseNumber(); data != nil && d.Decode(&v) != nil {
			t.Fatalf("%q is not JSON", data)
		}
		return v
	}
	for _, e := range q.entries {
		switch q.format {
		case plain:
			got, want = append(got, string(e.value)), []any{text}
		case jsonLines:
			got = append(got, string(e.value))
		case proxyJSON:
			got = append(got, decode(e.key), decode(e.value))
		case proxyBinary:
			got = append(got, e.key, e.value)
		}
	}
	if q.format == jsonLines {
		for d, line := json.NewDecoder(bytes.NewBufferString(text)), json.RawMessage(nil); d.Decode(&line) == nil; {
			want = append(want, string(line))
		}
	} else if q.format.isProxy() {
		for _, r := range decode([]byte(text)).(map[string]any)["records"].([]any) {
			for _, name := range []string{"key", "value"} {
				v := r.(map[string]any)[name]
				if encoded, ok := v.(string); q.format == proxyBinary && ok {
					v, _ = base64.RawStdEncoding.AppendDecode([]byte{}, bytes.ReplaceAll([]byte(encoded), []byte("="), nil))
				} else if q.format == proxyBinary {
					v = []byte(nil)
				}
				want = append(want, v)
			}
		}
	}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
}
