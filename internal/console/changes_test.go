package console_test

import (
	"encoding/json"
	"net/http"
	neturl "net/url"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	cluster "ottla/internal/admin" // whose name the function ask has
	"ottla/internal/console/pages"
)

// post sends a change as the console's own page does. Headers override those of the page.
func post(t *testing.T, url, body string, header ...string) (status int, answer string) {
	t.Helper()
	site, err := neturl.Parse(url)
	if err != nil {
		t.Fatal(err)
	}
	resp, answer := request(t, http.MethodPost, url, body, append([]string{"Origin", "http://" + site.Host}, header...)...)
	return resp.StatusCode, answer
}

// made makes a change, which has to succeed. T is the type of its result.
func made[T any](t *testing.T, url, body string) (c pages.Change, result T) {
	t.Helper()
	if !strings.Contains(url, "?") { // as the page does
		preview, _ := made[any](t, url+"?dry_run", body)
		url += "?plan=" + preview.Plan
	}
	c.Result = &result
	status, answer := post(t, url, body)
	if err := json.Unmarshal([]byte(answer), &c); err != nil || status != http.StatusOK || c.Answer.Text == "" {
		t.Fatalf("%s %s: status %d, %v: %s", url, body, status, err, answer)
	}
	return c, result
}

// refused makes a change that must fail for a reason.
func refused(t *testing.T, url, body string, want int, why string) {
	t.Helper()
	if status, answer := post(t, url, body); status != want || !strings.Contains(answer, why) {
		t.Errorf("%s %s: status %d, %s; want %d, and %q", url, body, status, answer, want, why)
	}
}

// TestChangeTopic: a topic is created, altered, written to and deleted. A preview says what would
// happen, and changes nothing.
func TestChangeTopic(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	url := b.ConsoleURL() + "/api/v1/"
	body := `{"name":"hello","partitions":2,"configs":{"retention.ms":"1d"}}`
	preview, _ := made[[]cluster.TopicCreated](t, url+"topics?dry_run", body)
	if preview.Answer.Text != "Creates hello with 2 partitions, each on 1 broker. It keeps records for 1 day." || preview.Command != "ottla topic create hello -p 2 -c retention.ms=1d" {
		t.Errorf("%+v", preview)
	}
	if resp, _ := get(t, url+"topics/hello"); resp.StatusCode != http.StatusNotFound {
		t.Errorf("after the preview, the topic is there: status %d", resp.StatusCode)
	}
	if _, created := made[[]cluster.TopicCreated](t, url+"topics", body); len(created) != 1 || created[0].Partitions != 2 || created[0].Configs["retention.ms"] != "86400000" {
		t.Errorf("%+v", created)
	}
	refused(t, url+"topics", body, http.StatusConflict, "choose another name")
	refused(t, url+"topics", `{"name":"a b"}`, http.StatusConflict, "letters, digits")
	refused(t, url+"topics", `{"name":"a","partitions":0}`, http.StatusBadRequest, "at least 1 partition")
	refused(t, url+"topics", `{"name":"a","replicas":70000}`, http.StatusBadRequest, "replicas must be a whole number of at most 32,767")
	refused(t, url+"topics", `{"name":"a","partitions":1.5}`, http.StatusBadRequest, "partitions must be a whole number")
	refused(t, url+"topics", `{"nam":"a"}`, http.StatusBadRequest, "nam")

	if _, added := made[cluster.PartitionsAdded](t, url+"topics/hello/partitions", `{"partitions":5}`); added.Before != 2 || added.After != 5 {
		t.Errorf("%+v", added)
	}
	refused(t, url+"topics/hello/partitions?dry_run", `{"partitions":1}`, http.StatusConflict, "can only be added")

	preview, _ = made[[]cluster.Change](t, url+"topics/hello/configs?dry_run", `{"configs":{"retention.ms":"1h"}}`)
	if preview.Answer.Text != "Sets retention.ms of topic hello to 1 hour; it is 1 day." || preview.Answer.Severity != "" || preview.Command != "ottla config set topic hello retention.ms=1h" {
		t.Errorf("%+v", preview)
	}
	preview, _ = made[[]cluster.Change](t, url+"topics/hello/configs", `{"configs":{"retention.ms":null}}`)
	if preview.Answer.Text != "Reset retention.ms of topic hello to 7 days." || preview.Command != "ottla config unset topic hello retention.ms" {
		t.Errorf("%+v", preview)
	}
	refused(t, url+"topics/hello/configs", `{"configs":{"retention.ms":"soon"}}`, http.StatusBadRequest, "is not a duration")
	refused(t, url+"topics/hello/configs", `{"configs":{"retention.mss":"1"}}`, http.StatusConflict, "did you mean retention.ms?")

	preview, _ = made[cluster.Record](t, url+"topics/hello/records?dry_run", `{"key":"it's","value":"x","partition":3}`)
	if want := `printf '%s\n' '{"key":"it'\''s","value":"x"}' | ottla produce hello -i jsonl -p 3`; preview.Command != want {
		t.Errorf("%s, want %s", preview.Command, want)
	}
	if _, r := made[cluster.Record](t, url+"topics/hello/records", `{"key":"k","value":"x","partition":3}`); r.Partition != 3 || r.Offset != 0 {
		t.Errorf("%+v", r)
	}
	refused(t, url+"topics/hello/records?dry_run", `{"value":"`+strings.Repeat("x", 1_200_000)+`"}`, http.StatusBadRequest, "max.message.bytes")
	refused(t, url+"topics/hello/configs", `{"configs":{"cleanup.policy":"compact"}}`, http.StatusBadRequest, "needs a confirmation")
	made[any](t, url+"topics/hello/configs", `{"configs":{"cleanup.policy":"compact","retention.ms":"3d"}}`)
	await(t, url+"topics/hello", func(page pages.TopicDetail) bool {
		return slices.ContainsFunc(page.Settings, func(s pages.Setting) bool {
			return s.Key == "retention.ms" && s.Source == "topic" && s.Default != nil && *s.Default == "604800000"
		})
	})
	refused(t, url+"topics/hello/records?dry_run", `{"value":"x"}`, http.StatusBadRequest, "without a key")
	refused(t, url+"topics/hello/records", `{"value":"x","partition":9}`, http.StatusNotFound, "hello-9")

	preview, _ = made[[]cluster.Deleted](t, url+"topics/hello/delete?dry_run", `{}`)
	if preview.Answer.Text != "Deletes 1 topic with 5 partitions: hello." || preview.Losses[0] != "All its records are deleted (it has up to 1 record)." {
		t.Errorf("%+v", preview)
	}
	refused(t, url+"topics/hello/delete", `{"name":"helo"}`, http.StatusBadRequest, "nothing was changed")
	made[[]cluster.Deleted](t, url+"topics/hello/delete", `{"name":"hello"}`)
	if resp, _ := get(t, url+"topics/hello"); resp.StatusCode != http.StatusNotFound {
		t.Errorf("the topic is still there: status %d", resp.StatusCode)
	}
}

