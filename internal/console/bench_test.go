package console_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin/loadtest"
	"ottla/internal/console/pages"
	"ottla/test/testenv"
)

// send sends a request as a page of the site does.
func send(t *testing.T, method, url, site, body string) (status int, answer string) {
	t.Helper()
	resp, answer := request(t, method, url, body, "Origin", site)
	return resp.StatusCode, answer
}

// whenIdle asks for a run until the broker does not call itself busy any more, with other tests.
func whenIdle(t *testing.T, url, site, order string) (status int, answer string) {
	t.Helper()
	for deadline := time.After(time.Minute); ; {
		status, answer = send(t, http.MethodPost, url, site, order)
		if !strings.Contains(answer, "is busy") {
			return status, answer
		}
		select {
		case <-time.After(200 * time.Millisecond):
		case <-deadline:
			return status, answer
		}
	}
}

// TestBench: a run that is begun from the page is saved and compared with an earlier one, and its
// topic is gone afterwards.
func TestBench(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0", "ottla.bench.dir": dir})
	url := b.ConsoleURL() + "/api/v1/bench"
	if page := ask[pages.Bench](t, url); page.Answer.Text != "No run was saved yet." || page.Dir != dir {
		t.Errorf("%+v", page)
	}
	before := loadtest.NewMeter(time.Now().Add(-time.Hour))
	before.Add(100, before.Start, before.Start.Add(time.Millisecond))
	result := before.Result()
	result.Kind, result.Settings = "produce", map[string]string{"records": "1", "acks": "1"}
	if err := loadtest.Save(dir, &result, before); err != nil {
		t.Fatal(err)
	}

	const order = `{"records": 20000, "size": 100, "acks": "all", "compression": "lz4"}`
	for _, test := range []struct {
		site, order string
		status      int
		says        string
	}{
		{"http://elsewhere.example", order, 403, "Origin"},
		{b.ConsoleURL(), `{"records": 1000000000, "size": 100000, "acks": "all", "compression": "lz4"}`, 409, "4 GiB"},
		{b.ConsoleURL(), `{"records": 1, "size": 1, "acks": "some", "compression": "lz4"}`, 409, "choose all, 1 or 0"},
		{b.ConsoleURL(), order, 202, ""},
		{b.ConsoleURL(), order, 409, "under way"},
	} {
		if status, answer := whenIdle(t, url, test.site, test.order); status != test.status || !strings.Contains(answer, test.says) {
			t.Errorf("%s from %s: status %d, %s", test.order, test.site, status, answer)
		}
	}
	page := await(t, url, func(b pages.Bench) bool { return b.Running == nil })
	if page.Failed != "" || len(page.Runs) != 2 || page.Run == nil || page.Run.Name != "bench-2" || page.Run.Records != 20_000 || page.Before == nil || page.Before.Name != "bench-1" {
		t.Fatalf("%+v", page)
	}
	if !strings.Contains(page.Answer.Text, "bench-2 handled ") || !strings.Contains(page.Answer.Text, "acks is all instead of 1") {
		t.Error(page.Answer.Text)
	}
	if other := ask[pages.Bench](t, url+"?run=bench-1&before=bench-2"); other.Run.Name != "bench-1" || other.Before.Name != "bench-2" {
		t.Errorf("%+v", other)
	}

	// One that is stopped is not saved.
	if status, answer := whenIdle(t, url, b.ConsoleURL(), strings.Replace(order, "20000", "20000000", 1)); status != 202 {
		t.Fatalf("status %d, %s", status, answer)
	}
	send(t, http.MethodDelete, url, b.ConsoleURL(), "")
	page = await(t, url, func(b pages.Bench) bool { return b.Running == nil })
	if len(page.Runs) != 2 || page.Failed != "" {
		t.Errorf("%+v", page)
	}
	kafka, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	if topics, err := kadm.NewClient(kafka).ListTopics(t.Context()); err != nil || len(topics) > 0 {
		t.Errorf("there are still %v, %v", topics.Names(), err)
	}
}

// TestBenchReadsOneDirectory: neither names nor links lead the page out of its directory, and what
// is no run is passed over.
func TestBenchReadsOneDirectory(t *testing.T) {
	outside, dir := t.TempDir(), t.TempDir()
	const run = `{"kind": "produce", "records": 1}`
	for path, text := range map[string]string{
		filepath.Join(outside, "secret.json"): run, filepath.Join(dir, "mine.json"): run, filepath.Join(dir, "other.json"): `{"a": 1}`, filepath.Join(dir, "broken.json"): "x",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(filepath.Join(outside, "secret.json"), filepath.Join(dir, "link.json")); err != nil {
		t.Log(err) // some systems allow links only to administrators
	}
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0", "ottla.bench.dir": dir})
	for _, name := range []string{"", "link", "../" + filepath.Base(outside) + "/secret", "other"} {
		page := ask[pages.Bench](t, fmt.Sprintf("%s/api/v1/bench?run=%s", b.ConsoleURL(), name))
		if len(page.Runs) != 1 || page.Runs[0].Name != "mine" || (page.Run != nil) != (name == "") {
			t.Errorf("run %q: %+v", name, page)
		}
	}
}
