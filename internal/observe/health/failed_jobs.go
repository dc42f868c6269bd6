package health

import (
	"fmt"
	"net/url"
	"unicode/utf8"

	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
)

// KeptJobs are the jobs of one topic that a share group has given up on, and that are neither
// replayed nor discarded.
type KeptJobs struct {
	Group  string // empty if its name is too long to be known
	Source string // the topic that they came from; empty if it is deleted
	Topic  string // the built-in dead-letter topic
	Count  int64
}

// ofFailedJobs lists a problem for each of the first dead-letter topics, and one for the rest.
func (f *Facts) ofFailedJobs() (out []Problem) {
	var others int64
	for _, k := range f.FailedJobs {
		if len(out) == namesInAList || k.Group == "" || !utf8.ValidString(k.Group) {
			others += k.Count
			continue
		}
		from := "a deleted topic"
		if k.Source != "" {
			from = "topic " + k.Source
		}
		out = append(out, Problem{Kind: FailedJobs, Severity: Warning, OfNode: true, Path: groupsPage + "/" + url.PathEscape(k.Group), subject: k.Topic,
			What: fmt.Sprintf("Group %s has %s", k.Group, humanize.Plural(k.Count, "failed job")),
			Means: fmt.Sprintf("Jobs of %s that were rejected or have used up their deliveries are kept in %s. When the cause is fixed, run `%s`. With --discard, it deletes them instead.",
				from, k.Topic, quote.Command("ottla group replay", "", k.Group))})
	}
	if others > 0 {
		out = append(out, Problem{Kind: FailedJobs, Severity: Warning, OfNode: true, Path: groupsPage, subject: OtherGroups,
			What:  fmt.Sprintf("Broker %d keeps %s of other groups", f.Node, humanize.Plural(others, "failed job")),
			Means: "`ottla group describe` shows the dead letters of each group, and `ottla group replay` replays them."})
	}
	return out
}
