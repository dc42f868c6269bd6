// Package assertions enables the checks of package invariant in the test that imports it. They stay
// off while benchmarks run, which measure what a release does.
package assertions

import (
	"os"
	"slices"
	"strings"

	"ottla/internal/base/invariant"
)

func init() {
	// The flags are not parsed yet.
	if !slices.ContainsFunc(os.Args, func(arg string) bool { return strings.HasPrefix(arg, "-test.bench=") || arg == "-test.bench" }) {
		invariant.Enable()
	}
}
