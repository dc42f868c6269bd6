package lint

import (
	"path"
	"slices"
	"strings"
	"testing"
)

// TestPropertyTestsHaveFixedSeeds finds packages whose property tests would draw other cases in
// each run, and so could fail for a change that has nothing to do with them.
func TestPropertyTestsHaveFixedSeeds(t *testing.T) {
	const rapid, seed = "pgregory.net/rapid", module + "/test/rapidseed"
	imported := map[string][]string{} // by the tests of each directory
	for _, file := range goFiles(t) {
		if dir := path.Dir(file); strings.HasSuffix(file, "_test.go") {
			imported[dir] = append(imported[dir], imports(t, file)...)
		}
	}
	for dir, paths := range imported {
		if slices.Contains(paths, rapid) && !slices.Contains(paths, seed) {
			t.Errorf("the tests of %s use rapid with a random seed; add to one of them: import _ %q", dir, seed)
		}
	}
}
