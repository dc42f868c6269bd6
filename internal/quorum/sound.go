package quorum

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// checkSound checks a metadata log that has no raft state, before anything is repaired in it. All
// of it may be committed. A crash damages only what stands behind the last sound batch. If sound
// batches follow the damage, or no batch can be read at all, checkSound returns an error.
func checkSound(fsys vfs.FS, dir string) error {
	if err := makeDir(fsys, dir); err != nil {
		return err
	}
	paths, err := logFiles(fsys, dir)
	if err != nil {
		return err
	}
	for i, path := range paths {
		if err := checkSoundFile(fsys, path, i == 0, i == len(paths)-1); err != nil {
			return err
		}
	}
	return nil
}

// logFiles returns the paths of a log's segments, ordered by base offset; none if the directory
// does not exist.
func logFiles(fsys vfs.FS, dir string) (paths []string, err error) {
	entries, err := fsys.ReadDir(dir) // sorted
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".log") {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, err
}

// checkSoundFile checks one segment. first and last say whether it is the log's first or last one.
func checkSoundFile(fsys vfs.FS, path string, first, last bool) error {
	file, err := fsys.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	var next int64
	end, reason, err := walkFile(file, func(h record.Header, _ []byte) error {
		next = h.NextOffset()
		return nil
	})
	if err != nil || reason == nil {
		return err
	}
	behind := !last
	if last {
		if behind, err = soundBehind(file, end, next); err != nil {
			return err
		}
	}
	if behind || first && end == 0 {
		return fmt.Errorf("%s is corrupt at byte %d: %w; a crash cannot cause this, and a repair would lose cluster metadata: "+
			"restore the file from another controller or a backup", path, end, reason)
	}
	return nil
}

// walkFile calls visit with each sound batch from the start of a file on. It returns where they
// end, and as reason why the next batch is not sound; nil at the end of the file. visit may keep
// the bytes.
func walkFile(file vfs.File, visit func(record.Header, []byte) error) (end int64, reason, err error) {
	size, err := file.Size()
	if err != nil {
		return 0, nil, err
	}
	var head [record.HeaderSize]byte
	for end < size {
		if size-end < record.HeaderSize {
			return end, errors.New("a record batch is truncated"), nil
		}
		if err := readFull(file, head[:], end); err != nil {
			return end, nil, err
		}
		h, err := record.ParseHeader(head[:])
		if err != nil {
			return end, err, nil
		}
		if int64(h.Size()) > size-end {
			return end, errors.New("a record batch is truncated"), nil
		}
		batch := make([]byte, h.Size())
		if err := readFull(file, batch, end); err != nil {
			return end, nil, err
		}
		if err := record.CheckCRC(batch); err != nil {
			return end, err, nil
		}
		if err := visit(h, batch); err != nil {
			return end, nil, err
		}
		end += int64(len(batch))
	}
	return end, nil, nil
}

// readFull fills b from position on.
func readFull(file vfs.File, b []byte, position int64) error {
	if n, err := file.ReadAt(b, position); err != nil && !(err == io.EOF && n == len(b)) {
		return fmt.Errorf("read %s: %w", file.Name(), err)
	}
	return nil
}

// soundBehind reports whether a sound batch begins anywhere behind position, with offset next or
// later.
func soundBehind(file vfs.File, position, next int64) (bool, error) {
	size, err := file.Size()
	if err != nil {
		return false, err
	}
	b := make([]byte, size-position)
	if err := readFull(file, b, position); err != nil {
		return false, err
	}
	for i := 1; i+record.HeaderSize <= len(b); i++ {
		h, err := record.ParseHeader(b[i:])
		if err != nil || h.BaseOffset < next || h.Size() > len(b)-i {
			continue
		}
		if record.CheckCRC(b[i:]) == nil {
			return true, nil
		}
	}
	return false, nil
}
