package main

import (
	"strings"
	"testing"
)

func TestNotes(t *testing.T) {
	const changelog = "# Changelog\n\nAll.\n\n## [1.1.0] - 2027-01-02\n\n### Added\n\n- New.\n\n## [1.0.0] - 2027-01-01\n\n- Old.\n"
	for version, want := range map[string]string{"1.1.0": "### Added\n\n- New.\n", "1.0.0": "- Old.\n"} {
		if got, err := notesOf(changelog, version); got != want || err != nil {
			t.Errorf("%s: %q, %v, want %q", version, got, err, want)
		}
	}
	if _, err := notesOf(changelog, "1.1.1"); err == nil {
		t.Error("a version that the changelog does not have has notes")
	}
}

// TestLicences: the texts of Go, of each module, and of a package with its own are there.
func TestLicences(t *testing.T) {
	text, err := licences(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"==== Go/LICENSE ====", "==== github.com/twmb/franz-go@v", "/zstd/internal/xxhash/LICENSE.txt ====", "Redistribution",
		"==== github.com/aws/aws-sdk-go-v2/config@v", "/azblob@v"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("no %q among the licences", want)
		}
	}
}
