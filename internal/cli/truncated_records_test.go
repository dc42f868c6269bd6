package cli

import (
	"encoding/json"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// TestRecipeForTruncatedRecords runs the manual's jq program, which must not revive what a
// transaction has aborted or left open.
func TestRecipeForTruncatedRecords(t *testing.T) {
	if _, err := exec.LookPath("jq"); err != nil {
		t.Skip(err)
	}
	page, err := os.ReadFile("../../docs/howto/truncated-records.md")
	program := regexp.MustCompile(`jq (-\w+) '([^']+)'`).FindStringSubmatch(string(page))
	if program == nil {
		t.Fatalf("the page has no jq program: %v", err)
	}
	var dump strings.Builder
	encoder := json.NewEncoder(&dump)
	for _, b := range []struct {
		producer       int64
		value, control string
	}{{1, "aborted", ""}, {2, "committed", ""}, {-1, "plain", ""}, {1, "", "ABORT"}, {2, "", "COMMIT"}, {1, "", "COMMIT"}, {2, "open", ""}} {
		batch := &DumpBatch{ProducerID: b.producer, Transactional: b.producer >= 0, Control: b.control != ""}
		for _, e := range []DumpEntry{{Batch: batch}, {Record: &DumpRecord{Value: &b.value, Control: b.control}}} {
			if err := encoder.Encode(e); err != nil {
				t.Fatal(err)
			}
		}
	}
	jq := exec.CommandContext(t.Context(), "jq", program[1:]...)
	jq.Stdin = strings.NewReader(dump.String())
	out, err := jq.CombinedOutput()
	values := regexp.MustCompile(`"value":"\w*"`).FindAllString(string(out), -1)
	if err != nil || strings.Join(values, " ") != `"value":"plain" "value":"committed"` {
		t.Errorf("%v: %s", err, out)
	}
}
