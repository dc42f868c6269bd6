package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math/rand/v2"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"ottla/internal/base/vfs"
)

// unfinished ends the name of a file that is being written. Listings leave it out.
const unfinished = ".unfinished"

// attemptDigits is the length of the random part of an unfinished file's name.
const attemptDigits = 16

// copySize is how much is copied to a file, and written to its disk, at a time. The directory may
// share a disk with the logs, whose commits would wait behind the sync of a whole object.
const copySize = 256 << 10

// A Directory is a [Store] in the files of a directory. It is made when the first object is.
type Directory struct {
	fs            vfs.FS
	root          string
	parentsSynced atomic.Bool
}

// NewDirectory returns the Store in the directory root. With a [vfs.Mem] it is a store in memory,
// for tests.
func NewDirectory(fsys vfs.FS, root string) *Directory {
	return &Directory{fs: fsys, root: filepath.Clean(root)}
}

func (d *Directory) path(name string) (string, error) {
	if !fs.ValidPath(name) || name == "." || strings.HasSuffix(name, unfinished) {
		return "", fmt.Errorf("%q is not a valid object name", name)
	}
	return filepath.Join(d.root, filepath.FromSlash(name)), nil
}

// Put implements [Store].
func (d *Directory) Put(ctx context.Context, name string, data io.ReaderAt, size int64) error {
	file, err := d.path(name)
	if err != nil {
		return err
	}
	for range putTries {
		if err = d.put(ctx, file, data, size); !errors.Is(err, fs.ErrNotExist) || ctx.Err() != nil {
			break
		}
	}
	return err
}

// putTries is how often Put begins anew because Delete has removed the directory, which was empty.
const putTries = 10

func (d *Directory) put(ctx context.Context, file string, data io.ReaderAt, size int64) error {
	if err := d.fs.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	// Other brokers may write the same object, so each attempt has a file of its own.
	temporary := fmt.Sprintf("%s.%0*x%s", file, attemptDigits, rand.Uint64(), unfinished)
	err := d.write(ctx, temporary, data, size)
	if err == nil {
		err = d.fs.Rename(temporary, file)
	}
	if err != nil {
		_ = d.fs.Remove(temporary) // it may not even have been made
		return err
	}
	for at := filepath.Dir(file); ; at = filepath.Dir(at) { // any of them may be new
		if err := d.fs.SyncDir(at); err != nil {
			return err
		}
		if at == d.root {
			d.syncParents()
			return nil
		}
	}
}

// syncParents makes the path to the store durable, since a Put may have made it.
func (d *Directory) syncParents() {
	for at := d.root; at != filepath.Dir(at) && !d.parentsSynced.Load(); at = filepath.Dir(at) {
		_ = d.fs.SyncDir(filepath.Dir(at)) // it may be closed to this user, or read-only
	}
	d.parentsSynced.Store(true)
}

func (d *Directory) write(ctx context.Context, file string, data io.ReaderAt, size int64) (err error) {
	f, err := d.fs.Create(file)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	buf := make([]byte, min(copySize, size))
	for off := int64(0); off < size; off += int64(len(buf)) {
		if err := ctx.Err(); err != nil {
			return err
		}
		buf = buf[:min(int64(len(buf)), size-off)]
		if n, err := data.ReadAt(buf, off); n < len(buf) {
			return cmp.Or(err, io.ErrUnexpectedEOF)
		}
		if _, err := f.WriteAt(buf, off); err != nil {
			return err
		}
		if off+copySize < size { // Sync writes the last piece
			if err := f.WriteOut(off, copySize); err != nil {
				return err
			}
		}
	}
	return f.Sync()
}

// Get implements [Store].
func (d *Directory) Get(ctx context.Context, name string, off, n int64) (io.ReadCloser, error) {
	file, err := d.path(name)
	if err != nil {
		return nil, err
	}
	f, err := d.fs.Open(file)
	if err != nil {
		return nil, err
	}
	return Exactly(&fileReader{ctx, f, io.NewSectionReader(f, off, n)}, n), nil
}

// A fileReader reads a part of a file until ctx ends.
type fileReader struct {
	ctx context.Context
	io.Closer
	part *io.SectionReader
}

func (r *fileReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.part.Read(p)
}

