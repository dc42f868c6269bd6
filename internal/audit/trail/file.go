package trail

import (
	"bytes"
	"errors"
	"io/fs"

	"ottla/internal/base/vfs"
)

// A file is the copy of a store on disk. It is open only during a call.
type file struct {
	fs   vfs.FS
	path string

	isRead bool // until then nothing is written, since that could replace entries
	// isAppendable says that the file exists, ends with a whole line at size, and has had no failed
	// sync. Otherwise the next write replaces it.
	isAppendable bool
	size         int64 // in bytes
	savedSeq     int64 // the file has the store's items up to this one
}

// read returns the items of the file's intact lines, and the number of the corrupt ones.
func (f *file) read(parse parser) (items []*item, corrupt int, err error) {
	lines, err := vfs.ReadFile(f.fs, f.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, 0, err
	}
	items, corrupt = decode(lines, parse)
	f.isRead, f.isAppendable, f.size = true, corrupt == 0 && bytes.HasSuffix(lines, []byte("\n")), int64(len(lines))
	return items, corrupt, nil
}

// canAppend reports whether lines can be added at size. Somebody may have moved or emptied the
// file, as logrotate does.
func (f *file) canAppend() bool {
	if !f.isAppendable {
		return false
	}
	info, err := f.fs.Stat(f.path)
	return err == nil && info.Size() == f.size
}

// append adds lines to the file, and syncs it.
func (f *file) append(lines []byte) error {
	out, err := f.fs.OpenReadWrite(f.path)
	if err != nil {
		return err
	}
	if _, err := out.WriteAt(lines, f.size); err != nil {
		// A full disk has no space for a second file, so the append is tried again.
		f.isAppendable = vfs.Full(err) && out.Truncate(f.size) == nil
		return errors.Join(err, out.Close())
	}
	if err := errors.Join(out.Sync(), out.Close()); err != nil {
		f.isAppendable = false
		return err
	}
	f.size += int64(len(lines))
	return nil
}

// replace replaces the file atomically.
func (f *file) replace(lines []byte) error {
	f.isAppendable = false
	// A temporary file whose sync has failed must not be synced again.
	if err := f.removeTemporary(); err != nil {
		return err
	}
	if err := vfs.WriteFileAtomic(f.fs, f.path, lines); err != nil {
		_ = f.removeTemporary() // to free its space; the next attempt reports a failure
		return err
	}
	f.isAppendable, f.size = true, int64(len(lines))
	return nil
}

func (f *file) removeTemporary() error {
	if err := f.fs.Remove(f.path + ".tmp"); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
