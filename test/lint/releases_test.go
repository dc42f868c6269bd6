package lint

import (
	"go/parser"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// mayNameReleases has the beginnings of the paths that are about upgrades or stored formats.
var mayNameReleases = []string{
	"CHANGELOG.md",
	"docs/howto/kubernetes-upgrade.md",
	"docs/howto/upgrade.md",
	"docs/reference/format/",
	"internal/console/sso/admission.go",
	"internal/metadata/table.go",
	"internal/quorum/statefile.go",
	"internal/quorum/voted.go",
	"internal/storage/integrity/releases_test.go",
	"internal/storage/integrity/state_test.go",
	"internal/table/change/format.go",
	"internal/tiered/settings.go",
	"internal/tiered/state/lineage",
	"test/acceptance/releases_",
}

var (
	releaseHeading = regexp.MustCompile(`(?m)^## \[([\d.]+)\]`)
	// version matches a version number. Its first group is set for a version of Kafka, an image or
	// a module, and its last for the one in a node's greeting.
	version = regexp.MustCompile(`(Kafka\s+|:|==|@v)?(\d+(?:\.\d+)+)( ·)?`)
)

// TestNoReleaseIsNamed finds pages and comments that name a release of the changelog. They describe
// today's product, and nobody would remove such a sentence when that release no longer matters.
func TestNoReleaseIsNamed(t *testing.T) {
	texts := readPages(t)
	var releases []string
	for _, m := range releaseHeading.FindAllStringSubmatch(texts["CHANGELOG.md"], -1) {
		releases = append(releases, m[1])
	}
	if len(releases) == 0 {
		t.Fatal("CHANGELOG.md has no heading of a release")
	}
	for _, file := range goFiles(t) {
		for _, comment := range parse(t, file, parser.ParseComments).Comments {
			texts[file] += comment.Text()
		}
	}
	for file, text := range texts {
		if slices.ContainsFunc(mayNameReleases, func(prefix string) bool { return strings.HasPrefix(file, prefix) }) {
			continue
		}
		for _, m := range version.FindAllStringSubmatch(text, -1) {
			if m[1] == "" && m[3] == "" && slices.Contains(releases, m[2]) {
				t.Errorf("%s names release %s; state the condition instead, or write \"Kafka %[2]s\" if it is Kafka's", file, m[2])
			}
		}
	}
}
