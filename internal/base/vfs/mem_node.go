package vfs

import (
	"errors"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

// sectorSize is the unit that a device writes whole. A power cut tears a write between two sectors.
const sectorSize = 512

// A node is a file or a directory. The mutex of its Mem guards it.
type node struct {
	dir      bool
	modified time.Time

	// Of a directory.
	entries  map[string]*node
	durable  map[string]*node // as of the last SyncDir
	unsynced [][]edit         // the steps from durable to entries, oldest first

	// Of a file. saved holds the old contents of each sector that changed since the last Sync, up
	// to the length synced. A crash puts them back, or keeps the new ones.
	data   []byte
	synced int64 // length as of the last Sync
	low    int64 // the shortest length since then
	saved  map[int64][]byte
	// dropped is like saved for the sectors that a failed Sync has given up. They are clean in the
	// page cache, and reach the disk only if they are written again.
	dropped map[int64][]byte
	// evicted has the pages that are not in the page cache. See mem_cache.go.
	evicted map[int64]bool
}

// An edit sets one entry of a directory, or removes it if n is nil. The edits of a step are atomic.
type edit struct {
	name string
	n    *node
}

func newDir() *node {
	return &node{dir: true, modified: time.Now(), entries: map[string]*node{}, durable: map[string]*node{}}
}

func (n *node) edit(step ...edit) {
	apply(n.entries, step)
	n.unsynced = append(n.unsynced, step)
	n.modified = time.Now()
}

func apply(entries map[string]*node, step []edit) {
	for _, e := range step {
		if e.n == nil {
			delete(entries, e.name)
			continue
		}
		entries[e.name] = e.n
	}
}

func (n *node) writeAt(b []byte, off int64) {
	if end := off + int64(len(b)); end > int64(len(n.data)) {
		n.resize(end)
	}
	n.save(off, off+int64(len(b)))
	copy(n.data[off:], b)
	n.modified = time.Now()
}

func (n *node) resize(size int64) {
	old := int64(len(n.data))
	n.save(min(old, size), max(old, size))
	n.low = min(n.low, size)
	n.modified = time.Now()
	if size <= old {
		n.data = n.data[:size]
		return
	}
	n.data = slices.Grow(n.data, int(size-old))[:size]
	clear(n.data[old:])
}

// save keeps the contents of the sectors in [from, to) as of the last Sync, unless
// it has them already.
func (n *node) save(from, to int64) {
	if n.saved == nil {
		n.saved = map[int64][]byte{}
	}
	for s := from / sectorSize; s*sectorSize < to; s++ {
		if _, changed := n.saved[s]; changed {
			continue
		}
		if old, ok := n.dropped[s]; ok {
			n.saved[s] = old
			delete(n.dropped, s)
			continue
		}
		start, end := s*sectorSize, min((s+1)*sectorSize, n.synced)
		if start < end {
			n.saved[s] = slices.Clone(n.data[start:end])
		} else {
			n.saved[s] = nil
		}
	}
}

func (n *node) sync() {
	n.synced = int64(len(n.data))
	n.low = n.synced
	n.saved = nil
}

// syncRange makes the sectors in bytes [from, to) durable, and the file's length up to there.
func (n *node) syncRange(from, to int64) {
	n.synced, n.low = max(n.synced, to), max(n.low, to)
	for s := from / sectorSize; s*sectorSize < to; s++ {
		delete(n.saved, s)
		delete(n.dropped, s)
	}
}

func (n *node) drop() {
	if n.dropped == nil {
		n.dropped = map[int64][]byte{}
	}
	maps.Copy(n.dropped, n.saved)
	n.saved = nil
}

// putSector replaces sector s of data, as far as data reaches, by old and then zeros.
func putSector(data []byte, s int64, old []byte) {
	sector := data[min(s*sectorSize, int64(len(data))):min((s+1)*sectorSize, int64(len(data)))]
	clear(sector)
	copy(sector, old)
}

func (n *node) size() uint64 {
	size := uint64(len(n.data))
	for _, child := range n.entries {
		size += child.size()
	}
	return size
}

func (n *node) info(name string) fs.FileInfo {
	return memInfo{name: name, size: int64(len(n.data)), dir: n.dir, modified: n.modified}
}

type memInfo struct {
	name     string
	size     int64
	dir      bool
	modified time.Time
}

func (i memInfo) Name() string       { return i.name }
func (i memInfo) Size() int64        { return i.size }
func (i memInfo) ModTime() time.Time { return i.modified }
func (i memInfo) IsDir() bool        { return i.dir }
func (i memInfo) Sys() any           { return nil }
func (i memInfo) Mode() fs.FileMode {
	if i.dir {
		return fs.ModeDir | 0o755
	}
	return 0o644
}

func asTorn(err error) (*TornError, bool) {
	var torn *TornError
	ok := errors.As(err, &torn)
	return torn, ok
}

// Crash returns a new file system, as a machine finds it after a power cut at this moment.
// Everything synced is there. Unsynced sectors of files, and the oldest unsynced changes of each
// directory, survive with probability keepUnsynced: 0 keeps nothing unsynced, and 1 keeps all, as a
// remount does. What a failed Sync has dropped never survives: see [ErrDropped]. No lock is held
// and no hook is set. The old file system goes on working, for goroutines that are still running.
// rng may be nil if keepUnsynced is 0 or 1.
func (m *Mem) Crash(keepUnsynced float64, rng *rand.Rand) *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := crash{keepUnsynced, rng, map[*node]*node{}}
	return &Mem{root: c.node(m.root), locked: map[string]bool{}, capacity: m.capacity}
}

