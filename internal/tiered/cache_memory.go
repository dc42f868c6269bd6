package tiered

import (
	"errors"
	"io"
	"sync"

	"ottla/internal/base/vfs"
)

// A memoryFile has the bytes of an extent for which no disk has space. It only grows at its end,
// until it is freed. It may be used by many goroutines.
type memoryFile struct {
	capacity int64 // bytes that will be written

	mu    sync.RWMutex
	bytes []byte
	freed bool
}

// free drops the bytes, also if handles are open. Their reads and writes fail with ErrNotCached.
func (m *memoryFile) free() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.bytes, m.freed = nil, true
}

// ReadAt implements [vfs.File].
func (m *memoryFile) ReadAt(b []byte, off int64) (int, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.freed {
		return 0, ErrNotCached
	}
	n := copy(b, m.bytes[min(off, int64(len(m.bytes))):])
	if n < len(b) {
		return n, io.EOF
	}
	return n, nil
}

// WriteAt implements [vfs.File], for appends only.
func (m *memoryFile) WriteAt(b []byte, off int64) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.freed:
		return 0, ErrNotCached
	case off != int64(len(m.bytes)):
		return 0, errors.ErrUnsupported
	case m.bytes == nil:
		m.bytes = make([]byte, 0, m.capacity)
	}
	m.bytes = append(m.bytes, b...)
	return len(b), nil
}

// Size implements [vfs.File].
func (m *memoryFile) Size() (int64, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return int64(len(m.bytes)), nil
}

// SendTo implements [vfs.File]. It copies, so that a blocked connection keeps no freed bytes alive.
func (m *memoryFile) SendTo(w io.Writer, off, n int64) (int64, error) {
	sent, err := io.CopyN(w, io.NewSectionReader(m, off, n), n)
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return sent, err
}

// A memoryHandle is an open cacheFile in memory.
type memoryHandle struct {
	*memoryFile
	f *cacheFile
}

// Close implements [vfs.File].
func (h memoryHandle) Close() error {
	h.f.unref()
	return nil
}

// The rest of [vfs.File] concerns a disk or changes written bytes.

func (memoryHandle) Name() string                     { return "cached remote records" }
func (memoryHandle) Cached(int64, int64) bool         { return true }
func (memoryHandle) DisableReadAhead()                {}
func (memoryHandle) Prefetch(int64, int64)            {}
func (memoryHandle) Forget(int64, int64)              {}
func (memoryHandle) Sync() error                      { return errors.ErrUnsupported }
func (memoryHandle) WriteOut(int64, int64) error      { return errors.ErrUnsupported }
func (memoryHandle) StartWriteOut(int64, int64) error { return errors.ErrUnsupported }
func (memoryHandle) AwaitWriteOut(int64, int64) error { return errors.ErrUnsupported }
func (memoryHandle) Truncate(int64) error             { return errors.ErrUnsupported }
func (memoryHandle) Overwrite([]byte, int64) error    { return errors.ErrUnsupported }
func (memoryHandle) Map() (vfs.Mapping, error)        { return nil, errors.ErrUnsupported }
