package segment

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"ottla/internal/base/vfs"
)

// An AbortedTxn is an entry of a transaction index: a transaction that was aborted.
type AbortedTxn struct {
	ProducerID       int64
	FirstOffset      int64
	LastOffset       int64 // of the abort marker
	LastStableOffset int64 // once the marker was written
}

// abortedSize is the size of an entry of a .txnindex file, big endian: int16 version 0, then the
// four fields. Source: Kafka's AbortedTxn.
const abortedSize = 34

func (a AbortedTxn) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint16(dst, 0)
	dst = binary.BigEndian.AppendUint64(dst, uint64(a.ProducerID))
	dst = binary.BigEndian.AppendUint64(dst, uint64(a.FirstOffset))
	dst = binary.BigEndian.AppendUint64(dst, uint64(a.LastOffset))
	return binary.BigEndian.AppendUint64(dst, uint64(a.LastStableOffset))
}

// EncodeAborted returns the transaction index that has the given entries.
func EncodeAborted(list []AbortedTxn) (b []byte) {
	for _, a := range list {
		b = a.append(b)
	}
	return b
}

// DecodeAborted returns the intact entries at the front of a .txnindex file of the segment at base,
// and how many bytes follow them.
func DecodeAborted(b []byte, base int64) (list []AbortedTxn, rest int) {
	for ; len(b) >= abortedSize; b = b[abortedSize:] {
		a := AbortedTxn{
			ProducerID:       int64(binary.BigEndian.Uint64(b[2:])),
			FirstOffset:      int64(binary.BigEndian.Uint64(b[10:])),
			LastOffset:       int64(binary.BigEndian.Uint64(b[18:])),
			LastStableOffset: int64(binary.BigEndian.Uint64(b[26:])),
		}
		after := base
		if len(list) > 0 {
			after = list[len(list)-1].LastOffset + 1
		}
		if binary.BigEndian.Uint16(b) != 0 || a.FirstOffset < 0 || a.FirstOffset >= a.LastOffset || a.LastOffset < after {
			break
		}
		list = append(list, a)
	}
	return list, len(b)
}

// readAborted reads the transaction index; a segment without aborted transactions has none. The
// first verified entries have a checksum. corrupt says that entries after those in list are lost.
func readAborted(f Files) (list []AbortedTxn, verified int, corrupt bool, err error) {
	b, err := vfs.ReadFile(f.FS, f.Path(TxnIndexSuffix))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, 0, false, fmt.Errorf("read transaction index: %w", err)
	}
	list, rest := DecodeAborted(b, f.Base)
	if verified, corrupt, err = VerifyAborted(f, list); corrupt {
		list = list[:verified]
	}
	return list, verified, corrupt || rest > 0, err
}

// Aborted returns the transactions whose abort markers are in the segment, in the markers' order.
// The list is part of the segment: it can be read as long as the segment is held, deleted or not.
// It must not be changed.
func (s *Segment) Aborted() []AbortedTxn { return *s.aborted.Load() }

// AddAborted adds a transaction that was aborted by a marker in the segment, unless it is there
// already. The next sync writes it to the file. Only the appender calls it.
func (a *Active) AddAborted(t AbortedTxn) {
	list := a.Aborted()
	i, there := slices.BinarySearchFunc(list, t, func(x, y AbortedTxn) int { return cmp.Compare(x.LastOffset, y.LastOffset) })
	switch {
	case there:
		return
	case i == len(list):
		list = append(list, t) // behind what readers of the old list see
	default: // a crash took it from the middle; nobody reads or syncs yet
		list = slices.Insert(slices.Clone(list), i, t)
		a.abortedInFile, a.checksumsInFile = min(a.abortedInFile, i), min(a.checksumsInFile, i)
	}
	a.aborted.Store(&list)
}

// syncAborted makes the file, and then its checksums, say what the list says.
func (a *Active) syncAborted() error {
	list := a.Aborted()
	if len(list) != a.abortedInFile {
		inFile := max(0, a.abortedInFile)
		if err := a.writeTail(TxnIndexSuffix, int64(inFile*abortedSize), EncodeAborted(list[inFile:]), true); err != nil {
			return err
		}
		a.abortedInFile = len(list)
	}
	return a.syncChecksums(list)
}
