package console_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/console/pages"
)

// A stream is the answer to a request for records.
type stream struct {
	t     *testing.T
	lines *bufio.Scanner
	id    string // of the last event
}

// open asks for records. The connection ends with the returned function.
func open(t *testing.T, url, after string) (*stream, func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Last-Event-ID", after)
	resp, err := (&http.Client{Transport: client.Transport}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	if resp.StatusCode != http.StatusOK || resp.Header.Get("Content-Type") != "text/event-stream" {
		t.Fatalf("%s: status %d", url, resp.StatusCode)
	}
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 8<<20)
	return &stream{t: t, lines: lines}, func() { cancel(); resp.Body.Close() }
}

// next returns the next event.
func (s *stream) next() (b pages.Batch) {
	s.t.Helper()
	for s.lines.Scan() {
		if id, ok := strings.CutPrefix(s.lines.Text(), "id: "); ok {
			s.id = id
		}
		if data, ok := strings.CutPrefix(s.lines.Text(), "data: "); ok {
			if err := json.Unmarshal([]byte(data), &b); err != nil {
				s.t.Fatal(err)
			}
			return b
		}
	}
	s.t.Fatalf("the stream has ended: %v", s.lines.Err())
	return b
}

// values reads events until there are n records, and returns their values.
func (s *stream) values(n int) map[string]int {
	s.t.Helper()
	got := map[string]int{}
	for read := 0; read < n; {
		for _, r := range s.next().Records {
			got[*r.Value]++
			read++
		}
	}
	return got
}

