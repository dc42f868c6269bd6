package cli

import (
	"maps"
	"slices"
	"strings"

	"ottla/internal/admin/query"
	"ottla/internal/base/humanize"
	"ottla/internal/base/topicpartition"
)

// readsCommitted reports whether `consume` leaves out the records of aborted and open transactions.
// It does unless the client properties choose another isolation level, and no flag overrides that.
func (a *app) readsCommitted(flag bool) (bool, error) {
	c, err := a.clientConfig()
	if err != nil {
		return false, err
	}
	return flag || !strings.EqualFold(c.Get("isolation.level"), "read_uncommitted"), nil
}

// noteOpenTransactions names the partitions whose range an open transaction has ended early.
func (a *app) noteOpenTransactions(ranges query.Ranges) {
	for _, tp := range slices.SortedFunc(maps.Keys(ranges), topicpartition.ByName.Compare) {
		if r := ranges[tp]; r.HeldBack > 0 {
			a.note("%s-%d: an open transaction ends the range at offset %d, %s early (see: ottla txn list; to read on: -X isolation.level=read_uncommitted)",
				tp.Topic, tp.Partition, r.LastStable, humanize.Plural(r.HeldBack, "offset"))
		}
	}
}
