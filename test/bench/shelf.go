//go:build linux

package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// A shelf keeps the files that brokers have written, for as long as the page cache may hold them.
// To delete them at once would free memory. A virtual machine gives free memory back to its host,
// and the next broker then pays for each page that it writes to: several times what the writing
// costs. So memory is full from the first measurement on, as on a machine that has run for a while,
// and a new page is taken from an old file. Where memory is free all the same, such as that of a
// stopped broker, [hold] takes it.
//
// The zero value keeps nothing.
type shelf struct {
	folder string
	memory int64 // of the machine, bytes; newer data of that size has pushed an item out of the cache
	room   int64 // bytes on the disk that the next broker needs
	n      int
	items  []item // oldest first
}

type item struct {
	path string
	size int64
}

// newShelf makes a shelf in a folder that does not exist yet. It fills the free memory with the
// pages of an empty file. The shelf leaves room bytes of the disk free.
func newShelf(folder string, room int64) (shelf, error) {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return shelf{}, fmt.Errorf("ask for the machine's memory: %w", err)
	}
	s := shelf{folder: folder, memory: min(int64(info.Totalram)*int64(info.Unit), usable), room: room}
	if err := os.Mkdir(folder, 0o755); err != nil {
		return shelf{}, err
	}
	const spared = 1 << 30
	free := int64(info.Freeram)*int64(info.Unit) - spared
	if free <= 0 {
		return s, nil
	}
	f, err := os.Create(filepath.Join(folder, "nothing"))
	if err != nil {
		return shelf{}, err
	}
	defer f.Close()
	s.items = append(s.items, item{f.Name(), free})
	if err := f.Truncate(free); err != nil {
		return shelf{}, err
	}
	// Discard would be copied to by splice, which leaves no page behind.
	_, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{f}, make([]byte, 1<<20))
	return s, err
}

// put moves a folder onto the shelf, and deletes old ones that cannot be in the page cache any
// more.
func (s *shelf) put(folder string) error {
	if s.folder == "" {
		return os.RemoveAll(folder)
	}
	i := item{path: filepath.Join(s.folder, fmt.Sprint(s.n))}
	s.n++
	err := filepath.WalkDir(folder, func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err == nil {
			i.size += info.Sys().(*syscall.Stat_t).Blocks * 512 // an index of Apache's is mostly a hole
		}
		return err
	})
	if err = errors.Join(err, os.Rename(folder, i.path)); err != nil {
		return err
	}
	s.items = append(s.items, i)
	newer := int64(0)
	for _, i := range s.items[1:] {
		newer += i.size
	}
	for len(s.items) > 1 && newer > s.memory {
		if err := s.drop(); err != nil {
			return err
		}
		newer -= s.items[0].size
	}
	return s.spare()
}

// spare deletes old files until the next broker has room on the disk.
func (s *shelf) spare() error {
	for len(s.items) > 0 {
		var disk unix.Statfs_t
		if err := unix.Statfs(s.folder, &disk); err != nil {
			return fmt.Errorf("ask for the room on the disk of %s: %w", s.folder, err)
		}
		if int64(disk.Bavail)*disk.Bsize >= s.room {
			break
		}
		if err := s.drop(); err != nil {
			return err
		}
	}
	return nil
}

// drop deletes the oldest item.
func (s *shelf) drop() error {
	path := s.items[0].path
	s.items = s.items[1:]
	return os.RemoveAll(path)
}

// needed is what a broker and its clients take of the machine's memory, in bytes, with room to
// spare.
const needed = 3 << 30

// usable is how much of the machine's memory a run uses, in bytes. It holds the rest from its start
// to its end. To take and release 20 GB for each measurement would last longer than that does.
const usable = 6 << 30

// holdSurplus takes the memory beyond usable until the caller releases it.
func holdSurplus() (release func(), err error) {
	info, err := meminfo()
	if err != nil {
		return func() {}, err
	}
	return take(int(*info.MemAvailableBytes) - usable)
}

func meminfo() (procfs.Meminfo, error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return procfs.Meminfo{}, err
	}
	info, err := proc.Meminfo()
	if err != nil {
		return info, fmt.Errorf("ask for the machine's memory: %w", err)
	}
	return info, nil
}

// hold takes all free memory until the caller releases it. A page that is new to a broker is then
// one that the kernel takes from an old file. Without that, a broker at a low rate gets pages that
// the host has taken back, and its figures tell what the host needs to find a page, which differs
// from minute to minute. If there are few old files in memory, some of it is left free. In a
// container that may use less memory than the machine has, the kernel would kill this process.
func hold() (release func(), err error) {
	info, err := meminfo()
	if err != nil {
		return func() {}, err
	}
	return take(int(*info.MemFreeBytes) - max(0, needed-int(*info.CachedBytes)))
}

// take occupies so many bytes of memory until the caller releases them.
func take(bytes int) (release func(), err error) {
	if bytes <= 0 {
		return func() {}, nil
	}
	b, err := unix.Mmap(-1, 0, bytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_POPULATE)
	if err != nil {
		return func() {}, fmt.Errorf("take %d bytes of memory: %w", bytes, err)
	}
	return func() { _ = unix.Munmap(b) }, nil // what was mapped can be unmapped
}
