package replica

import (
	"testing"
	"testing/synctest"

	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// Only an intact member is known to have the acknowledged records on its disk. Any other replica
// takes part in a leader recovery once it has synced its log.
func TestUnsyncedLogIsNotReported(t *testing.T) {
	for name, c := range map[string]struct {
		edit       func(*records.PartitionChangeRecord)
		incomplete bool
		waits      bool
	}{
		"outsider":          {edit: asOutsider, waits: true},
		"incomplete member": {edit: inLastKnownELR, incomplete: true, waits: true},
		"intact member":     {edit: inLastKnownELR},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := newStuckDisk()
				f, l := followAgain(t, disk, c.edit)
				defer f.close(false)
				<-l.asked
				if c.incomplete {
					f.ok(f.ready(topicA).view.Load().log.IntegrityKeeper().MarkIncomplete())
				}
				l.answer(5, sends(0, "x"))
				synctest.Wait()
				f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader, r.ISR = metadata.NoLeader, []int32{} }))
				f.ready(topicA)
				if ends, opening := f.set.LogEnds(); opening != c.waits || (len(ends) == 0) != c.waits {
					t.Errorf("before the sync the reports are %+v, and more are due: %v", ends, opening)
				}
				close(disk.released)
				synctest.Wait()
				if ends, _ := f.set.LogEnds(); len(ends) != 1 || ends[0].EndOffset != 1 {
					t.Errorf("after the sync the reports are %+v, want a log that ends at 1", ends)
				}
			})
		})
	}
}
