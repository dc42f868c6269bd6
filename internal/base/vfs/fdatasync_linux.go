package vfs

import (
	"io/fs"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"ottla/internal/base/sleep"
)

// maxSyncs is how many fdatasyncs the kernel may be working on at once.
const maxSyncs = 256

// wait checks for completions after firstSyncLook, then after twice as long, and so
// on up to lastSyncLook.
const (
	firstSyncLook = time.Millisecond
	lastSyncLook  = 4 * time.Millisecond
)

// From linux/aio_abi.h.
const iocbFdsync = 3 // IOCB_CMD_FDSYNC, since Linux 4.18

// An iocb requests an asynchronous operation (struct iocb).
type iocb struct {
	data   uint64
	_      [2]uint32 // key and flags
	opcode uint16
	_      int16
	fd     uint32
	_      [5]uint64 // used by other operations
}

// A completion is the result of one iocb (struct io_event).
type completion struct {
	data, _ uint64
	result  int64 // negative: an errno
	_       int64
}

// A syncQueue has the kernel run fdatasync without a waiting thread. To the Go runtime a thread in
// a system call is at work for up to 10 ms, and keeps one of the few processors. With thousands of
// partitions to flush, no processor would be left to serve requests.
//
// Nobody is woken for a completion: the caller of syncAll checks from time to time. The queue uses
// the kernel's native asynchronous I/O, because most containers forbid io_uring.
type syncQueue struct {
	once    sync.Once
	context uintptr        // aio_context_t
	free    chan *syncSlot // nil if the system has no asynchronous fdatasync
	looking sync.Mutex
	slots   [maxSyncs]syncSlot
}

// A syncSlot is one fdatasync that the kernel may be working on.
type syncSlot struct {
	iocb   iocb
	file   *osFile
	result atomic.Int64 // an errno, 0 for success, or underWay
}

// underWay is the result of a sync that is not done yet.
const underWay = -1

var syncs syncQueue

// SyncAll implements [FS].
func (osFS) SyncAll(files []File) error { return syncs.syncAll(files) }

func (q *syncQueue) syncAll(files []File) error {
	q.once.Do(q.start)
	for len(files) > 0 {
		slots := q.take(len(files))
		if len(slots) == 0 {
			return syncTogether(files)
		}
		if err := q.syncSome(files[:len(slots)], slots); err != nil {
			return err
		}
		files = files[len(slots):]
	}
	return nil
}

func (q *syncQueue) start() {
	if _, _, errno := unix.Syscall(unix.SYS_IO_SETUP, maxSyncs, uintptr(unsafe.Pointer(&q.context)), 0); errno != 0 {
		return
	}
	q.free = make(chan *syncSlot, maxSyncs)
	for i := range q.slots {
		s := &q.slots[i]
		s.iocb = iocb{data: uint64(i), opcode: iocbFdsync}
		q.free <- s
	}
}

// take returns up to n free slots; none if the system has no asynchronous fdatasync.
func (q *syncQueue) take(n int) []*syncSlot {
	slots := make([]*syncSlot, 0, min(n, maxSyncs))
	for len(slots) < cap(slots) {
		select {
		case s := <-q.free:
			slots = append(slots, s)
		default: // also if the channel is nil
			return slots
		}
	}
	return slots
}

// syncSome syncs as many files as there are slots, and frees the slots.
func (q *syncQueue) syncSome(files []File, slots []*syncSlot) error {
	asked := make([]*iocb, len(slots))
	for i, s := range slots {
		s.file = files[i].(*osFile)
		s.iocb.fd = uint32(s.file.f.Fd())
		s.result.Store(underWay)
		asked[i] = &s.iocb
	}
	var err error
	for at := 0; at < len(asked); {
		n := q.submit(asked[at:])
		at += n
		if n == 0 { // the kernel refuses the next one
			if serr := slots[at].file.Sync(); err == nil {
				err = serr
			}
			slots[at].result.Store(0)
			at++
		}
	}
	q.wait(slots)
	for _, s := range slots {
		if errno := s.result.Load(); errno != 0 && err == nil {
			err = &fs.PathError{Op: "fdatasync", Path: s.file.Name(), Err: unix.Errno(errno)}
		}
		s.file = nil
		q.free <- s
	}
	return err
}

// submit hands fdatasyncs to the kernel and returns how many it took. The kernel
// keeps their files open.
func (q *syncQueue) submit(asked []*iocb) int {
	n, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, q.context, uintptr(len(asked)), uintptr(unsafe.Pointer(&asked[0])))
	if errno != 0 {
		return 0
	}
	return int(n)
}

// wait returns when all the slots are done.
func (q *syncQueue) wait(slots []*syncSlot) {
	backoff := sleep.Backoff{Min: firstSyncLook, Max: lastSyncLook}
	for _, s := range slots {
		for s.result.Load() == underWay {
			time.Sleep(backoff.Next())
			q.look()
		}
	}
}

// look stores the results of all completed syncs, including those of other callers.
func (q *syncQueue) look() {
	q.looking.Lock()
	defer q.looking.Unlock()
	var done [64]completion
	var now unix.Timespec
	for {
		n, _, errno := unix.Syscall6(unix.SYS_IO_GETEVENTS, q.context, 0, uintptr(len(done)),
			uintptr(unsafe.Pointer(&done)), uintptr(unsafe.Pointer(&now)), 0)
		if errno == unix.EINTR {
			continue
		}
		if errno != 0 {
			panic("vfs: io_getevents: " + errno.Error()) // the context is gone
		}
		for _, c := range done[:n] {
			q.slots[c.data].result.Store(-c.result)
		}
		if int(n) < len(done) {
			return
		}
	}
}
