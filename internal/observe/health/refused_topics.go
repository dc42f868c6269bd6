package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"ottla/internal/base/duty"
)

// A RefusedTopic is one that a broker creates when clients need it, and that the controller
// refuses.
type RefusedTopic struct {
	Name, Reason string
	// FactorKey is the setting that asks for more replicas than there are brokers, if that is the
	// reason.
	FactorKey string
	// First and Last are how long ago the first and the last attempt were.
	First, Last time.Duration
}

// stillWaiting is for how long after its last attempt a client is taken to wait. Clients back off
// for less.
const stillWaiting = time.Minute

// ofRefusedTopics returns one problem for each setting that keeps topics from being created, and
// one for all other reasons. A client that has asked only once does not wait, and brokers that are
// about to join get as long as an election.
func (f *Facts) ofRefusedTopics() (out []Problem) {
	byKey := map[string][]RefusedTopic{}
	for _, t := range f.Refused {
		if t.First >= duty.ShortTimeout && t.Last < t.First {
			byKey[t.FactorKey] = append(byKey[t.FactorKey], t)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		p := Problem{Kind: TopicNotCreated, Severity: Warning, OfNode: true, Path: topicsPage, subject: key, What: "Clients have asked for a topic that cannot be created"}
		var names []string
		for _, t := range byKey[key] {
			if names = append(names, t.Name); t.Last < stillWaiting {
				p.Severity, p.What = Critical, "Clients wait for a topic that cannot be created"
			}
		}
		p.Culprit = "creation " + cmp.Or(key, names[0])
		p.Means = fmt.Sprintf("This concerns %s. %s", list(names, len(names)), sentence(byKey[key][0].Reason))
		if key != "" {
			p.Means += fmt.Sprintf(" Start more brokers, or remove %s from the settings of the nodes and restart them.", key)
		}
		out = append(out, p)
	}
	return out
}
