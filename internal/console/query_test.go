package console_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	cluster "ottla/internal/admin"
	"ottla/internal/console/pages"
	"ottla/internal/record"
)

// searchAll returns the sum of a search's batches.
func searchAll(t *testing.T, url string) (sum pages.Batch) {
	t.Helper()
	s, leave := open(t, url, "")
	defer leave()
	for !sum.Done {
		b := s.next()
		sum.Records, sum.Read, sum.Done = append(sum.Records, b.Records...), sum.Read+b.Read, b.Done
		sum.Unreadable, sum.UnreadableAt = sum.Unreadable+b.Unreadable, sum.UnreadableAt+b.UnreadableAt
	}
	return sum
}

func offsetsOf(b pages.Batch) string {
	var offsets []int64
	for _, r := range b.Records {
		offsets = append(offsets, r.Offset)
	}
	return fmt.Sprint(offsets)
}

// A liveTopic is the topic t of a broker.
type liveTopic struct {
	t      *testing.T
	url    string
	broker string
	admin  *kadm.Client
}

func startLiveTopic(t *testing.T, properties map[string]string) *liveTopic {
	properties["ottla.console.listener"] = "127.0.0.1:0"
	b := start(t, properties)
	l := &liveTopic{t: t, url: b.ConsoleURL() + "/api/v1/topics/t", broker: b.Addr()}
	l.admin = kadm.NewClient(l.connect())
	l.create()
	return l
}

func (l *liveTopic) connect() *kgo.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(l.broker), kgo.MetadataMinAge(10*time.Millisecond))
	check(l.t, err)
	l.t.Cleanup(client.Close)
	return client
}

func (l *liveTopic) create() {
	_, err := l.admin.CreateTopic(l.t.Context(), 1, 1, map[string]*string{"retention.ms": new("-1"), "message.timestamp.after.max.ms": new("9223372036854775807")}, "t")
	check(l.t, err)
}

// write writes one batch. Unlike a client, it takes any timestamp.
func (l *liveTopic) write(partition int32, records ...record.Record) {
	l.t.Helper()
	batch := record.NewBuilder(nil, record.BatchOptions{})
	for _, r := range records {
		batch.Append(r)
	}
	client, req := l.connect(), kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 30_000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch.Bytes()}}}}
	for { // until the partition has its leader; a request is pause enough
		topics, err := l.admin.ListTopics(l.t.Context(), "t")
		check(l.t, err)
		req.Topics[0].TopicID = topics["t"].ID
		resp, err := req.RequestWith(l.t.Context(), client)
		check(l.t, err)
		if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); !kerr.IsRetriable(err) {
			check(l.t, err)
			return
		}
	}
}

func valued(texts ...string) (records []record.Record) {
	for _, text := range texts {
		records = append(records, record.Record{Timestamp: 1e12, Value: []byte(text)})
	}
	return records
}

// TestSearchOddRecords: late records, a timestamp in microseconds and deep JSON are found like
// others.
func TestSearchOddRecords(t *testing.T) {
	t.Parallel()
	l := startLiveTopic(t, map[string]string{})
	l.write(0, record.Record{Timestamp: 2000, Key: []byte{0, 0, 0, 42}, Value: []byte(`{"city":"M\u00fcnchen"}`)},
		record.Record{Timestamp: 1000, Value: []byte(`{"deep":` + strings.Repeat("[", 6000) + strings.Repeat("]", 6000) + `,"n":2}`)},
		record.Record{Timestamp: 1.8e15, Value: []byte(`{"n":3}`), Headers: []record.RecordHeader{{Key: []byte("unit"), Value: []byte("us")}}},
		record.Record{Timestamp: 2500, Value: []byte(`{"n":1}`)})
	for query, want := range map[string]string{
		"since=0": "[3 2 1 0]", "since=0&limit=2": "[3 2]", "since=2000": "[3 2 0]", "since=2000&until=2501": "[3 0]", "since=0&until=2000": "[1]", "since=0&min_offset=1&end_offset=3": "[2 1]",
		"since=0&text=München": "[0]", "since=0&key=00+00+00+2a": "[0]", "since=0&field=n>1": "[2 1]", "since=0&field=n>1&field=n!%3D2": "[2]", "since=0&header=unit%3Dus": "[2]",
	} {
		if got := offsetsOf(searchAll(t, l.url+"/records?"+query)); got != want {
			t.Errorf("%s finds %s, want %s", query, got, want)
		}
	}
	if _, body := get(t, l.url+"/download"); strings.Count(body, "\n") != 4 || !strings.Contains(body, `"timestamp_ms":1800000000000000`) {
		t.Errorf("the download: %.300s", body)
	}
	for query, says := range map[string]string{"field=n+is+1": "operators", "header=a~b": "header filter", "until=1&since=2": "ends before", "decode=x": "decode=x"} {
		refusedQuery(t, l.url+"/download?"+query, http.StatusBadRequest, says)
	}
}

