package console_test

import (
	"bufio"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/console/pages"
)

// TestResumeManyPartitions: a tail goes on where it broke off, however many partitions the browser
// has to name.
func TestResumeManyPartitions(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.DefaultProduceTopic("wide"), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, value := range []string{"seen", "missed"} {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	last := pages.Position{0: 1}
	for partition := range int32(50_000) {
		last[partition+1] = 1_000_000_000 + int64(partition)
	}
	s, end := open(t, b.ConsoleURL()+"/api/v1/topics/wide/records", last.String())
	defer end()
	if batch := s.next(); len(batch.Records) != 1 || *batch.Records[0].Value != "missed" {
		t.Errorf("%+v", batch)
	}

	// The page sends the position as a body, and many such views run at a time.
	var views []*stream
	for range 10 {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, b.ConsoleURL()+"/api/v1/topics/wide/read", strings.NewReader(last.String()))
		check(t, err)
		req.Header.Set("Origin", b.ConsoleURL())
		resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(req)
		check(t, err)
		defer resp.Body.Close()
		view := &stream{t: t, lines: bufio.NewScanner(resp.Body)}
		if got := view.values(1); got["missed"] != 1 {
			t.Errorf("by POST: %v", got)
		}
		views = append(views, view)
	}
	check(t, client.ProduceSync(t.Context(), kgo.StringRecord("later")).FirstErr())
	if got := views[0].values(1); got["later"] != 1 {
		t.Errorf("the first view continues with %v", got)
	}
}
