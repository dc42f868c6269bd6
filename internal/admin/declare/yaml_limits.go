package declare

import (
	"errors"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"ottla/internal/base/humanize"
)

// The limits of one file, beside that of its size.
const (
	// maxExpandedNodes bounds the nodes once each alias is replaced by its anchor's value. A scalar
	// counts once more for each bytesPerNode.
	maxExpandedNodes, bytesPerNode = 4_000_000, 64
	// maxErrors is how many errors are listed, and maxCauseBytes the length of each.
	maxErrors, maxCauseBytes = 20, 600
)

// An expansion measures the documents of a file with their aliases replaced.
type expansion struct {
	nodes int
	// sizes has the nodes of each anchor's value, or 0 while that is being measured.
	sizes map[*yaml.Node]int
}

// add counts a node with all below it. It fails beyond maxExpandedNodes, and for a cycle.
func (e *expansion) add(node *yaml.Node) error {
	before := e.nodes
	e.nodes += 1 + len(node.Value)/bytesPerNode + e.sizes[node.Alias]
	switch {
	case node.Kind == yaml.AliasNode && e.sizes[node.Alias] == 0:
		return fmt.Errorf("the alias in line %d is inside its own anchor", node.Line)
	case e.nodes > maxExpandedNodes:
		return fmt.Errorf("with its aliases expanded, it has more than %s values by line %d; split it into files", humanize.Count(maxExpandedNodes), node.Line)
	}
	for _, child := range node.Content {
		if err := e.add(child); err != nil {
			return err
		}
	}
	if node.Anchor != "" {
		e.sizes[node] = e.nodes - before
	}
	return nil
}

// err returns the errors of the file, joined, or nil.
func (f *file) err() error {
	err := errors.Join(f.errs...)
	if f.failures > maxErrors {
		return errors.Join(err, fmt.Errorf("%s has more errors than these %d", f.name, maxErrors))
	}
	return err
}

// shorten cuts the middle out of a cause that quotes a long value. Its end has the remedy.
func shorten(cause string) string {
	if len(cause) <= maxCauseBytes {
		return cause
	}
	return strings.ToValidUTF8(cause[:maxCauseBytes/2]+"…"+cause[len(cause)-maxCauseBytes/2:], "")
}
