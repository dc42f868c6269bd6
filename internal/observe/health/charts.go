package health

import "fmt"

// ChartErrors say why a broker's charts are incomplete. Each is nil if they are not.
type ChartErrors struct{ Loading, Saving error }

// ofCharts returns the problems of [Facts].Charts.
func (f *Facts) ofCharts() (out []Problem) {
	add := func(subject, what string, err error, means string) {
		if err != nil {
			out = append(out, Problem{Kind: Charts, Severity: Warning, OfNode: true, Path: brokersPage, subject: subject,
				What: fmt.Sprintf(what, f.Node), Means: sentence(err.Error()) + " " + means})
		}
	}
	add("loading", "Broker %d has lost a part of its charts", f.Charts.Loading, "The rest is intact, and no record is affected. This warning ends by itself.")
	add("saving", "Broker %d cannot save its charts", f.Charts.Saving, "It keeps them in memory, and tries again. A restart would lose the latest figures.")
	return out
}