// producer returns a function that writes records from..to-1 to the topic hello, spread over its
// partitions. The key of each is its number modulo 10.
func producer(t *testing.T, address string) func(from, to int) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 3, 1, nil, "hello"); err != nil {
		t.Fatal(err)
	}
	return func(from, to int) {
		var records []*kgo.Record
		for i := from; i < to; i++ {
			records = append(records, &kgo.Record{Topic: "hello", Key: fmt.Append(nil, i%10), Value: fmt.Append(nil, "Record ", i, ".")})
		}
		if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestTail: a page that was cut off goes on where it was, without a gap and without a record twice.
func TestTail(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	produce := producer(t, b.Addr())
	produce(0, 5) // before anybody looks
	url := b.ConsoleURL() + "/api/v1/topics/hello/records"
	s, leave := open(t, url, "")
	if first := s.next(); first.Read != 0 {
		t.Errorf("a tail begins with records of before: %+v", first)
	}
	produce(5, 50)
	got := s.values(45)
	leave()
	produce(50, 90)
	s, leave = open(t, url, s.id)
	defer leave()
	for value, n := range s.values(40) {
		got[value] += n
	}
	for i := 5; i < 90; i++ {
		if n := got[fmt.Sprint("Record ", i, ".")]; n != 1 {
			t.Errorf("record %d came %d times", i, n)
		}
	}
}

// TestSearch: a search reads every record, tells how many, and ends.
func TestSearch(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	producer(t, b.Addr())(0, 1000)
	url := b.ConsoleURL() + "/api/v1/topics/hello/records?"
	for _, test := range []struct {
		query             string
		read, found, sent int
	}{
		{"since=0", 1000, 1000, 200}, {"since=0&key=7", 1000, 100, 100}, {"since=0&text=RECORD+99", 1000, 11, 11}, {"since=0&key=9&text=99.", 1000, 10, 10},
		{fmt.Sprint("since=", time.Now().Add(time.Hour).UnixMilli()), 0, 0, 0}, {"partition=1&offset=5", 5, 5, 5}, {"partition=1&offset=0", 3, 3, 3},
	} {
		s, leave := open(t, url+test.query, "")
		var read, found, sent int
		for done := false; !done; {
			batch := s.next()
			read, found, sent, done = read+int(batch.Read), found+int(batch.Found), sent+len(batch.Records), batch.Done
		}
		leave()
		if read != test.read || found != test.found || sent < test.sent {
			t.Errorf("%s: %d read, %d found, %d sent; want %d, %d, %d", test.query, read, found, sent, test.read, test.found, test.sent)
		}
	}
	for query, want := range map[string]int{"partition=x": 400, "partition=9": 404} {
		if resp, body := get(t, url+query); resp.StatusCode != want {
			t.Errorf("%s: status %d, want %d: %s", query, resp.StatusCode, want, body)
		}
	}
}

// TestHighlyCompressedRecords: the batches of one small fetch are not all decompressed at once, and
// none is missed.
func TestHighlyCompressedRecords(t *testing.T) {
	const count, size = 32, 512 << 10 // a batch has room for one
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("blanks"), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	check(t, err)
	defer client.Close()
	for range count {
		check(t, client.ProduceSync(t.Context(), &kgo.Record{Value: make([]byte, size)}).FirstErr())
	}
	url := b.ConsoleURL() + "/api/v1/topics/blanks/records?key=none"
	tail, leave := open(t, url, "0:0")
	defer leave()
	for read := int64(0); read != count; {
		batch := tail.next()
		if read += batch.Read; batch.Read > count/2 || read > count || len(batch.Silent) > 0 {
			t.Fatalf("after %d records of a live view: %+v", read, batch)
		}
	}
	search, leave := open(t, url+"&since=0", "")
	defer leave()
	var read int64
	for done := false; !done; {
		batch := search.next()
		read, done = read+batch.Read, batch.Done
	}
	if read != count {
		t.Errorf("a search has read %d records of %d", read, count)
	}
}

// TestHugeRecords: only the record that would take too much memory is left out.
func TestHugeRecords(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	writer, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.AllowAutoTopicCreation(), kgo.ProducerBatchMaxBytes(32<<20), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	check(t, err)
	defer writer.Close()
	for topic, huge := range map[string]*kgo.Record{
		"value":   {Value: []byte(strings.Repeat("x", 9<<20))},
		"headers": {Headers: make([]kgo.RecordHeader, 200_000)},
		"escapes": {Value: make([]byte, 2<<20)},
	} {
		t.Run(topic, func(t *testing.T) {
			huge.Topic = topic
			check(t, writer.ProduceSync(t.Context(), &kgo.Record{Topic: topic}, huge, &kgo.Record{Topic: topic}).FirstErr())
			url := b.ConsoleURL() + "/api/v1/topics/" + topic
			for _, query := range []string{"after=0:0", "since=0", "since=0&order=oldest", "offset=1"} {
				events, leave := open(t, url+"/records?"+query, "")
				defer leave()
				shown := 0
				for read := int64(0); read < 3; {
					batch := events.next()
					read, shown = read+batch.Read, shown+len(batch.Records)
				}
				if shown != 2 {
					t.Errorf("%s: %d records are shown", query, shown)
				}
			}
			resp, err := client.Get(url + "/download")
			check(t, err)
			defer func() { _ = resp.Body.Close() }()
			// The connection breaks instead, if a part has been sent.
			if body, err := io.ReadAll(resp.Body); err == nil && !strings.Contains(string(body), "offset 1 of partition 0") {
				t.Errorf("a download gets %d: %.200s", resp.StatusCode, body)
			}
		})
	}
}

// TestSchemas: what the serialisers of a schema registry wrote is shown and found as text. If there
// is no such schema, the page says so, and shows the bytes.
func TestSchemas(t *testing.T) {
	schemas := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/schemas/ids/6":
			fmt.Fprint(w, `{"schema":"\"string\""}`)
		case "/schemas/ids/7":
			fmt.Fprint(w, `{"schema":"{\"type\":\"record\",\"name\":\"shop.Order\",\"fields\":[{\"name\":\"customer\",\"type\":\"string\"}]}"}`)
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer schemas.Close()
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0", "ottla.console.schema.registry.url": schemas.URL})
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(),
		&kgo.Record{Key: []byte("\x00\x00\x00\x00\x06\x0412"), Value: []byte("\x00\x00\x00\x00\x07\x06Ada")},
		&kgo.Record{Key: []byte("\x00\x00\x00\x00\x06\x0413"), Value: []byte("\x00\x00\x00\x00\x07\x06Bob")},
		&kgo.Record{Key: []byte("14"), Value: []byte("\x00\x00\x00\x00\x08\xff")},
	).FirstErr(); err != nil {
		t.Fatal(err)
	}
	for query, want := range map[string]string{
		"key=12":                `12 {"customer":"Ada"} 7 shop.Order`,
		"text=customer%22:%22b": `13 {"customer":"Bob"} 7 shop.Order`,
		"key=14":                "14 \x00\x00\x00\x00\x08\xff 8 the registry does not have it",
	} {
		s, leave := open(t, b.ConsoleURL()+"/api/v1/topics/orders/records?since=0&"+query, "")
		batch := s.next()
		for !batch.Done && len(batch.Records) == 0 {
			batch = s.next()
		}
		leave()
		if len(batch.Records) != 1 {
			t.Errorf("%s: found %+v", query, batch.Records)
			continue
		}
		r := batch.Records[0]
		if got := fmt.Sprintf("%s %s %d %s%s", *r.Key, r.ToProduce().Value, r.ValueSchema.ID, r.ValueSchema.Name, r.ValueSchema.Error); got != want {
			t.Errorf("%s: %q, not %q", query, got, want)
		}
	}
}

// TestBadSchemaRegistry: a wrong address is told at the start, without its password.
func TestBadSchemaRegistry(t *testing.T) {
	b, err := ottla.Start(t.Context(), ottla.Config{Properties: map[string]string{"ottla.console.listener": "127.0.0.1:0", "ottla.console.schema.registry.url": "ada:secret@registry"}})
	if err == nil {
		b.Close()
	}
	if err == nil || !strings.Contains(err.Error(), "ottla.console.schema.registry.url") || strings.Contains(err.Error(), "secret") {
		t.Errorf("start: %v", err)
	}
}
