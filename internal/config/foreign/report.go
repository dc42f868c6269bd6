package foreign

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A Report collects notes about many topics, which mostly share them. It has the topics of each
// text.
type Report map[string][]string

// Add adds a note about a topic.
func (r Report) Add(topic, text string) { r[text] = append(r[text], topic) }

// Lines returns each text once, sorted, behind the first of its topics, as in "topics a, b: text".
func (r Report) Lines() (lines []string) {
	const listed = 3
	for _, text := range slices.Sorted(maps.Keys(r)) {
		topics := slices.Sorted(slices.Values(r[text]))
		subject := "topics " + strings.Join(topics[:min(len(topics), listed)], ", ")
		if len(topics) == 1 {
			subject = "topic " + topics[0]
		} else if len(topics) > listed {
			subject += fmt.Sprintf(" and %d more", len(topics)-listed)
		}
		lines = append(lines, subject+": "+text)
	}
	return lines
}
