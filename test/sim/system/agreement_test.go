//go:build slow

package system

import (
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/producerstate"
	"ottla/internal/storage/segment"
)

// A replica may have a wrong log for only a few seconds, until retention or compaction removes the
// evidence. A reader meets that only if the replica leads just then. So the test looks at each
// segment once: when a replica deletes it, or when the run ends. A replica deletes only committed
// segments, since a truncation quarantines them. All replicas must agree on these:
//
//   - They have the same batch at an offset.
//   - None has a transaction open across a marker that another one has.

// A committedSegment is what a replica had in a segment below its high watermark.
type committedSegment struct {
	file    flippedFile
	node    int32
	seen    time.Time
	deleted bool                    // else it remains at the end of the run
	open    []storage.ProducerState // the transactions in the snapshot at its base
	batches []record.Header
	known   integrity.State // what the replica reported as missing: a repair replaces such a segment
}

// A flippedFile names a file of a node, in whichever of its log directories.
type flippedFile struct {
	node            int32
	partition, name string
}

func fileOf(node int32, name string) flippedFile {
	return flippedFile{node, path.Base(path.Dir(name)), path.Base(name)}
}

// A watchedDisk shows each segment to an observer before a node deletes it.
type watchedDisk struct {
	*vfs.Mem
	machine *machine
}

func (d watchedDisk) Rename(from, to string) error {
	m := d.machine
	if strings.HasSuffix(to, segment.LogSuffix+".deleted") {
		if _, truncated := m.unquarantined.LoadAndDelete(from); !truncated {
			m.cluster.sawSegment(m.id, d.Mem, from, true)
		}
	}
	err := d.Mem.Rename(strings.Clone(from), strings.Clone(to))
	if err != nil && storage.IsQuarantined(path.Base(to)) {
		m.unquarantined.Store(from, true)
	}
	if err == nil {
		m.renameUnsynced(from, to)
	}
	return err
}

// The disk keeps the names of a directory's changes until that is synced, which a cache never is.
// It gets copies, so that measure does not take them for the node's memory.

func (d watchedDisk) Create(name string) (vfs.File, error) {
	if err := d.machine.injectedError(d.Mem, opCreate, name); err != nil {
		return nil, &fs.PathError{Op: string(opCreate), Path: name, Err: err}
	}
	return d.mayHang(d.Mem.Create(strings.Clone(name)))
}

func (d watchedDisk) Remove(name string) error { return d.Mem.Remove(strings.Clone(name)) }

// Space saves a disk without faults from adding up its files, which a node asks for each second.
func (d watchedDisk) Space(dir string) (total, free uint64, err error) {
	d.machine.mu.Lock()
	sound := d.machine.faults == machineFaults{lastFull: d.machine.faults.lastFull} && d.machine.disk == d.Mem
	d.machine.mu.Unlock()
	if sound {
		return 1 << 40, 1 << 40, nil
	}
	return d.Mem.Space(dir)
}

// sawSegment adds a committed segment to the history, if it is of one of the plan's topics. A file
// that cannot be read counts as empty.
func (r *run) sawSegment(node int32, disk *vfs.Mem, name string, deleted bool) {
	read := func(name string) []byte {
		data, _ := vfs.ReadFile(disk, name)
		return data
	}
	dir := path.Dir(name)
	identity := string(read(path.Join(dir, "partition.metadata")))
	partitions := r.history.livePartitions()
	i := slices.IndexFunc(partitions, func(p *partition) bool {
		return path.Base(dir) == p.String() && strings.Contains(identity, uuid.UUID(p.topicID).String())
	})
	if i < 0 {
		return
	}
	s := committedSegment{file: fileOf(node, name), node: node, seen: time.Now(), deleted: deleted}
	s.open, _ = producerstate.OpenTxns(read(strings.TrimSuffix(name, segment.LogSuffix) + segment.SnapshotSuffix)) // there need not be one
	for _, batch := range intactBatches(read(name)) {
		h, _ := record.ParseHeader(batch) // it is intact
		s.batches = append(s.batches, h)
	}
	files, _ := disk.ReadDir(dir)
	for _, f := range files {
		s.known.Load(f.Name())
	}
	r.history.update(func() { partitions[i].segments = append(partitions[i].segments, s) })
}

