// Package secretfile writes files that only their owner can read. After a crash such a file is
// whole, or as it was before.
package secretfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"ottla/internal/base/vfs"
)

// Create writes a new file. If the path exists, it returns [fs.ErrExist] and changes nothing. Of
// concurrent calls for one path, only one succeeds. The file system must support hard links.
func Create(path string, data []byte) error {
	return write(path, bytes.NewReader(data), renameExclusive)
}

// Replace writes a file, whether it exists or not.
func Replace(path string, data []byte) error {
	return write(path, bytes.NewReader(data), os.Rename)
}

// write syncs the contents to a temporary file, and then has rename move that to path.
func write(path string, contents io.Reader, rename func(from, to string) error) error {
	dir := filepath.Dir(path)
	tmp, err := os.CreateTemp(dir, ".ottla-*.tmp") // with mode 0600
	if err != nil {
		return err
	}
	_, err = io.Copy(tmp, contents)
	if err = errors.Join(err, tmp.Sync(), tmp.Close()); err == nil {
		err = rename(tmp.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(tmp.Name()))
	}
	return vfs.OS.SyncDir(dir)
}

// renameExclusive renames a file unless the new name exists. Unlike rename(2), link(2) checks that
// atomically.
func renameExclusive(from, to string) error {
	err := os.Link(from, to)
	if errors.Is(err, fs.ErrExist) {
		return fs.ErrExist
	}
	if err != nil {
		return fmt.Errorf("%w (the file system must support hard links, which FAT and mounted buckets do not; write to a local disk, then copy the file)", err)
	}
	return os.Remove(from)
}

// Restrict leaves only its owner's access to the regular file that w is, as after a shell's
// redirection. It does nothing to a terminal, a pipe or any other writer.
func Restrict(w io.Writer) error {
	f, ok := w.(*os.File)
	if !ok {
		return nil
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Mode().Perm()&0o077 == 0 {
		return err
	}
	return f.Chmod(info.Mode().Perm() &^ 0o077)
}
