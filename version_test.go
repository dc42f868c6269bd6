package ottla_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"ottla"
)

// versioned is where our version stands besides ottla.go. Each match has it as its last group.
var versioned = map[string]string{
	"CHANGELOG.md":                     `\A(?s:.*?)\n## \[([^]]*)\]`, // the first heading
	"README.md":                        `(?m)^ottla (\S+) ·`,
	"deploy/helm/ottla/Chart.yaml":     `(?m)^(?:version|appVersion): (.*)$`,
	"deploy/helm/ottla/values.yaml":    `(?m)^image: ottla:(.*)$`,
	"deploy/kubernetes.yaml":           `image: "ottla:([^"]*)`,
	"deploy/compose.yaml":              `image: "ottla:([^"]*)`,
	"deploy/testcontainers/Dockerfile": `--from=ottla:(\S+)`,
	"docs/howto/kubernetes.md":         `/ottla:([0-9.]+)`,
	"docs/howto/kubernetes-upgrade.md": `/ottla:([0-9.]+)`,
	"docs/howto/container.md":          ` ottla:([0-9][0-9.]*)`,
}

// TestVersion: the changelog begins with the version of ottla.go, and the README, the chart and its
// image have it, too. go test . -run Version -update writes it there, but for the changelog, whose
// text would be about another version.
func TestVersion(t *testing.T) {
	for name, pattern := range versioned {
		content, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		place, text := regexp.MustCompile(pattern), string(content)
		if *updateREADME && name != "CHANGELOG.md" {
			text = place.ReplaceAllStringFunc(text, func(match string) string {
				return strings.Replace(match, place.FindStringSubmatch(match)[1], ottla.Version, 1)
			})
			if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		found := place.FindAllStringSubmatch(text, -1)
		if found == nil && name != "README.md" { // which may show no greeting
			t.Errorf("%s names no version where it did", name)
		}
		for _, match := range found {
			if match[1] != ottla.Version {
				t.Errorf("%s is about version %s, but this is %s (go test . -run Version -update writes it)", name, match[1], ottla.Version)
			}
		}
	}
}
