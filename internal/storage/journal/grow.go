package journal

import (
	"syscall"

	"ottla/internal/base/vfs"
)

// A commit is fastest in blocks that the file has durably. So the file is filled with zeros ahead
// of the commits, in the background. A commit that finds none extends the file itself. Both
// bypass the page cache, like all commits.

const (
	// The file has as many bytes of zeros ahead as it is long, between these bounds.
	leastAhead, mostAhead = 16 << 10, 4 << 20
	// largeCommit is the size from which zeros cost more than they save, since each byte is then
	// written twice.
	largeCommit = 128 << 10
)

var zeros = vfs.ZeroBlocks()

// WantedGrowth returns by how many bytes [Journal.Grow] should extend the file now.
func (j *Journal) WantedGrowth() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	s, size := j.mu.space, j.mu.size
	want := min(max(s.head, leastAhead), mostAhead)
	if ahead := size - s.head; j.mu.failed == nil && 0 < s.lastBytes && s.lastBytes < largeCommit && 2*ahead < want {
		return min(want-ahead, s.end()-size, int64(len(zeros)))
	}
	return 0
}

// Grow extends the file by n bytes of zeros, or fewer if no more are wanted. It returns how many.
func (j *Journal) Grow(n int64) (int64, error) {
	j.growing <- struct{}{}
	defer func() { <-j.growing }()
	if n = min(padded(n), padded(j.WantedGrowth())); n == 0 {
		return 0, nil
	}
	size := j.fileBytes()
	return n, j.note(j.extend(zeros[:n], size))
}

// extendWith writes a commit at pos that ends beyond the file, durably. written is false if the
// file has grown far enough meanwhile.
func (j *Journal) extendWith(commit []byte, pos int64) (written bool, err error) {
	j.growing <- struct{}{}
	defer func() { <-j.growing }()
	if pos+int64(len(commit)) <= j.fileBytes() {
		return false, nil
	}
	return true, j.extend(commit, pos)
}

// extend durably writes blocks at pos that end beyond the file. The lock growing is held.
func (j *Journal) extend(blocks []byte, pos int64) error {
	size, end := j.fileBytes(), pos+int64(len(blocks))
	if j.mayGrow != nil && !j.mayGrow(end-size) {
		return syscall.ENOSPC
	}
	for ; size < pos; size += int64(len(zeros)) { // the skipped end of an extent must not stay a hole
		if err := j.file.Overwrite(zeros[:min(pos-size, int64(len(zeros)))], size); err != nil {
			return err
		}
	}
	if err := j.file.Overwrite(blocks, pos); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.size = end
	return nil
}

func (j *Journal) fileBytes() int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.mu.size
}