// TestSearchWhileTheRegistryFails: undecoded records are counted, and fail a download.
func TestSearchWhileTheRegistryFails(t *testing.T) {
	t.Parallel()
	var asked atomic.Int32
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if asked.Add(1); r.URL.Path != "/schemas/ids/1" {
			w.WriteHeader(http.StatusInternalServerError)
		}
		fmt.Fprint(w, `{"schema":"{\"type\":\"record\",\"name\":\"Order\",\"fields\":[{\"name\":\"buyer\",\"type\":\"string\"}]}"}`)
	}))
	defer registry.Close()
	l := startLiveTopic(t, map[string]string{"ottla.console.schema.registry.url": registry.URL})
	l.write(0, valued(string(framed(1, "Ada")), string(framed(2, "Ada")), string(framed(2, "Bob")))...)
	got := searchAll(t, l.url+"/records?since=0&field=buyer%3DAda")
	if offsetsOf(got) != "[0]" || got.Unreadable != 2 || !strings.Contains(got.UnreadableAt, "schema 2: the registry responds with status 500") || asked.Load() != 2 {
		t.Errorf("after %d requests to the registry: %+v", asked.Load(), got)
	}
	refusedQuery(t, l.url+"/download?field=buyer%3DBob", http.StatusServiceUnavailable, "status 500")
	if _, body := get(t, l.url+"/download?end_offset=1"); !strings.Contains(body, `"value_raw_base64":"AAAAAAEGQWRh"`) {
		t.Errorf("a download lacks the original bytes: %s", body)
	}
	if _, body := get(t, l.url+"/download?decode=never"); strings.Count(body, "\n") != 3 || strings.Contains(body, "schema") {
		t.Errorf("a download without decoding: %s", body)
	}
}

// TestTailEndsBurstWithNewest: also if the timestamps are equal, or fall.
func TestTailEndsBurstWithNewest(t *testing.T) {
	t.Parallel()
	l := startLiveTopic(t, map[string]string{})
	s, leave := open(t, l.url+"/records", "")
	defer leave()
	s.next()
	for round, step := range []int64{0, -1} {
		burst := make([]record.Record, 500)
		for i := range burst {
			burst[i].Timestamp = 1e12 + step*int64(i)
		}
		l.write(0, burst...)
		b := s.next()
		for b.Found == 0 {
			b = s.next()
		}
		for i, r := range b.Records {
			if want := int64(500*round + 499 - i); r.Offset != want || b.Found != 500 {
				t.Fatalf("record %d of %d found has offset %d, want %d", i, b.Found, r.Offset, want)
			}
		}
	}
}

// TestTailCountsWhatItSkips: deleted records, and those of a backlog, whose newest still come.
func TestTailCountsWhatItSkips(t *testing.T) {
	t.Parallel()
	const total = 250_000
	l := startLiveTopic(t, map[string]string{})
	for range 5 {
		l.write(0, make([]record.Record, total/5)...)
	}
	trim := kadm.Offsets{}
	trim.AddOffset("t", 0, 10, -1)
	_, err := l.admin.DeleteRecords(t.Context(), trim)
	check(t, err)
	s, leave := open(t, l.url+"/records", "0:0")
	defer leave()
	var b pages.Batch
	var read, skipped int64
	for read+skipped < total {
		b = s.next()
		read, skipped = read+b.Read, skipped+b.Skipped
	}
	if read+skipped != total || skipped <= 10 || len(b.Records) == 0 || b.Records[0].Offset != total-1 {
		t.Errorf("%d read and %d skipped; the last batch has %d records", read, skipped, len(b.Records))
	}
}

// TestTailFollowsChangesOfTheTopic: both while it runs, and while it is stopped.
func TestTailFollowsChangesOfTheTopic(t *testing.T) {
	t.Parallel()
	l := startLiveTopic(t, map[string]string{})
	grow := func(partition int32) {
		_, err := l.admin.CreatePartitions(t.Context(), 1, "t")
		check(t, err)
		l.write(partition, valued("added")...)
	}
	replace := func() {
		_, err := l.admin.DeleteTopic(t.Context(), "t")
		check(t, err)
		l.create()
		l.write(0, valued("new", "new", "new")...)
	}
	s, leave := open(t, l.url+"/records", "")
	defer func() { leave() }()
	id := s.next().TopicID
	expect := func(value string, n int, recreated bool) {
		t.Helper()
		var got []cluster.Record
		told := false
		for len(got) < n {
			b := s.next()
			got, told, id = append(got, b.Records...), told || b.Recreated, b.TopicID
		}
		if len(got) != n || *got[0].Value != value || got[n-1].Offset != 0 || told != recreated {
			t.Fatalf("got %+v, recreated %t; want %d of %q", got, told, n, value)
		}
	}
	whileStopped := func(change func()) {
		leave()
		change()
		s, leave = open(t, l.url+"/records?topic_id="+url.QueryEscape(id), s.id)
	}
	l.write(0, valued("old", "old")...)
	expect("old", 2, false)
	grow(1)
	expect("added", 1, false)
	whileStopped(func() { grow(2) })
	expect("added", 1, false)
	replace()
	expect("new", 3, true)
	whileStopped(replace)
	expect("new", 3, true)
}

// TestPassages: a visitor learns only of the groups that it may describe.
func TestPassages(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.grant("ALLOW READ TOPIC orders")
	for group, at := range map[string]int64{"ahead": 1, "behind": 0, "hidden": 1} {
		offsets := kadm.Offsets{}
		offsets.AddOffset("orders", 0, at, -1)
		check(t, kadm.NewClient(s.client).CommitAllOffsets(t.Context(), group, offsets))
	}
	s.grant("ALLOW DESCRIBE GROUP ahead", "ALLOW DESCRIBE GROUP behind")
	page := await(t, s.vera+"/api/v1/topics/orders/passed?partition=0&offset=0", func(page pages.Passages) bool { return len(page.Groups) >= 2 })
	if got := fmt.Sprint(page.Groups); got != "[{orders 0 0 ahead true 1} {orders 0 0 behind false 0}]" {
		t.Errorf("the groups: %s", got)
	}
	refusedQuery(t, s.vera+"/api/v1/topics/salaries/passed?partition=0&offset=0", http.StatusForbidden, "DESCRIBE")
	refusedQuery(t, s.vera+"/api/v1/topics/orders/passed?partition=0", http.StatusBadRequest, "offset")
}