// List implements [Store].
func (d *Directory) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		dir, _ := path.Split(prefix)
		if info, err := d.fs.Stat(filepath.Join(d.root, filepath.FromSlash(dir))); err == nil && !info.IsDir() {
			return // the object has a name that goes on differently
		}
		d.list(ctx, dir, prefix, yield)
	}
}

// list yields the objects below a directory, whose name is empty or ends in a slash. It returns
// false if that is to be all.
func (d *Directory) list(ctx context.Context, dir, prefix string, yield func(Object, error) bool) bool {
	entries, err := d.fs.ReadDir(filepath.Join(d.root, filepath.FromSlash(dir)))
	if errors.Is(err, fs.ErrNotExist) {
		return true
	}
	if ctx.Err() != nil {
		yield(Object{}, ctx.Err())
		return false
	}
	if err != nil && len(dir) > len(prefix) { // such as lost+found
		return yield(Object{Name: dir}, err)
	}
	if err != nil {
		yield(Object{}, err)
		return false
	}
	names := make([]string, len(entries))
	for i, e := range entries {
		if names[i] = dir + e.Name(); e.IsDir() {
			names[i] += "/"
		}
	}
	slices.Sort(names) // a-b/c comes before a/c
	for _, name := range names {
		if strings.HasSuffix(name, "/") {
			if (strings.HasPrefix(name, prefix) || strings.HasPrefix(prefix, name)) && !d.list(ctx, name, prefix, yield) {
				return false
			}
			continue
		}
		if !strings.HasPrefix(name, prefix) || strings.HasSuffix(name, unfinished) {
			continue
		}
		info, err := d.fs.Stat(filepath.Join(d.root, filepath.FromSlash(name)))
		if errors.Is(err, fs.ErrNotExist) { // it was deleted meanwhile
			continue
		}
		o := Object{Name: name}
		if err == nil {
			o.Size, o.Modified = info.Size(), info.ModTime()
		}
		if !yield(o, err) {
			return false
		}
	}
	return true
}

// Delete implements [Store]. If the object is missing, it removes what interrupted Puts have left.
// It also removes directories that are empty then. The removal is durable: nothing would delete the
// object again.
func (d *Directory) Delete(ctx context.Context, name string) error {
	file, err := d.path(name)
	if err != nil {
		return err
	}
	if err = d.fs.Remove(file); errors.Is(err, fs.ErrNotExist) {
		err = d.removeUnfinished(file)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	dir := filepath.Dir(file)
	for dir != d.root && d.fs.Remove(dir) == nil {
		dir = filepath.Dir(dir)
	}
	return cmp.Or(d.syncNearest(dir), ctx.Err())
}

// removeUnfinished removes the unfinished files of an object. Those that an older release has left
// have no random part in their names.
func (d *Directory) removeUnfinished(file string) error {
	dir := filepath.Dir(file)
	entries, err := d.fs.ReadDir(dir)
	for _, e := range entries {
		rest, ok := strings.CutPrefix(e.Name(), filepath.Base(file))
		attempt, isUnfinished := strings.CutSuffix(rest, unfinished)
		if !ok || !isUnfinished || attempt != "" && (attempt[0] != '.' || len(attempt) != 1+attemptDigits) {
			continue
		}
		if err := d.fs.Remove(filepath.Join(dir, e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return err
}

// RemoveUnfinished implements [Cleaner]. A Put whose file it removes begins again.
func (d *Directory) RemoveUnfinished(ctx context.Context, prefix string, before time.Time) error {
	dir := filepath.Join(d.root, filepath.FromSlash(prefix))
	entries, err := d.fs.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() {
			if err = d.RemoveUnfinished(ctx, prefix+e.Name()+"/", before); errors.Is(err, fs.ErrPermission) {
				err = nil // It is another user's folder.
			}
		} else if strings.HasSuffix(e.Name(), unfinished) {
			err = d.removeIfOlder(filepath.Join(dir, e.Name()), before)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return cmp.Or(err, ctx.Err())
}

func (d *Directory) removeIfOlder(file string, before time.Time) error {
	info, err := d.fs.Stat(file)
	if err != nil || !info.ModTime().Before(before) {
		return err
	}
	return d.fs.Remove(file)
}

// syncNearest syncs a directory of the store, or if that is removed, the nearest one above it.
func (d *Directory) syncNearest(dir string) error {
	for ; ; dir = filepath.Dir(dir) {
		if err := d.fs.SyncDir(dir); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if dir == d.root {
			return nil
		}
	}
}
