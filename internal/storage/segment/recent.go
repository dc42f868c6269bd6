package segment

import (
	"sync"
	"time"

	"ottla/internal/record"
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

// Recall appends bytes [from, to) to dst, if they are in memory. now is the present time.
func (a *Active) Recall(dst []byte, from, to int64, now time.Time) (_ []byte, ok bool) {
	ok = a.withRecent(from, to, now, func(b []byte) { dst = append(dst, b...) })
	return dst, ok
}

// withRecent reports whether bytes [from, to) are in memory, and then calls use with them.
func (a *Active) withRecent(from, to int64, now time.Time, use func([]byte)) bool {
	if to-from > recentBytes || to > a.Size() { // a truncation lowers the size
		return false
	}
	r := a.recent()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.owner != a.id || from < r.mu.pos || to > r.mu.pos+int64(len(r.mu.bytes)) || now.Sub(r.mu.appended) >= recentFor {
		return false
	}
	use(r.mu.bytes[from-r.mu.pos : to-r.mu.pos])
	return true
}

// FindRecent is [Pin.Find] without a system call. ok is false unless the batch that holds offset
// was appended a moment ago, and is still in memory.
func (p *Pin) FindRecent(offset, end int64) (header record.Header, pos int64, ok bool) {
	a := p.s.writer
	if a == nil {
		return header, 0, false
	}
	pos = int64(a.floor(byOffset, offset-a.Base).pos)
	r := a.recent()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.owner != a.id || time.Since(r.mu.appended) >= recentFor {
		return header, 0, false
	}
	end = min(end, a.Size(), r.mu.pos+int64(len(r.mu.bytes)))
	for pos = max(pos, r.mu.pos); pos < end; pos += int64(header.Size()) {
		var err error
		if header, err = record.ParseHeader(r.mu.bytes[pos-r.mu.pos:]); err != nil || header.BaseOffset > offset {
			break
		}
		if header.LastOffset() >= offset {
			return header, pos, true
		}
	}
	return header, 0, false
}

// isRecent reports whether bytes [from, to) were appended a moment ago, and are still in memory.
func (a *Active) isRecent(from, to int64) bool {
	return a.withRecent(from, to, time.Now(), func([]byte) {})
}

// ReadRecords is the file's ReadAt for bytes that were just written or verified, so it takes no
// permit for the disk. It need not read the file, so it is not for verification.
func (p *Pin) ReadRecords(dst []byte, pos int64) (int, error) {
	return p.ReadRecordsAt(time.Now(), dst, pos)
}

// ReadRecordsAt is ReadRecords for a caller that has read the clock.
func (p *Pin) ReadRecordsAt(now time.Time, dst []byte, pos int64) (int, error) {
	if a := p.s.writer; a != nil && a.withRecent(pos, pos+int64(len(dst)), now, func(b []byte) { copy(dst, b) }) {
		return len(dst), nil
	}
	return p.log.File.ReadAt(dst, pos)
}