// seeRemainingSegments adds the segments on all disks to the history. Each replica is in sync.
func (r *run) seeRemainingSegments() { r.seeSegments(func(string) bool { return true }) }

// seeSegments adds the segments of some partitions to the history. wanted gets a name like "a-0".
func (r *run) seeSegments(wanted func(partition string) bool) {
	for _, m := range r.machines[:r.brokers] {
		disk := m.snapshot()
		for _, f := range filesBelow(disk, "/") {
			if strings.HasSuffix(f.path, segment.LogSuffix) && wanted(path.Base(path.Dir(f.path))) {
				r.sawSegment(m.id, disk, f.path, false)
			}
		}
	}
}

// checkAgreement compares the committed segments of a partition's replicas. It leaves out a file in
// which a bit was flipped: that is repaired only once somebody reads it. No copy may have the flip,
// unless it is in the leader epoch of a last batch. The readings compare that batch's records.
func (h *history) checkAgreement(p *partition) *violation {
	if h.beyondBudget || p.unclean || p.deleted {
		return nil
	}
	segments := slices.DeleteFunc(slices.Clone(p.segments), func(s committedSegment) bool {
		return !s.seen.After(h.lastVolatileLoss) || slices.Contains(h.flipped, s.file)
	})
	type origin struct{ node, epoch int32 }
	origins, markers := map[int64]origin{}, map[int64][]int64{} // by offset, and by producer id
	for _, s := range segments {
		for _, b := range s.batches {
			other, known := origins[b.BaseOffset]
			if known && other.epoch != b.LeaderEpoch && !slices.Contains(p.corruptEpochs, b.BaseOffset) {
				return violationf("diverged", "at offset %d of %v, node %d has kept a batch of leader epoch %d, and node %d one of epoch %d",
					b.BaseOffset, p, other.node, other.epoch, s.node, b.LeaderEpoch)
			}
			// A mirror that lags may get a marker's batch only after compaction has emptied it. A
			// marker on one node may be that of a replaced leader, whose successor has lagged.
			counts := !known
			if p.mirrored != nil && p.mirrored.mayMissMarkers() {
				counts = known && other.node != s.node
			}
			if counts && b.Attributes.Control() && (b.Count > 0 || p.mirrored == nil) {
				markers[b.ProducerID] = append(markers[b.ProducerID], b.BaseOffset)
			}
			origins[b.BaseOffset] = origin{s.node, b.LeaderEpoch}
		}
	}
	for _, s := range segments {
		if v := s.checkMarkers(p, markers); v != nil {
			return v
		}
	}
	return nil
}

// checkMarkers finds a transaction that stays open in a segment beyond its marker. markers are the
// offsets of those that any replica had, by producer id.
func (s committedSegment) checkMarkers(p *partition, markers map[int64][]int64) *violation {
	open := map[int64]int64{} // the first offset, by producer id
	for _, txn := range s.open {
		open[txn.ProducerID] = txn.CurrentTxnStartOffset
	}
	// A repair leaves a gap below the log start, at which the replica ends the open transactions.
	base, _, _ := segment.ParseName(s.file.name)
	isKnownGap := func(at int64) bool {
		interrupts := func(r integrity.Range) bool { return r.Interrupts && r.Overlaps(at, at+1) }
		return s.known.Lacks(at, at+1) || at >= base && slices.ContainsFunc(s.known.Ended, interrupts)
	}
	for _, b := range s.batches {
		for id, first := range open {
			isMissed := func(at int64) bool { return first < at && at < b.BaseOffset && !isKnownGap(at) }
			if i := slices.IndexFunc(markers[id], isMissed); i >= 0 {
				return violationf("marker-missed", "node %d has the transaction from offset %d of %v open at offset %d, but its marker is at offset %d",
					s.node, first, p, b.BaseOffset, markers[id][i])
			}
		}
		if _, isOpen := open[b.ProducerID]; b.Attributes.Control() {
			delete(open, b.ProducerID)
		} else if b.Attributes.Transactional() && !isOpen {
			open[b.ProducerID] = b.BaseOffset
		}
	}
	return nil
}
