package storage

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"path/filepath"

	"ottla/internal/base/vfs"
)

// ballastFile, beside the metadata log, has no content of any meaning. It is ours, and ignored by
// Apache.
const ballastFile = "ottla-ballast"

const (
	// maxBallast is enough metadata for a start and about an hour of an idle cluster; bytes.
	maxBallast = 1 << 20
	// ballastStep is how many bytes are released at a time. Other writers may take what the
	// metadata does not use at once, so they get little.
	ballastStep = 32 << 10
)

// A Ballast is a file that holds disk space for the metadata log, against other programs that fill
// the disk. Without metadata no deletion can be confirmed, so a full disk would stay full. It may
// be used by many goroutines.
type Ballast struct {
	fs       vfs.FS
	dir      string
	changing chan struct{} // one slot, held over file calls
	whole    bool          // guarded by changing
}

// NewBallast returns the ballast of the log directory that holds the metadata log. It does not
// touch the disk.
func NewBallast(fsys vfs.FS, dir string) *Ballast {
	return &Ballast{fs: fsys, dir: dir, changing: make(chan struct{}, 1)}
}

func (b *Ballast) path() string { return filepath.Join(b.dir, ballastFile) }

// Release frees a part of the ballast, and reports whether there was any.
func (b *Ballast) Release() bool {
	b.changing <- struct{}{}
	defer func() { <-b.changing }()
	info, err := b.fs.Stat(b.path())
	if err != nil {
		return false
	}
	b.whole = false
	if left := info.Size() - ballastStep; left > 0 && b.truncate(left) == nil {
		return true
	}
	return b.fs.Remove(b.path()) == nil // a copy-on-write file system may need space to truncate
}

func (b *Ballast) truncate(size int64) error {
	f, err := b.fs.OpenReadWrite(b.path())
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Close())
}

// Fill makes the ballast whole, if the disk has twice the space for that. Its size is half of the
// reserve, and maxBallast at most. The file is not synced: a crash can only shorten it.
func (b *Ballast) Fill(ctx context.Context, c SpaceConfig) error {
	select {
	case b.changing <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-b.changing }()
	if b.whole {
		return nil
	}
	total, free, err := b.fs.Space(b.dir)
	if err != nil {
		return err
	}
	want, has := min(c.ReserveOn(total)/2, maxBallast), int64(0)
	if info, err := b.fs.Stat(b.path()); err == nil {
		has = info.Size()
	}
	if b.whole = has >= want; b.whole || int64(free) < 2*want-has {
		return nil
	}
	f, err := b.fs.OpenReadWrite(b.path())
	if err != nil {
		return err
	}
	noise := rand.NewChaCha8([32]byte{}) // zeros take no space on a file system that compresses
	_, err = io.CopyN(io.NewOffsetWriter(f, has), noise, want-has)
	err = errors.Join(err, f.Close())
	b.whole = err == nil
	return err
}
