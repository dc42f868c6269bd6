package storage

import (
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"ottla/internal/base/vfs"
)

// afterReopening says for each field of a Log where its value comes from when a move opens the log
// again.
var afterReopening = map[string]string{
	"Log.initParts": `dir.fs dir.path dir.tp dir.logger dir.health dir.janitor segments.dir segments.config segments.cache segments.disk segments.epochs
		list.dir list.enabled unwritten.queue unwritten.dir unwritten.segments unwritten.durable unwritten.recoveryPoint epochs.dir epochs.durable
		remote.dir remote.config remote.extent compaction.dir compaction.extent compaction.truncations quarantine.dir quarantine.segments
		integrity.dir integrity.extent integrity.savesCorrupt producers.dir producers.extent producers.epochs producers.integrity producers.budget`,
	"the options, or the files": `home path name tp topicID movedTo logger config start durable recoveryPoint recovered foundFlushed binding dir.unsynced
		segments.Pointer segments.end segments.begun segments.jitter list.bases list.outdated epochs.unsaved epochs.saved epochs.lastSaved
		remote.marked compaction.compactedTo compaction.marks quarantine.listed producers.snapshotAt integrity.saved`,
	"Log.inherit": `integrity.state remote.start epochs.cache producers.reset producers.mu producers.txnEnd segments.arrivals`,
	"the replica": `quarantine.highWatermark mu.onDurable integrity.onChange awaited retiring`,
	"nowhere, and without it less is deleted or more is copied": `remote.copiedTo remote.mayCompact remote.compactTo compaction.leases request`,
	"nowhere: it is about a start, or about work in progress": `dir.appending dir.closed dir.gate heldBack flushing identifying swapping queued flushErr mu.Mutex
		segments.mu segments.truncations unwritten.queued unwritten.holdsAppenders epochs.recovering remote.mu compaction.mu compaction.purging
		integrity.changing integrity.saving integrity.repairs`,
}

// TestEveryFieldIsReopened: a new field needs a decision whether Log.inherit keeps it.
func TestEveryFieldIsReopened(t *testing.T) {
	var decided, found []string
	for _, names := range afterReopening {
		decided = append(decided, strings.Fields(names)...)
	}
	for f := range reflect.TypeFor[Log]().Fields() {
		if slices.Contains(decided, f.Name) || f.Type.Kind() != reflect.Struct {
			found = append(found, f.Name)
			continue
		}
		for inner := range f.Type.Fields() {
			found = append(found, f.Name+"."+inner.Name)
		}
	}
	slices.Sort(decided)
	if slices.Sort(found); !slices.Equal(found, decided) {
		t.Errorf("a Log has the fields\n%v\nand afterReopening has\n%v", found, decided)
	}
}

func TestMoveKeepsProducerReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to, _ := moving(t, newMem(t))
		l := tenBatches(t, from, "u", 7)
		end := l.End().Offset
		if err := l.SetProducerReset(ProducerReset{Epoch: l.Epochs().Latest() + 1, Offset: end}); err != nil {
			t.Fatal(err)
		}
		moved, err := beginMove(t, from, l, to).Finish(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if !moved.producers.isBeforeReset(end) {
			t.Error("the log has forgotten a reset that no batch follows yet")
		}
		closeClean(t, from)
		closeClean(t, to)
	})
}

// A truncation whose report found no room on a full disk is reported on the disk that the log moves
// to.
func TestMoveKeepsUnsavedTruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		from, to, _ := moving(t, fsys)
		l := tenBatches(t, from, "u", 7)
		fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpOpen && strings.HasPrefix(op.Path, "/data/a/u-0/ottla-truncated") {
				return syscall.ENOSPC
			}
			return nil
		})
		if err := l.TruncateTo(2); err != nil {
			t.Fatal(err)
		}
		if _, err := beginMove(t, from, l, to).Finish(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, reported := inQuarantine(t, fsys, "/data/b"); reported != "2-7" || len(to.Truncations()) != 1 {
			t.Errorf("the disk reports %q, and the directory %+v; want offsets 2-7", reported, to.Truncations())
		}
		closeClean(t, from)
		closeClean(t, to)
	})
}
