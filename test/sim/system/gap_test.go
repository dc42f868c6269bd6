//go:build slow

package system

import (
	"errors"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A replica that has lost first segments which the store lacks may win an unclean election. Its
// readers then wait at the gap, and health names it. Only an administrator gives the records up.

// gapNoticed is a little more than the time after which health reports trouble with the store.
const gapNoticed = 130 * time.Second

var gapReport = regexp.MustCompile(`to (\d+) of (\S+) are neither on the leader's disk nor in the store`)

// mayHaveGap reports whether an unclean election may have followed damage to a tiered partition.
func (r *run) mayHaveGap() bool {
	return get(r.history, func() bool {
		return r.history.damaged && slices.ContainsFunc(r.history.partitions, func(p *partition) bool {
			return p.unclean && p.topic.settings["remote.storage.enable"].everHad("true")
		})
	})
}

// trimPastGaps does what health advises about the gaps of a partition, until the run ends.
func (r *run) trimPastGaps(p *partition) {
	for r.sleep(5 * time.Second) {
		for _, m := range r.machines {
			for _, problem := range m.problems() {
				if gap := gapReport.FindStringSubmatch(problem.Means); gap != nil && gap[2] == p.String() {
					r.logf("node %d: %s", m.id, problem.Means)
					r.trimPast(p, number(gap[1])+1)
				}
			}
		}
	}
}

func (r *run) trimPast(p *partition, offset int64) {
	c := r.newClient()
	defer c.close()
	if err := c.deleteBefore(p, offset); errors.Is(err, kerr.PolicyViolation) {
		c.configure(p.topic, map[string]string{"cleanup.policy": "compact,delete"}) // for the next attempt
	}
}
