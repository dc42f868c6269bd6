package health

import (
	"cmp"
	"fmt"
	"path/filepath"

	"ottla/internal/base/quote"
)

// A CorruptRange is records that a replica on the node's broker cannot read.
type CorruptRange struct {
	Path     string // of the partition's directory
	From, To int64  // offsets [From, To)
	// Lost says that no replica and no object store has an intact copy. Otherwise a repair may
	// follow.
	Lost bool
}

// ofCorruptRanges returns one problem for the ranges that are lost, and one for the others.
func (f *Facts) ofCorruptRanges() (out []Problem) {
	names, first := map[bool][]string{}, map[bool]string{} // by Lost
	for _, r := range f.Corrupt {
		names[r.Lost] = append(names[r.Lost], fmt.Sprintf("%s (offsets %d to %d)", filepath.Base(r.Path), r.From, r.To-1))
		first[r.Lost] = cmp.Or(first[r.Lost], r.Path)
	}
	if lost := names[true]; len(lost) > 0 {
		out = append(out, Problem{
			Kind: CorruptRecords, Severity: Critical, OfNode: true, Path: brokersPage, subject: "lost", What: fmt.Sprintf("Broker %d has lost records", f.Node),
			Means: fmt.Sprintf("No replica and no object store has an intact copy of %s, and consumers skip them. Check the disk. "+
				"This is reported until retention deletes them, or `ottla log accept-loss %s` accepts the loss.", list(lost, len(lost)), quote.Words(first[true])),
		})
	}
	if pending := names[false]; len(pending) > 0 {
		out = append(out, Problem{
			Kind: CorruptRecords, Severity: Warning, OfNode: true, Path: brokersPage, What: fmt.Sprintf("Broker %d has missing or corrupt records", f.Node),
			Means: fmt.Sprintf("Its readers stop at %s until another replica or the object store supplies an intact copy. Check the disk. "+
				"If this lasts, start the brokers that are down; this broker's log says what the repair waits for.", list(pending, len(pending))),
		})
	}
	return out
}
