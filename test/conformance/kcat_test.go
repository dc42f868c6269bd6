//go:build conformance

package conformance

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// kcat tries what people do with kcat, librdkafka's command line.
func kcat(r *run) outcomes {
	topic := fmt.Sprint("kcat-", time.Now().UnixNano())
	input := filepath.Join(r.TempDir(), "input")
	var lines strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&lines, "k%d:v%d\n", i+1, i+1)
	}
	if err := os.WriteFile(input, []byte(lines.String()), 0o644); err != nil {
		r.Fatal(err)
	}
	asIs := func(out string) string { return out }
	count := func(out string) string { return fmt.Sprint(strings.Count(out, "\n")) }
	number := func(out string) string { return regexp.MustCompile(`\d+$`).FindString(strings.TrimSpace(out)) }
	has := func(text string) func(string) string {
		return func(out string) string { return fmt.Sprint(strings.Contains(strings.ToLower(out), text)) }
	}
	produce := "-P -t TOPIC -K: -p 0 -l " + input + " -H h=1"
	read := "-C -t TOPIC -p 0 -o "
	group := "-G TOPIC-g -X auto.offset.reset=earliest -e TOPIC"
	out := outcomes{}
	for _, step := range []struct {
		test, args string
		look       func(out string) string
		want       string
	}{
		{"produce", produce, asIs, ""},
		{"produce gzip", produce + " -z gzip", asIs, ""},
		{"produce snappy", produce + " -z snappy", asIs, ""},
		{"produce lz4", produce + " -z lz4", asIs, ""},
		{"produce zstd", produce + " -z zstd", asIs, ""},
		{"produce idempotent", produce + " -X enable.idempotence=true", asIs, ""},
		{"metadata", "-L -t TOPIC", has(`topic "` + topic + `" with 1 partitions`), "true"},
		{"consume", read + "beginning -e", count, "12000"},
		{"keys and headers", read + `beginning -c 1 -f %k|%h|%s|%o`, asIs, "k1|h=1|v1|0"},
		{"last 5", read + "-5 -e -f %o|", asIs, "11995|11996|11997|11998|11999|"},
		{"offset by time", "-Q -t TOPIC:0:1", number, "0"},
		{"end offset", "-Q -t TOPIC:0:-1", number, "12000"},
		{"group", group, count, "12000"},
		{"group goes on", group, count, "0"},
		{"produce in a transaction", produce + " -X transactional.id=TOPIC-x", asIs, ""},
		{"no such topic", "-L -t bad,topic", has("invalid topic"), "true"},
		{"login", "-b " + r.logins + " -X security.protocol=SASL_PLAINTEXT -X sasl.mechanisms=PLAIN -X sasl.username=" + user + " -X sasl.password=" + password +
			" -L -t TOPIC", has(`topic "` + topic + `" with 1 partitions`), "true"},
	} {
		if r.tests != nil && !slices.Contains(r.tests, step.test) {
			continue
		}
		cmd := exec.Command("kcat", append([]string{"-q", "-b", r.address}, strings.Fields(strings.ReplaceAll(step.args, "TOPIC", topic))...)...)
		stop := time.AfterFunc(time.Minute, func() { cmd.Process.Kill() })
		text, err := cmd.Output()
		stop.Stop()
		if got := step.look(string(text)); err != nil || got != step.want {
			out[step.test] = failed
			r.Logf("%s: %v, %.200q where %q is due", step.test, err, got, step.want)
		} else {
			out[step.test] = passed
		}
	}
	return out
}
