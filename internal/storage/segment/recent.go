package segment

import (
	"sync"
	"time"
)

// Within milliseconds of its append, a batch is read for the journal, for each follower and for
// each consumer. So the last small appends are kept in memory, and these reads need no system call.

const (
	// A node has recentBuffers of up to recentBytes each. Segments share them in turn.
	recentBuffers, recentBytes = 256, 32 << 10
	// recentFor is how long a buffer counts after its last append. Later readers get what the file
	// has, and so notice if that is corrupt.
	recentFor = 100 * time.Millisecond
)

// A recentBuffer has the last bytes of one segment.
type recentBuffer struct {
	mu struct {
		sync.Mutex
		owner    uint64 // see Active.id
		pos      int64  // of bytes in the segment
		bytes    []byte
		appended time.Time
	}
}

func (a *Active) recent() *recentBuffer { return &a.cache.recent[a.id%recentBuffers] }

// remember keeps bytes that were appended at pos, if they are few.
func (a *Active) remember(b []byte, pos int64, now time.Time) {
	if len(b) > recentBytes {
		return
	}
	r := a.recent()
	r.mu.Lock()
	defer r.mu.Unlock()
	continues := r.mu.owner == a.id && r.mu.pos+int64(len(r.mu.bytes)) == pos && now.Sub(r.mu.appended) < recentFor
	if !continues || len(r.mu.bytes)+len(b) > recentBytes {
		r.mu.owner, r.mu.pos, r.mu.bytes = a.id, pos, r.mu.bytes[:0]
	}
	r.mu.bytes, r.mu.appended = append(r.mu.bytes, b...), now
}

// recall reports whether bytes [from, to) are in memory, and then copies as many as fit to dst.
func (a *Active) recall(dst []byte, from, to int64) bool {
	if to-from > recentBytes || to > a.Size() { // a truncation lowers the size
		return false
	}
	r := a.recent()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.owner != a.id || from < r.mu.pos || to > r.mu.pos+int64(len(r.mu.bytes)) || time.Since(r.mu.appended) >= recentFor {
		return false
	}
	copy(dst, r.mu.bytes[from-r.mu.pos:])
	return true
}

// isRecent reports whether bytes [from, to) were appended a moment ago, and are still in memory.
func (a *Active) isRecent(from, to int64) bool { return a.recall(nil, from, to) }

// ReadRecords is the file's ReadAt for bytes that were just written or verified, so it takes no
// turn at the disk. It need not read the file, so it is not for verification.
func (p *Pin) ReadRecords(dst []byte, pos int64) (int, error) {
	if a := p.s.writer; a != nil && a.recall(dst, pos, pos+int64(len(dst))) {
		return len(dst), nil
	}
	return p.log.File.ReadAt(dst, pos)
}
