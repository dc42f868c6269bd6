package status

import (
	"slices"
	"time"

	"ottla/internal/base/duty"
)

// stalledDuties returns the work of this node that stands still. serving says that it has a broker
// that is running. Any other node only owes the calls to its disks.
func (r *Reporter) stalledDuties(serving bool) []duty.State {
	var due []duty.Work
	for _, d := range r.dirs.All() {
		if d.Err() == nil {
			due = append(due, r.dirs.Files(d.Path()).Due()...)
		}
	}
	if serving {
		due = append(due, r.brokerDuties()...)
	}
	return r.duties.Stalled(due, time.Now())
}

func (r *Reporter) brokerDuties() []duty.Work {
	due := slices.Concat(r.Replicas.Due(r.view.Config().Duration("transaction.max.timeout.ms")),
		r.Transactions.Due(), r.Queues.Due(), r.Mirrors.Due(), r.Tables.Due())
	for _, d := range r.dirs.Data() {
		if d.Err() == nil {
			due = append(due, d.Due()...)
		}
	}
	if r.Remote != nil {
		due = append(due, r.Remote.Tier.Due()...)
	}
	return due
}
