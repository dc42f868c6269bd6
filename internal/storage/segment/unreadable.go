package segment

import (
	"syscall"

	"ottla/internal/base/errno"
	"ottla/internal/base/vfs"
)

// A disk may have sectors that it cannot read any more. Nobody passes over them as over corruption,
// since the next try may succeed. But another replica may have the records, and what is on other
// sectors can be read.

// Unreadable reports whether err says that the disk could not read something.
func Unreadable(err error) bool { return errno.Is(err, syscall.EIO) }

// NoteRead takes the error of who read the file. If the disk could not, the next readers are given
// only what was seen to be readable: an answer that has begun cannot say what is wrong any more.
func (s *Segment) NoteRead(err error) {
	if Unreadable(err) {
		s.doubted.Store(true)
	}
}

// page is what the system reads of a file at once: what is on other pages can be read.
const page = 4 << 10

// Readable returns how many of the n bytes from pos on can be read. If that does not include the
// first batch, which has first bytes, it returns the disk's error.
func (p *Pin) Readable(pos, n, first int64) (int64, error) {
	if !p.Segment().doubted.Load() {
		return n, nil
	}
	buf := make([]byte, page)
	for at := int64(0); at < n; at += page {
		if _, err := p.File().ReadAt(buf[:min(n-at, page)], pos+at); err != nil && at < first {
			return 0, err
		} else if err != nil {
			return at, nil
		}
	}
	return n, nil
}

// Overlook returns file as one that reads as zeros where the disk cannot read. So the batches there
// count as damaged, and all others can be found.
func Overlook(file vfs.File) vfs.File { return overlooking{file} }

type overlooking struct{ vfs.File }

func (f overlooking) ReadAt(b []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(b, off)
	if !Unreadable(err) {
		return n, err
	}
	for n = 0; n < len(b); {
		at := off + int64(n)
		part := b[n:min(int64(len(b)), int64(n)+page-at%page)]
		if _, err := f.File.ReadAt(part, at); Unreadable(err) {
			clear(part)
		} else if err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}