// TestSeekGroup: a group goes back or forth, and a preview says what it would skip or read again.
// While it has members, nothing moves.
func TestSeekGroup(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	url := b.ConsoleURL() + "/api/v1/groups/a%2Fb%20c"
	produceAndCommit(t, b.Addr())
	for body, want := range map[string]string{
		`{"to":"earliest"}`:                               "The group reads up to 1 record again.",
		`{"to":"latest"}`:                                 "The group skips up to 2 records.",
		`{"to":"offset","offset":2}`:                      "The group skips up to 1 record.",
		`{"to":"offset","offset":1}`:                      "The group skips nothing, and reads nothing again.",
		`{"to":"time","time":"2020-01-01T00:00:00Z"}`:     "The group reads up to 1 record again.",
		`{"to":"latest","topic":"hello"}`:                 "The group skips up to 2 records.",
		`{"to":"latest","topic":"hello","partition":1}`:   "The group skips up to 2 records.",
		`{"to":"earliest","topic":"hello","partition":0}`: "The group skips nothing, and reads nothing again.",
	} {
		if c, _ := made[[]cluster.Seek](t, url+"/seek?dry_run", body); !strings.HasSuffix(strings.TrimSpace(c.Answer.Text+" "+strings.Join(c.Losses, " ")), want) {
			t.Errorf("%s: %+v, want %s", body, c, want)
		}
	}
	refused(t, url+"/seek", `{"to":"offset"}`, http.StatusBadRequest, "an offset is required")
	refused(t, url+"/seek", `{"to":"offset","offset":1e30}`, http.StatusBadRequest, "offset must be a whole number")
	refused(t, url+"/seek", `{"to":"time","time":"1960-01-01T00:00:00Z"}`, http.StatusBadRequest, "before 1970")
	refused(t, url+"/seek", `{"to":"end"}`, http.StatusBadRequest, "earliest, latest, offset or time")
	refused(t, url+"/seek", `{"to":"latest","topic":"none"}`, http.StatusNotFound, "none")
	c, moved := made[[]cluster.Seek](t, url+"/seek", `{"to":"offset","offset":2}`)
	if len(moved) != 1 || moved[0].Before != 1 || moved[0].After != 2 || c.Command != "ottla group seek 'a/b c' --all-topics --to-offset=2" {
		t.Errorf("%+v, %+v", c, moved)
	}
	if g := ask[pages.GroupDetail](t, url); g.Partitions[1].Committed != 2 {
		t.Errorf("%+v", g.Partitions)
	}

	member, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ConsumerGroup("a/b c"), kgo.ConsumeTopics("hello"))
	if err != nil {
		t.Fatal(err)
	}
	if got := member.PollFetches(t.Context()); got.NumRecords() == 0 {
		t.Fatal(got.Err())
	}
	refused(t, url+"/seek", `{"to":"earliest"}`, http.StatusConflict, "stop its members first")
	refused(t, url+"/seek?dry_run", `{"to":"earliest"}`, http.StatusConflict, "stop its members first")
	refused(t, url+"/delete?dry_run", `{}`, http.StatusConflict, "stop its members first")
	member.Close()
	made[[]cluster.Deleted](t, url+"/delete", `{"name":"a/b c"}`)
	refused(t, url+"/seek", `{"to":"latest","topic":"hello"}`, http.StatusNotFound, "GROUP_ID_NOT_FOUND")
	if resp, _ := get(t, url); resp.StatusCode != http.StatusNotFound {
		t.Errorf("the group is still there: status %d", resp.StatusCode)
	}
}

