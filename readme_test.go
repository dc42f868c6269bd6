package ottla_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ottla/internal/protocol"
	"ottla/test/testenv"
	"ottla/tools/docgen"
)

var updateREADME = flag.Bool("update", false, "rewrite what the pages say that programs print, and the version wherever it stands; read the diff")

const (
	readmeMaxLines = 200
	pageTimeout    = time.Minute // of a command, on a machine under load; it takes a moment
)

// generated matches text between two markers, which programs write.
var generated = regexp.MustCompile(`(?s)<!-- \w+:begin -->.*?<!-- \w+:end -->`)

// TestREADME runs the README, and sees that it stays short.
//
// go test . -run README -update writes what the commands print.
func TestREADME(t *testing.T) {
	text := runPage(t, "README.md")
	if n := strings.Count(generated.ReplaceAllString(text, ""), "\n"); n > readmeMaxLines {
		t.Errorf("README.md has %d lines, more than %d", n, readmeMaxLines)
	}
}

// TestDocs runs the pages of which each is about a task. The sample is the one page that takes
// records through three nodes, a restart and a group.
func TestDocs(t *testing.T) {
	if testenv.Sampled() {
		runPage(t, "docs/start/three-nodes.md")
		return
	}
	for _, folder := range []string{"start", "howto"} {
		pages, err := filepath.Glob("docs/" + folder + "/*.md")
		if err != nil || len(pages) == 0 {
			t.Fatalf("no pages in %s: %v", folder, err)
		}
		for _, path := range pages {
			t.Run(strings.TrimSuffix(filepath.Base(path), ".md"), func(t *testing.T) {
				t.Parallel() // they mostly wait
				runPage(t, path)
			})
		}
	}
}

// runPage runs the commands of a page, and returns its text. It fails if they print something else
// than the page says, or with -update writes it there. The console blocks are one session, from top
// to bottom, in one directory that is empty at first:
//
//   - sh runs each "$ command". It must print the lines up to the next command.
//   - "$ ottla serve …" runs in the background from its greeting until a line "^C", as in another
//     terminal.
//   - Times, ids, free space, versions and column widths are not compared.
//   - A properties block is the file server.properties. A go block is part of Example.
//   - A block that begins with "yaml file=NAME" is that file.
//   - An sh block is not run. In docs it says what it needs besides Go and this machine, as in
//     "sh needs Kubernetes".
//   - An output line "…" stands for any lines. The command must then succeed.
//   - The lines between "<!-- test" and "-->" are a console block that readers do not see: it
//     starts a broker, prepares data, or waits. Its commands must succeed, and their output is
//     compared only if the block has some.
func runPage(t *testing.T, path string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text := string(b)
	lines := strings.Split(text, "\n")
	s := newSession(t)
	var out []string
	for i := 0; i < len(lines); i++ {
		out = append(out, lines[i])
		language, fenced := strings.CutPrefix(lines[i], "```")
		end, hidden := "```", lines[i] == "<!-- test"
		if hidden {
			language, end = "console", "-->"
		} else if !fenced {
			continue
		}
		begin := i + 1
		for i++; i < len(lines) && lines[i] != end; i++ {
		}
		if i == len(lines) {
			t.Fatalf("line %d: the block is not closed", begin)
		}
		block := lines[begin:i]
		if name, ok := strings.CutPrefix(language, "yaml file="); ok {
			s.write(name, block)
		}
		switch language {
		case "console":
			block = s.run(begin, block, hidden)
		case "properties":
			s.write("server.properties", block)
		case "go":
			checkExample(t, block)
		case "sh":
			if path != "README.md" {
				t.Errorf("line %d: what does this block need? Write ```sh needs …, or make it a console block, which this test runs", begin)
			}
		}
		out = append(append(out, block...), lines[i])
	}
	s.stop()
	got := strings.Join(out, "\n")
	switch {
	case got == text:
	case *updateREADME:
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Error(err)
		}
	default:
		t.Errorf("%s does not tell what happens (go test . -run %s -update rewrites it):\n%s", path, t.Name(), cmp.Diff(text, got))
	}
	return got
}

// checkExample checks that a block of Go is part of an example that go test runs.
func checkExample(t *testing.T, block []string) {
	files := []string{"example_test.go", "ottlatest/examples/retry_test.go"}
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(strings.ReplaceAll(string(b), "\n\t", "\n"), strings.Join(block, "\n")) {
			return
		}
	}
	t.Errorf("the Go block is not a part of one of %v", files)
}

// TestAPIs holds the table of APIs to the one that the broker has.
func TestAPIs(t *testing.T) {
	docgen.Check(t, "docs/reference/apis.md", "apis", apiTable(), *updateREADME)
}

// apiTable returns a table of the APIs with their versions: those that ottla has, and those of
// Kafka's that it lacks.
func apiTable() string {
	var clients, nodes, missing string
	for key := range int16(128) {
		a, ok := protocol.Lookup(key)
		if !ok || a.Private {
			continue
		}
		versions := fmt.Sprintf("%d–%d", a.Min, a.Max)
		if a.Min == a.Max {
			versions = fmt.Sprint(a.Min)
		}
		if a.Kafka4Min > 0 {
			versions += fmt.Sprintf(", legacy below %d", a.Kafka4Min)
		}
		switch {
		case a.Built&protocol.OnBroker != 0:
			clients += fmt.Sprintf("| %d | %s | %s | clients |\n", key, a.Name, versions)
		case a.Built != 0:
			nodes += fmt.Sprintf("| %d | %s | %s | nodes only |\n", key, a.Name, versions)
		default:
			missing += fmt.Sprintf("| %d | %s | – | not supported |\n", key, a.Name)
		}
	}
	return "| key | API | versions | for |\n| --- | --- | --- | --- |\n" + clients + nodes + missing
}
