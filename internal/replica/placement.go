package replica

import (
	"cmp"
	"path/filepath"
	"sync"

	"ottla/internal/base/topicpartition"
	"ottla/internal/metadata"
	"ottla/internal/storage"
)

// placement decides which log directory holds each replica. It places new replicas, settles moves
// after a start (move.go), and notices replicas whose directory is gone (vanished.go).
type placement struct {
	set    *Set
	dirs   []*directory  // never changes
	moving chan struct{} // a slot for each replica that may move at the same time

	mu        sync.Mutex
	preferred map[topicpartition.ByName]*directory
}

func newPlacement(s *Set) *placement {
	pl := &placement{
		set:       s,
		moving:    make(chan struct{}, cmp.Or(s.o.Moves, len(s.o.Dirs), 1)),
		preferred: map[topicpartition.ByName]*directory{},
	}
	for _, d := range s.o.Dirs {
		pl.dirs = append(pl.dirs, newDirectory(s, d))
	}
	return pl
}

// place chooses the directory of a new replica: the one that holds it, the one that the metadata
// names, or else the one with the fewest replicas of those that have room and are not cordoned. If
// two hold it, the metadata decides between them, and otherwise the later log end does. A replica
// that may be in a directory that failed is placed there, offline: recreated elsewhere, it would
// have lost its records. So is one that was moving when the last process ended, as the metadata
// names the new directory before it is there.
func (pl *placement) place(c metadata.TopicChange, pc metadata.PartitionChange, first bool) *directory {
	tp := topicpartition.ByName{Topic: c.Name(), Partition: pc.ID}
	assigned, _ := pc.New.Directory(pl.set.nodeID)
	var holds, named, failed, fewest *directory
	var held *storage.Log // in holds
	for _, d := range pl.dirs {
		if d.id == assigned {
			named = d
		}
		log := d.unclaimedLog(tp, c.ID())
		if log != nil && (holds == nil || d == named || holds != named && endsLater(log, held)) {
			holds, held = d, log
		}
		if d.failure.Load() != nil {
			failed = d
		} else if fewest == nil || d.goesBefore(fewest) {
			fewest = d
		}
	}
	if failed != nil && !first && fewest != nil {
		failed = nil
	}
	if failed != nil && named != nil && named.awaited(tp, c.ID()) {
		named = nil
	}
	chosen := cmp.Or(holds, pl.takePreferred(tp), named, failed, fewest)
	chosen.count.Add(1)
	return chosen
}

// endsLater reports whether a ends in a newer leader epoch than b, or further on in the same.
func endsLater(a, b *storage.Log) bool {
	return cmp.Or(cmp.Compare(a.Epochs().Latest(), b.Epochs().Latest()), cmp.Compare(a.End().Offset, b.End().Offset)) > 0
}

func (pl *placement) dirAt(path string) (*directory, error) {
	for _, d := range pl.dirs {
		if at, err := filepath.Abs(d.path); err != nil || at != filepath.Clean(path) {
			continue
		}
		if failure := d.failure.Load(); failure != nil {
			return nil, &OfflineError{Dir: d.path, Err: *failure}
		}
		return d, nil
	}
	return nil, ErrUnknownDir
}

// prefer names the directory for a replica that is not here yet.
func (pl *placement) prefer(tp topicpartition.ByName, d *directory) {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	pl.preferred[tp] = d
}

// takePreferred returns the directory that prefer has named, or nil if there is none that works.
func (pl *placement) takePreferred(tp topicpartition.ByName) *directory {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	d := pl.preferred[tp]
	delete(pl.preferred, tp)
	if d != nil && d.failure.Load() != nil {
		return nil
	}
	return d
}