type crash struct {
	keep float64
	rng  *rand.Rand
	done map[*node]*node // a node with two names stays one node
}

func (c *crash) kept() bool {
	return c.keep >= 1 || c.keep > 0 && c.rng.Float64() < c.keep
}

func (c *crash) node(n *node) *node {
	if after := c.done[n]; after != nil {
		return after
	}
	after := &node{dir: n.dir, modified: n.modified}
	c.done[n] = after
	if !n.dir {
		after.data = c.contents(n)
		after.sync()
		return after
	}
	entries := maps.Clone(n.durable)
	for _, step := range n.unsynced { // a journal is replayed up to some change
		if !c.kept() {
			break
		}
		apply(entries, step)
	}
	after.entries = make(map[string]*node, len(entries))
	for _, name := range slices.Sorted(maps.Keys(entries)) { // the same draws for one seed
		after.entries[name] = c.node(entries[name])
	}
	after.durable = maps.Clone(after.entries)
	return after
}

func (c *crash) contents(n *node) []byte {
	data := make([]byte, max(n.synced, int64(len(n.data))))
	copy(data, n.data)
	for s, old := range n.dropped {
		putSector(data, s, old)
	}
	if c.keep >= 1 {
		return data[:len(n.data)]
	}
	size := n.synced
	if n.low < n.synced && c.kept() {
		size = n.low
	}
	for _, s := range slices.Sorted(maps.Keys(n.saved)) {
		start := s * sectorSize
		if start >= int64(len(data)) {
			continue // written and cut off again, with no sync in between
		}
		end := min(start+sectorSize, int64(len(data)))
		if c.kept() && start < int64(len(n.data)) {
			size = max(size, min(end, int64(len(n.data))))
			continue
		}
		putSector(data, s, n.saved[s])
	}
	return data[:size]
}

// Kill returns a new file system, as the next process finds it if this one is killed at this
// moment. Everything is there, and a later [Mem.Crash] can still lose what was not synced. Locks,
// the hook and the old file system are as after Crash.
func (m *Mem) Kill() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &Mem{root: clones{}.node(m.root), locked: map[string]bool{}, capacity: m.capacity}
}

// clones has the copy of each node, so that a node with two names stays one node.
type clones map[*node]*node

func (c clones) node(n *node) *node {
	if n == nil || c[n] != nil {
		return c[n]
	}
	clone := *n
	c[n] = &clone
	clone.data, clone.saved = slices.Clone(n.data), maps.Clone(n.saved) // saved sectors never change
	clone.dropped, clone.evicted = maps.Clone(n.dropped), maps.Clone(n.evicted)
	clone.entries, clone.durable, clone.unsynced = c.entries(n.entries), c.entries(n.durable), nil
	for _, step := range n.unsynced {
		step = slices.Clone(step)
		for i := range step {
			step[i].n = c.node(step[i].n)
		}
		clone.unsynced = append(clone.unsynced, step)
	}
	return &clone
}

func (c clones) entries(entries map[string]*node) map[string]*node {
	entries = maps.Clone(entries)
	for name, n := range entries {
		entries[name] = c.node(n)
	}
	return entries
}

// Flip inverts the bits of mask in one byte of a file, as a failing disk does: no hook sees it, and
// no crash undoes it.
func (m *Mem) Flip(name string, off int64, mask byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.lookupLocked(split(name))
	if err == nil && (off < 0 || off >= int64(len(n.data))) {
		err = fs.ErrInvalid
	}
	if err != nil {
		return m.fail(OpWrite, name, err)
	}
	n.data[off] ^= mask
	for _, old := range []map[int64][]byte{n.saved, n.dropped} {
		if b := old[off/sectorSize]; off%sectorSize < int64(len(b)) {
			old[off/sectorSize] = slices.Clone(b)
			old[off/sectorSize][off%sectorSize] ^= mask
		}
	}
	return nil
}
