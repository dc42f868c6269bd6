package cli

import (
	"fmt"
	"io"
	"strings"

	"ottla/internal/base/quote"
)

// printError writes one line for each of the errors that are joined in err.
func printError(w io.Writer, err error) {
	for _, line := range errorLines(err) {
		fmt.Fprintln(quote.Lines(w), "ottla: "+strings.TrimSpace(line))
	}
}

// errorLines splits the message of err where errors.Join has put a line feed. Any other line feed
// stays within its line: it may be part of a name that a client chose.
func errorLines(err error) []string {
	var causes []error
	switch e := err.(type) { //nolint:errorlint // this function walks the chain itself
	case *usageError:
		return errorLines(e.err)
	case interface{ Unwrap() error }:
		causes = []error{e.Unwrap()}
	case interface{ Unwrap() []error }:
		causes = e.Unwrap()
	}
	lines, rest := []string{""}, err.Error()
	for i, cause := range causes {
		if cause == nil {
			continue
		}
		before, after, found := strings.Cut(rest, cause.Error())
		if !found {
			continue
		}
		if i > 0 && before == "\n" {
			lines, before = append(lines, ""), ""
		}
		inner := errorLines(cause)
		lines[len(lines)-1] += before + inner[0]
		lines, rest = append(lines, inner[1:]...), after
	}
	lines[len(lines)-1] += rest
	return lines
}
