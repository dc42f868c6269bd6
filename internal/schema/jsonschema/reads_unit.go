package jsonschema

import (
	"slices"
	"strings"

	"ottla/internal/base/quote"
	"ottla/internal/schema"
)

// Kafka Connect's converter writes the name of a type into title. That is an annotation, which the
// comparison of values ignores. So units are compared by themselves, on the schemas' outlines.

// A unitPair is a reader's subschema and the writer's at the same place.
type unitPair struct{ reader, writer *node }

// compareUnits returns the places whose values the reader would take for others.
func (s *parsed) compareUnits(writer *parsed, options schema.Comparison) (reasons []schema.Incompatibility) {
	if !s.mayHaveUnits() || !writer.mayHaveUnits() {
		return nil
	}
	// Parse has read the same documents without an error.
	readers, _ := s.newOutliner()
	writers, _ := writer.newOutliner()
	queue := []unitPair{{s.root, writer.root}}
	paths := map[unitPair]string{queue[0]: ""}
	for ; len(queue) > 0 && len(reasons) < maxProblems; queue = queue[1:] {
		r, w, path := readers.outline(queue[0].reader), writers.outline(queue[0].writer), paths[queue[0]]
		if max(readers.steps, writers.steps) > maxOutlineSteps || !options.Affords(len(paths)) {
			return append(reasons, schema.Incompatibility{Kind: "SCHEMA_TOO_COMPLEX",
				Reason: "the schemas have too many alternatives to compare their units; simplify them, or set the compatibility level to NONE"})
		}
		if r.hints.unit().Misreads(w.hints.unit()) {
			reasons = append(reasons, options.UnitChange(placeOf(path), r.hints.unit(), w.hints.unit()))
		}
		add := func(step string, p unitPair) {
			readers.steps++
			if _, seen := paths[p]; !seen && p.reader != nil && p.writer != nil {
				queue, paths[p] = append(queue, p), clip(path+step)
			}
		}
		add("[]", unitPair{r.items, w.items})
		add(".*", unitPair{r.values, w.values})
		if r.fields != nil && w.fields != nil {
			for _, name := range r.fields.names {
				add("."+name, unitPair{r.fields.byName[name].schema, w.fields.byName[name].schema})
			}
		}
	}
	return reasons
}

// mayHaveUnits reports whether a title in the schema may be the name of a type with a unit.
func (s *parsed) mayHaveUnits() bool {
	return slices.ContainsFunc(descendants(s.root), func(n *node) bool { return schema.ConnectUnit(n.Title, "0") != "" })
}

func (h hints) unit() schema.Unit {
	scale, _ := h.parameters.Text("scale")
	return schema.ConnectUnit(h.title, scale)
}

func placeOf(path string) string {
	if path == "" {
		return "the top-level value"
	}
	return "field " + quote.Text(strings.TrimPrefix(path, "."))
}
