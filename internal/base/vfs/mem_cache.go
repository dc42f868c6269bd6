package vfs

// A Mem has all files in its page cache, unless it is told otherwise. Only Prefetch brings a page
// back, and a read needs none. So a hook sees what a reader would have waited for.

// pageBytes is the unit of the page cache.
const pageBytes = 4 << 10

// DropCaches evicts all files from the page cache, as memory pressure does.
func (m *Mem) DropCaches() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.root.evict(0, 0)
}

// evict drops the pages of n bytes from off, or of all files below a directory. With length 0 it
// drops those up to the end. Where a failed Sync has left them, reads get the disk's bytes again.
func (n *node) evict(off, length int64) {
	for _, child := range n.entries {
		child.evict(0, 0)
	}
	end := int64(len(n.data))
	if length > 0 {
		end = min(end, off+length)
	}
	for page := off / pageBytes; page*pageBytes < end; page++ {
		if n.evicted == nil {
			n.evicted = map[int64]bool{}
		}
		n.evicted[page] = true
	}
	for s, old := range n.dropped {
		if page := s * sectorSize / pageBytes; page >= off/pageBytes && page*pageBytes < end {
			putSector(n.data, s, old)
		}
	}
}

// DisableReadAhead does nothing: a Mem has none.
func (*memFile) DisableReadAhead() {}

// Cached implements [File].
func (f *memFile) Cached(off, n int64) bool {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	for page := off / pageBytes; len(f.n.evicted) > 0 && page*pageBytes < off+n; page++ {
		if f.n.evicted[page] {
			return false
		}
	}
	return true
}

// Prefetch implements [File].
func (f *memFile) Prefetch(off, n int64) {
	if f.lock(OpPrefetch, off, int(n), false) != nil {
		return
	}
	defer f.m.mu.Unlock()
	for page := off / pageBytes; page*pageBytes < off+n; page++ {
		delete(f.n.evicted, page)
	}
}

// Forget implements [File].
func (f *memFile) Forget(off, n int64) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	f.n.evict(off, n)
}

// WriteOut only calls the hook: written bytes are not durable before the next Sync.
func (f *memFile) WriteOut(off, n int64) error {
	return f.m.hook(OpWriteback, f.name, off, int(n))
}

func (f *memFile) StartWriteOut(_, _ int64) error { return nil }

func (f *memFile) AwaitWriteOut(off, n int64) error { return f.WriteOut(off, n) }
