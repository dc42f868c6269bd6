package grouplag

import (
	"slices"
	"testing"
	"time"

	"ottla/internal/protocol"
)

// A stopped group has not caught up if a partition without a commit has records, as a new one may.
func TestTotalWithoutACommit(t *testing.T) {
	read := Position{Committed: 5, Backlog: &protocol.Backlog{First: 5, End: 5}}
	behind := Position{Committed: 2, Backlog: &protocol.Backlog{First: 2, End: 5, Records: 3, AgeMs: 1000}}
	unattended := Position{Committed: NoCommit, End: 9, NoMembers: true}
	for name, x := range map[string]struct {
		positions []Position
		records   int64
		age       time.Duration
		estimated bool
	}{
		"with members":    {positions: []Position{read, {Committed: NoCommit, End: 9}}},
		"without records": {positions: []Position{read, {Committed: NoCommit, Start: 9, End: 9, NoMembers: true}}},
		"stopped":         {[]Position{read, unattended}, -1, -1, false},
		"stopped, behind": {[]Position{read, unattended, behind}, 3, time.Second, true},
		"no commit":       {[]Position{{Committed: NoCommit, End: 9}}, -1, -1, false},
	} {
		for range 2 {
			total := NoTotal()
			for _, p := range x.positions {
				total.Add(p.Lag().Total())
			}
			if total.Records != x.records || total.Age != x.age || total.RecordsEstimated != x.estimated {
				t.Errorf("%s: %+v", name, total)
			}
			slices.Reverse(x.positions)
		}
	}
}
