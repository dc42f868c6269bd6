//go:build interop

package interop

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"ottla/test/testenv"
)

// TestCurl writes records by HTTP in each format, and Java's consumer reads them.
func TestCurl(t *testing.T) {
	t.Parallel()
	if err := testenv.Debian(t.Context(), "curl"); err != nil {
		t.Fatal(err)
	}
	listener := fmt.Sprint("localhost:", freePort(t))
	b := startBroker(t, t.TempDir(), "ottla.http.produce.listener="+listener, "group.initial.rebalance.delay.ms=0")
	if _, err := b.admin.CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	large := `"` + strings.Repeat("x", 600_000) + `"` // for two of them, curl waits for 100 Continue
	for _, test := range []struct {
		query, input, want string
		flags              []string
	}{
		{"?key=7&copy-header=X-Event", "", `{"offsets":[{"partition":0,"offset":0}]}`, []string{"--json", `{"id":7}`, "-H", "X-Event: push"}},
		{"", "", `"offset":1}`, []string{"-d", "a=1&b=2"}},
		{"?key-field=id&header=from=curl", "{\"id\":\"a\"}\n{\"id\":\"b\"}\n", `"offset":3}]`, []string{"-H", "Content-Type: application/x-ndjson", "-X", "POST", "-T", "-"}},
		{"", "", `"offset":4,"error_code":null`, []string{"-H", "Content-Type: application/vnd.kafka.json.v2+json", "-d", `{"records":[{"key":"k","value":{"a": 1}}]}`}},
		{"", "", `"offset":5,"error_code":null`, []string{"-H", "Content-Type: application/vnd.kafka.binary.v2+json", "-d", `{"records":[{"key":"a2V5","value":"dmFsdWU="}]}`}},
		{"", large + "\n" + large, `"offset":7}]`, []string{"-H", "Content-Type: application/jsonl", "--data-binary", "@-"}},
		{"", large + large, "MESSAGE_TOO_LARGE", []string{"--data-binary", "@-"}},
		{"", "", "Web pages cannot write", []string{"-d", "x", "-H", "Origin: http://localhost"}},
	} {
		cmd := exec.Command("curl", append(test.flags, "-s", "--fail-with-body", "--noproxy", "*", "http://"+listener+"/topics/t"+test.query)...)
		cmd.Stdin = strings.NewReader(test.input)
		if out, err := cmd.Output(); !strings.Contains(string(out), test.want) || (err == nil) != strings.Contains(test.want, "offset") {
			t.Errorf("%s: %s, %v; want %s", cmd, out, err, test.want)
		}
	}
	got := run(t, java("org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", b.address, "--topic", "t", "--from-beginning", "--max-messages", "8",
		"--formatter-property", "print.key=true", "--formatter-property", "print.headers=true", "--formatter-property", "key.separator= "))
	want := `X-Event:push 7 {"id":7}
NO_HEADERS null a=1&b=2
from:curl a {"id":"a"}
from:curl b {"id":"b"}
NO_HEADERS "k" {"a":1}
NO_HEADERS key value
NO_HEADERS null LARGE
NO_HEADERS null LARGE`
	if got = strings.ReplaceAll(got, large, "LARGE"); !strings.Contains(got, want) {
		t.Errorf("Java has read:\n%s\nwant:\n%s", tail(got), want)
	}
}
