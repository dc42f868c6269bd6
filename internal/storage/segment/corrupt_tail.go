package segment

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"ottla/internal/record"
)

// TailMayHideMarker reports whether recovery has cut corrupt batches off the segment, where it ends
// now, that may have included a transaction marker. A write that a crash interrupted does not
// count: it was never acknowledged, so the coordinator sends that marker again. end is the first
// offset behind the segment.
func (s *Segment) TailMayHideMarker(end int64) (bool, error) {
	entries, err := s.FS.ReadDir(s.Dir)
	if err != nil {
		return false, fmt.Errorf("list log directory: %w", err)
	}
	prefix := fmt.Sprintf("%s.%d.", filepath.Base(s.Path(LogSuffix)), s.Size())
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), prefix) || !strings.HasSuffix(e.Name(), QuarantineSuffix) {
			continue
		}
		if hides, err := s.cutMayHideMarker(filepath.Join(s.Dir, e.Name()), end); hides || err != nil {
			return hides, err
		}
	}
	return false, nil
}

// cutMayHideMarker is TailMayHideMarker for one file with the bytes that were cut off.
func (s *Segment) cutMayHideMarker(path string, end int64) (bool, error) {
	f, err := s.FS.Open(path)
	if err != nil {
		return false, fmt.Errorf("open quarantined bytes: %w", err)
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || size < record.EndTxnBatchSize {
		return false, err
	}
	pos := s.Size()
	sc := newScanner(shifted{f, pos}, path, s.Base, pos+size)
	if h, bad, err := sc.batch(pos, end); bad == "" && h.BaseOffset == end || err != nil {
		return false, err // intact batches, which a follower has truncated
	}
	head, err := sc.bytes(pos, record.HeaderSize)
	if err != nil || !record.MayHideEndTxn(head, size) {
		return false, err
	}
	if h, err := record.ParseHeader(head); err == nil && !h.Attributes.Control() && int64(h.Size()) > size {
		return false, nil // the beginning of one batch of records
	}
	lost, err := sc.lostWrite(&corruption{from: pos, to: pos + size, Damage: Damage{From: end}})
	return !lost, err
}

// shifted reads a file as if it began at byte by, so that its sectors lie where they did.
type shifted struct {
	io.ReaderAt
	by int64
}

func (f shifted) ReadAt(b []byte, off int64) (int, error) { return f.ReaderAt.ReadAt(b, off-f.by) }