// TestChangeBrokers: settings change while the brokers run, and the balance pauses.
func TestChangeBrokers(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"})
	url := b.ConsoleURL() + "/api/v1/"
	c, _ := made[[]cluster.Change](t, url+"configs", `{"configs":{"log.retention.ms":"2d"}}`)
	if c.Answer.Text != "Set log.retention.ms of all brokers to 2 days." || c.Command != "ottla config set cluster log.retention.ms=2d" {
		t.Errorf("%+v", c)
	}
	refused(t, url+"configs?dry_run", `{"configs":{"node.id":"7"}}`, http.StatusConflict, "node.id")
	c, _ = made[[]cluster.Change](t, url+"configs?dry_run", `{"configs":{"log.retention.ms":null}}`)
	if c.Answer.Text != "Resets log.retention.ms of all brokers to 7 days; it is 2 days." || c.Answer.Severity != "" {
		t.Errorf("%+v", c)
	}
	made[any](t, url+"balance", `{"paused":true}`)
	await(t, url+"configs", func(s pages.Settings) bool { return value(s, "ottla.balance.enable") == "false" })
	made[any](t, url+"balance", `{"paused":false}`)
	await(t, url+"configs", func(s pages.Settings) bool { return value(s, "ottla.balance.enable") == "true" })
}

func value(s pages.Settings, key string) string {
	for _, s := range s.Settings {
		if s.Key == key {
			return *s.Value
		}
	}
	return ""
}

// TestForgery: no other web site can change anything by the browser of its visitor, whatever it
// sends, nor by giving its own name the address of this machine.
func TestForgery(t *testing.T) {
	base := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0"}).ConsoleURL()
	_, port, _ := strings.Cut(strings.TrimPrefix(base, "http://"), ":")
	for _, test := range []struct {
		name, origin, host string
		want               int
	}{
		{"the page itself", "http://localhost:" + port, "localhost:" + port, 200},
		{"the page by IPv6", "http://[::1]:" + port, "[::1]:" + port, 200},
		{"another site", "http://evil.example", "localhost:" + port, 403},
		{"another port of this machine", "http://localhost:3000", "localhost:" + port, 403},
		{"a site that looks similar", "http://localhost:" + port + ".evil.example", "localhost:" + port, 403},
		{"a sandboxed frame", "null", "localhost:" + port, 403},
		{"no origin", "", "localhost:" + port, 403},
		{"rebinding", "http://evil.example:" + port, "evil.example:" + port, 403},
		{"rebinding of a name that ends like ours", "http://localhost.evil.example:" + port, "localhost.evil.example:" + port, 403},
		{"a proxy that passes the name on", "https://console.example", "console.example", 403},
		{"a proxy by an address", "http://10.0.0.7:" + port, "10.0.0.7:" + port, 403},
	} {
		status, answer := post(t, base+"/api/v1/topics", `{"name":"forged"}`, "Origin", test.origin, "Host", test.host, "Content-Type", "text/plain")
		if test.want == 200 {
			made[any](t, base+"/api/v1/topics/forged/delete", `{"name":"forged"}`)
		}
		if status != test.want || status == 403 && !strings.Contains(answer, `"error":"`) {
			t.Errorf("%s: status %d, want %d: %s", test.name, status, test.want, answer)
		}
	}
	if topics := ask[pages.Topics](t, base+"/api/v1/topics"); len(topics.Topics) > 0 {
		t.Errorf("%+v", topics.Topics)
	}
	resp, _ := request(t, http.MethodOptions, base+"/api/v1/topics", "", "Origin", "http://evil.example")
	if resp.StatusCode == http.StatusOK || resp.Header.Get("Access-Control-Allow-Origin") != "" {
		t.Errorf("a browser that asks beforehand is told %s, %v", resp.Status, resp.Header)
	}
}

// TestReadOnly: ottla.console.readonly turns all changes off, and each refusal says so.
func TestReadOnly(t *testing.T) {
	url := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0", "ottla.console.readonly": "true"}).ConsoleURL() + "/api/v1/"
	for _, path := range []string{"topics", "topics/a/delete", "groups/g/seek", "configs", "balance"} {
		refused(t, url+path, `{}`, http.StatusForbidden, "ottla.console.readonly")
	}
	if resp, body := get(t, url+"changes"); resp.StatusCode != http.StatusForbidden || !strings.Contains(body, "ottla.console.readonly") {
		t.Errorf("status %d: %s", resp.StatusCode, body)
	}
}
