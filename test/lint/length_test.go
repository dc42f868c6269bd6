package lint

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

const (
	maxLines   = 600 // of a file: a longer one mostly has two subjects
	maxColumns = 100 // of a comment line
	tabWidth   = 4   // columns
)

var wrapFlag = flag.Bool("wrap", false, "wrap comment lines that are too long")

// TestLength checks the length of files and of comment lines. Generated files may be longer.
//
// go test ./test/lint -wrap wraps the comments.
func TestLength(t *testing.T) {
	for _, file := range goFiles(t) {
		path := filepath.Join(root, file)
		source, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if generated.Match(source) {
			continue
		}
		lines := strings.Split(string(source), "\n")
		if *wrapFlag {
			lines = wrapped(lines)
			if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		for _, complaint := range tooLongIn(lines) {
			t.Errorf("%s%s", file, complaint)
		}
	}
}

// tooLongIn returns what is too long in a file, each as the end of an error message.
func tooLongIn(lines []string) (complaints []string) {
	if n := len(lines) - 1; n > maxLines {
		complaints = append(complaints, fmt.Sprintf(" has %d lines, more than %d: part it by subject", n, maxLines))
	}
	for i, line := range lines {
		if n := columns(line); n > maxColumns && strings.HasPrefix(strings.TrimSpace(line), "// ") {
			complaints = append(complaints,
				fmt.Sprintf(":%d: comment of %d columns, more than %d; go test ./test/lint -wrap mends it", i+1, n, maxColumns))
		}
	}
	return complaints
}

// generated matches the line that marks generated files (go.dev/s/generatedcode).
var generated = regexp.MustCompile(`(?m)^// Code generated .* DO NOT EDIT\.$`)

func columns(line string) int {
	return utf8.RuneCountInString(line) + strings.Count(line, "\t")*(tabWidth-1)
}

// prose matches a comment line that may be wrapped. Lists and preformatted text are indented.
var prose = regexp.MustCompile(`^(\s*)// (\S.*)$`)

// wrapped returns the lines with every paragraph of a comment wrapped that has a line too long.
func wrapped(lines []string) (out []string) {
	for i := 0; i < len(lines); {
		begin, long := i, false
		for ; i < len(lines) && prose.MatchString(lines[i]); i++ {
			long = long || columns(lines[i]) > maxColumns
		}
		switch {
		case i == begin:
			out = append(out, lines[i])
			i++
		case long:
			out = append(out, wrap(lines[begin:i])...)
		default:
			out = append(out, lines[begin:i]...)
		}
	}
	return out
}

// wrap fills the lines of a paragraph.
func wrap(paragraph []string) (out []string) {
	indent := prose.FindStringSubmatch(paragraph[0])[1] + "//"
	line := indent
	for _, p := range paragraph {
		for _, word := range strings.Fields(prose.FindStringSubmatch(p)[2]) {
			if line != indent && columns(line+" "+word) > maxColumns {
				out, line = append(out, line), indent
			}
			line += " " + word
		}
	}
	return append(out, line)
}
