package segment

import (
	"ottla/internal/storage/iosched"
)

// Unwritten returns how many appended bytes nobody has sent to the disk yet. The kernel may have.
func (a *Active) Unwritten() int64 { return max(0, a.Size()-a.writtenOut.Load()) }

// Unsynced returns how many appended bytes no sync of the segment has covered.
func (a *Active) Unsynced() int64 { return max(0, a.Size()-a.synced.Load()) }

// WriteOut waits for a permit for the disk, and writes the next piece of the unwritten bytes to it.
// So a later sync is short. Many goroutines may call it, also beside appends and a sync. A
// *SyncError means that bytes may be lost.
func (a *Active) WriteOut(class iosched.Class) error {
	p, err := a.Pin()
	if err != nil {
		return err
	}
	defer p.Release()
	piece := a.Disk.Piece()
	permit := a.Disk.Begin(class, min(piece, a.Unwritten()))
	// Only now, or a sync would write the piece without a permit. It ends at a multiple of its
	// size: the kernel's folios are aligned in the same way, and it writes them whole.
	from, to := a.claim(func(from int64) int64 { return from/piece*piece + piece })
	defer permit.End(to - from)
	if from == to {
		return nil
	}
	if err := p.log.WriteOut(from, to-from); err != nil {
		return &SyncError{err}
	}
	return nil
}

// A Write is bytes of a segment on their way to the disk. The zero Write has none.
type Write struct {
	Bytes int64
	from  int64
	pin   *Pin
	err   error
}

// StartWriteOut is like [Active.WriteOut] for up to so many bytes, but does not wait for them. The
// caller has a permit for the disk, and must call [Write.Wait].
func (a *Active) StartWriteOut(most int64) Write {
	p := a.open.Load()
	if p == nil || !p.acquire() { // only a synced segment is closed, and to open it may need a wait
		return Write{}
	}
	from, to := a.claim(func(from int64) int64 { return from + most })
	if from == to {
		p.Release()
		return Write{}
	}
	return Write{Bytes: to - from, from: from, pin: p, err: p.log.StartWriteOut(from, to-from)}
}

// Wait returns when the bytes are written. Its error is a *SyncError.
func (w Write) Wait() error {
	if w.pin == nil {
		return nil
	}
	defer w.pin.Release()
	if w.err == nil {
		w.err = w.pin.log.AwaitWriteOut(w.from, w.Bytes)
	}
	if w.err != nil {
		return &SyncError{w.err}
	}
	return nil
}

// claim counts unwritten bytes as written, and returns their range. limit returns how far a range
// may reach that begins at a position.
func (a *Active) claim(limit func(from int64) int64) (from, to int64) {
	for {
		from = a.writtenOut.Load()
		to = max(from, min(limit(from), a.Size()))
		if a.writtenOut.CompareAndSwap(from, to) {
			return from, to
		}
	}
}

// write writes b to the file. Linux keeps the bytes of one call in folios of up to that size, so a
// large append takes several calls. Otherwise it could not be written out in pieces.
func (a *Active) write(p *Pin, b []byte, pos int64) error {
	most := a.Disk.Piece()
	for len(b) > 0 {
		n := int64(len(b))
		if n > most {
			n = most - pos%most
		}
		if _, err := p.log.WriteAt(b[:n], pos); err != nil {
			return err
		}
		b, pos = b[n:], pos+n
	}
	return nil
}

// WriteAs has each append write out all whole pieces, with permits of a class of background work.
// It is for a segment that is filled as fast as it goes, and is to be called before the first
// append.
func (a *Active) WriteAs(class iosched.Class) { a.writesAs = &class }

// keepUp writes out what [Active.WriteAs] asks for.
func (a *Active) keepUp() error {
	for a.writesAs != nil && a.Unwritten() >= a.Disk.Piece() {
		if err := a.WriteOut(*a.writesAs); err != nil {
			return err
		}
	}
	return nil
}
