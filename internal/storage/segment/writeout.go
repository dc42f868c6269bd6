package segment

import (
	"ottla/internal/storage/iosched"
)

// Unwritten returns how many appended bytes nobody has sent to the disk yet. The kernel may have.
func (a *Active) Unwritten() int64 { return max(0, a.Size()-a.writtenOut.Load()) }

// Unsynced returns how many appended bytes no sync of the segment has covered.
func (a *Active) Unsynced() int64 { return max(0, a.Size()-a.synced.Load()) }

// WriteOut waits for a turn at the disk, and writes the next piece of the unwritten bytes to it.
// So a later sync is short. Many goroutines may call it, also beside appends and a sync. A
// *SyncError means that bytes may be lost.
func (a *Active) WriteOut(class iosched.Class) error {
	p, err := a.Pin()
	if err != nil {
		return err
	}
	defer p.Release()
	piece := a.Disk.Piece()
	turn := a.Disk.Begin(class, min(piece, a.Unwritten()))
	from, to := a.claimPiece(piece) // only now, or a sync would write it out of turn
	defer turn.End(to - from)
	if from == to {
		return nil
	}
	if err := p.log.WriteOut(from, to-from); err != nil {
		return &SyncError{err}
	}
	return nil
}

// claimPiece counts the unwritten bytes up to the next multiple of piece as written, and returns
// their range. The kernel's folios are aligned in the same way, and it writes them whole.
func (a *Active) claimPiece(piece int64) (from, to int64) {
	for {
		from = a.writtenOut.Load()
		to = max(from, min(from/piece*piece+piece, a.Size()))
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

// WriteAs has each append write out all whole pieces, in turns of a class of background work. It is
// for a segment that is filled as fast as it goes, and is to be called before the first append.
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
