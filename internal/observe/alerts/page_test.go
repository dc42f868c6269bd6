package alerts

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"ottla/tools/docgen"
)

var update = flag.Bool("update", false, "rewrite docs/reference/metrics.md; read the diff")

// TestPage holds the reference of the metrics to those that a node has.
func TestPage(t *testing.T) {
	tables := map[bool]*strings.Builder{false: {}, true: {}}
	for _, m := range metrics(t) {
		if strings.HasPrefix(m.name, "ottla_") {
			labels := ""
			if len(m.labels) > 0 {
				labels = "{" + strings.Join(m.labels, ",") + "}"
			}
			fmt.Fprintf(tables[m.partitions], "| `%s%s` | %s |\n", m.name, labels, strings.ReplaceAll(m.help, "|", `\|`))
		}
	}
	const head = "| metric | what it is |\n| --- | --- |\n"
	docgen.Check(t, "../../../docs/reference/metrics.md", "metrics", head+tables[false].String(), *update)
	docgen.Check(t, "../../../docs/reference/metrics.md", "partitions", head+tables[true].String(), *update)
}
