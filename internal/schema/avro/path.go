package avro

import (
	"fmt"
	"slices"
	"strings"

	"ottla/internal/base/humanize"
	"ottla/internal/schema"
)

// A path leads to a field, innermost step first. A step is ".name" or "[index]".
type path []string

// String returns a path such as items[2].price. The middle of a very long one is left out.
func (p path) String() string {
	const ends = 12
	steps := slices.Clone(p)
	if len(steps) > 2*ends {
		steps = slices.Replace(steps, ends, len(steps)-ends, ".…")
	}
	slices.Reverse(steps)
	return strings.TrimPrefix(strings.Join(steps, ""), ".")
}

func fieldStep(name string) string { return "." + clip(name) }
func itemStep(i int64) string      { return fmt.Sprintf("[%d]", i) }
func keyStep(key string) string    { return fmt.Sprintf("[%q]", clip(key)) }

// clip shortens a user's text for a message.
func clip(s string) string { return humanize.Truncate(s, 200) }

// A mismatch is why a value is not of its type. Its path grows as the walk returns, so a walk that
// succeeds pays nothing for it.
type mismatch struct {
	path   path
	reason func() string // formatted late, since a union discards most mismatches
	// ambiguous says that the value has several meanings. A union then tries no other branch.
	ambiguous bool
}

func mismatchf(format string, args ...any) *mismatch {
	return &mismatch{reason: func() string { return fmt.Sprintf(format, args...) }}
}

func ambiguousf(format string, args ...any) *mismatch {
	m := mismatchf(format, args...)
	m.ambiguous = true
	return m
}

func (m *mismatch) isAmbiguous() bool { return m != nil && m.ambiguous }

// in adds the step that led to the value.
func (m *mismatch) in(step string) *mismatch {
	m.path = append(m.path, step)
	return m
}

func (m *mismatch) err() error {
	return &schema.MismatchError{Field: m.path.String(), Reason: m.reason(), Ambiguous: m.ambiguous}
}
