package journal

import (
	"fmt"

	"ottla/internal/base/vfs"
)

// A Batch collects the entries of one commit. One goroutine at a time uses it, and reuses it.
type Batch struct {
	buf   []byte // the commit's header, not filled in yet, and the entries; from vfs.MakeBlocks
	limit int    // bytes
	// rawBytes is what Bytes was before [Journal.Compress]; 0 unless that has compressed the batch.
	rawBytes int64
	frame    []byte // only to reuse its memory
}

// NewBatch returns an empty batch.
func (j *Journal) NewBatch() *Batch {
	return &Batch{buf: vfs.MakeBlocks(blockBytes)[:commitHeaderBytes], limit: int(min(j.extentBytes, maxCommitBytes))}
}

// Fits reports whether there is room for e. If it does not fit an empty batch, it never will.
func (b *Batch) Fits(e Entry) bool { return len(b.buf)+e.size() <= b.limit }

// Add adds an entry that fits. read fills in its bytes. After an error the batch is as it was.
func (b *Batch) Add(e Entry, read func(data []byte) error) error {
	if need := padded(int64(len(b.buf) + e.size())); need > int64(cap(b.buf)) {
		b.buf = append(vfs.MakeBlocks(int(min(2*need, maxCommitBytes)))[:0], b.buf...)
	}
	buf := e.appendHeader(b.buf)
	end := len(buf) + int(e.Bytes)
	if err := read(buf[len(buf):end]); err != nil {
		return fmt.Errorf("read %d bytes at %d of a segment of %s: %w", e.Bytes, e.Pos, e.Log, err)
	}
	b.buf = buf[:end]
	return nil
}

// Bytes returns how many bytes the commit of the batch writes.
func (b *Batch) Bytes() int64 { return padded(int64(len(b.buf))) }

func (b *Batch) reset() { b.buf, b.rawBytes = b.buf[:commitHeaderBytes], 0 }

// A Commit is a batch that has its place in the journal.
type Commit struct {
	j        *Journal
	batch    *Batch
	pos      int64 // in the file
	sequence uint64
	written  bool          // Begin has made it durable
	previous *Commit       // nil if that was over when this one began
	over     chan struct{} // closed at the end of Finish
}

// Begin gives a batch the next place in the journal, and [Commit.Finish] must follow. It waits
// while too many commits are in flight. Calls of Begin must not overlap. After an error the batch
// is empty.
func (j *Journal) Begin(b *Batch) (*Commit, error) {
	c, err := j.begin(b)
	if err != nil {
		b.reset()
	}
	return c, err
}

func (j *Journal) begin(b *Batch) (*Commit, error) {
	pos, err := j.awaitPlace(b.Bytes())
	if err != nil {
		return nil, err
	}
	c := &Commit{j: j, batch: b, pos: pos, over: make(chan struct{})}
	j.mu.Lock()
	h := commitHeader{salt: j.salt, bytes: len(b.buf), sequence: j.mu.next, inFlight: uint8(j.mu.next - max(j.mu.durable, j.mu.oldest)), fileBytes: j.mu.size}
	j.mu.Unlock()
	h.compressed = b.rawBytes > 0
	h.seal(b.buf)
	b.buf = append(b.buf, zeros[:int(b.Bytes())-len(b.buf)]...)
	if pos+b.Bytes() > h.fileBytes {
		if c.written, err = j.extendWith(b.buf, pos); err != nil {
			return nil, j.note(err)
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.space.take(pos, b.Bytes(), h.sequence)
	j.mu.raw += max(b.Bytes(), b.rawBytes)
	c.sequence, c.previous = h.sequence, j.mu.last
	j.mu.next, j.mu.last = h.sequence+1, c
	return c, nil
}

// awaitPlace returns the position for a commit of n bytes, once it may begin.
func (j *Journal) awaitPlace(n int64) (pos int64, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if last := j.mu.last; last != nil && j.mu.next-j.mu.ended >= maxInFlight {
		j.mu.Unlock()
		<-last.over
		j.mu.Lock()
	}
	if j.mu.failed != nil {
		return 0, j.mu.failed
	}
	pos, ok := j.mu.space.find(n, min(j.mu.oldest, j.mu.ended))
	if !ok || j.hasGapLocked() {
		return 0, ErrFull
	}
	return pos, nil
}

// hasGapLocked reports whether a commit has failed that is not released. Replay would stop there,
// so no later one counts.
func (j *Journal) hasGapLocked() bool { return max(j.mu.durable, j.mu.oldest) < j.mu.ended }

// Finish writes the commit, and returns nil when it and all earlier ones are durable. If it fails,
// so do all later ones that are in flight. It empties the batch, also after an error.
func (c *Commit) Finish() error {
	j := c.j
	var err error
	if !c.written {
		err = j.overwrite(c.batch.buf, c.pos)
	}
	c.batch.reset()
	if c.previous != nil {
		<-c.previous.over
	}
	j.mu.Lock()
	switch {
	case j.mu.failed != nil:
		err = j.mu.failed
	case j.hasGapLocked():
		err = ErrFull
	case err == nil:
		j.mu.durable = c.sequence + 1
	}
	if j.mu.ended = c.sequence + 1; j.mu.last == c {
		j.mu.last = nil
	}
	j.mu.Unlock()
	c.previous = nil
	close(c.over)
	return err
}
