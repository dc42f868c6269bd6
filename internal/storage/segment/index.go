package segment

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"sort"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// A mark says where a batch is. An entry of an .index file has its offset and pos, one of a
// .timeindex file its timestamp and offset.
type mark struct {
	pos       int32 // where the batch begins
	offset    int32 // the last of the batch, from the segment's base
	timestamp int64 // ms, the largest up to the end of the batch
}

// A column is what marks are looked up by; in each they rise.
type column uint8

const (
	byOffset column = iota
	byPos
	byTimestamp
)

func (m mark) in(c column) int64 {
	switch c {
	case byOffset:
		return int64(m.offset)
	case byPos:
		return int64(m.pos)
	}
	return m.timestamp
}

// A layout says how the entries of one kind of index stand on disk, big endian. Sources: Kafka's
// OffsetIndex and TimeIndex.
type layout struct {
	suffix string
	size   int    // bytes of an entry
	key    column // which is never twice the same
}

var (
	offsetLayout = layout{IndexSuffix, 8, byOffset}
	timeLayout   = layout{TimeIndexSuffix, 12, byTimestamp}
)

func (y layout) decode(b []byte) mark {
	if y.key == byOffset {
		return mark{offset: int32(binary.BigEndian.Uint32(b)), pos: int32(binary.BigEndian.Uint32(b[4:]))}
	}
	return mark{timestamp: int64(binary.BigEndian.Uint64(b)), offset: int32(binary.BigEndian.Uint32(b[8:]))}
}

func (y layout) append(dst []byte, m mark) []byte {
	if y.key == byOffset {
		dst = binary.BigEndian.AppendUint32(dst, uint32(m.offset))
		return binary.BigEndian.AppendUint32(dst, uint32(m.pos))
	}
	dst = binary.BigEndian.AppendUint64(dst, uint64(m.timestamp))
	return binary.BigEndian.AppendUint32(dst, uint32(m.offset))
}

// intact returns the entries at the front of b that are in order. What follows, such as the zeros
// that Apache preallocates, is left out.
func (y layout) intact(b []byte) []mark {
	entries := make([]mark, 0, len(b)/y.size)
	previous := mark{-1, -1, -1}
	for ; len(b) >= y.size; b = b[y.size:] {
		m := y.decode(b)
		if m.in(y.key) <= previous.in(y.key) || m.offset < previous.offset || m.pos < previous.pos || m == (mark{}) {
			break
		}
		entries = append(entries, m)
		previous = m
	}
	return entries
}

// read returns the intact entries of an index file and the file's size, -1 if there is none.
func (y layout) read(f Files) ([]mark, int64, error) {
	b, err := vfs.ReadFile(f.FS, f.Path(y.suffix))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, -1, nil
	}
	if err != nil {
		return nil, 0, fmt.Errorf("read index: %w", err)
	}
	return y.intact(b), int64(len(b)), nil
}

// markDistance is how many bytes of log lie between two marks, at least, once their entries are in
// the file. A lookup then reads the headers of so many bytes, and of one batch more, at worst.
const markDistance = 64 << 10

// thinned appends m to marks, unless it is too near to the last.
func thinned(marks []mark, m mark) []mark {
	if n := len(marks); n > 0 && m.pos-marks[n-1].pos < markDistance {
		return marks
	}
	return append(marks, m)
}

// An index builds a segment's offset index and time index from its batches, in their order. The
// entries wait in memory until they are written to the files; lookups go by the marks.
type index struct {
	base     int64
	interval int64 // bytes of log between two entries

	marks  []mark
	sparse int // so many of the marks are of entries in the files

	offsets, times     []byte // entries that are not in the files yet
	inOffsets, inTimes int64  // bytes that are

	sinceEntry         int64 // bytes of log
	maxTimestamp       int64 // ms; -1 if no record has one
	maxTimestampOffset int64 // last offset of the batch that has it
	lastTime           int64 // timestamp of the last entry of the time index, -1 if there is none
	// final is an entry that the file has behind inTimes: the one that Complete made of batches
	// behind the last index entry.
	final mark
	exact bool // when they were loaded, the files held inOffsets, inTimes and final, and no more
}

func newIndex(base, interval int64) index {
	return index{base: base, interval: interval, maxTimestamp: record.NoTimestamp, maxTimestampOffset: base, lastTime: -1}
}

// add takes in the batch at pos. As in Kafka, the entry is made before the batch is counted. So the
// first batch of a segment has none, and an entry names the last offset of the batch at its
// position.
func (x *index) add(h *record.Header, pos int64) {
	if h.MaxTimestamp > x.maxTimestamp {
		x.maxTimestamp, x.maxTimestampOffset = h.MaxTimestamp, h.LastOffset()
	}
	if x.sinceEntry > x.interval {
		m := mark{int32(pos), int32(h.LastOffset() - x.base), x.maxTimestamp}
		x.marks = append(x.marks, m)
		x.offsets = offsetLayout.append(x.offsets, m)
		x.addTime()
		x.sinceEntry = 0
	}
	x.sinceEntry += int64(h.Size())
}

// addTime adds the largest timestamp so far to the time index, if it is news.
func (x *index) addTime() {
	if x.maxTimestamp <= x.lastTime {
		return
	}
	m := mark{timestamp: x.maxTimestamp, offset: int32(x.maxTimestampOffset - x.base)}
	if len(x.times) == 0 && m == x.final {
		x.inTimes += int64(timeLayout.size)
	} else {
		x.times = timeLayout.append(x.times, m)
	}
	x.lastTime = x.maxTimestamp
}

// load takes in what the index files say of batches below offset limit and byte size. It returns
// the last entry of the offset index, from whose batch on batches are to be added; ok is false if
// there is none, and all are. complete says that whoever wrote the files had time to finish them.
func (x *index) load(f Files, size, limit int64, complete bool) (last mark, ok bool, err error) {
	offsets, offsetBytes, err := offsetLayout.read(f)
	if err != nil {
		return mark{}, false, err
	}
	times, timeBytes, err := timeLayout.read(f)
	if err != nil {
		return mark{}, false, err
	}
	n, t := len(offsets), 0 // entries that are taken
	for n > 0 && (x.base+int64(offsets[n-1].offset) >= limit || int64(offsets[n-1].pos) >= size) {
		n--
	}
	// A crash may have taken more of the time index than of the other. Entries behind its last one
	// do not tell how large the timestamps are by then.
	for !complete && n > 0 && (len(times) == 0 || offsets[n-1].offset > times[len(times)-1].offset) {
		n--
	}
	for _, m := range offsets[:n] {
		for t < len(times) && times[t].offset <= m.offset {
			x.lastTime, x.maxTimestamp, x.maxTimestampOffset = times[t].timestamp, times[t].timestamp, x.base+int64(times[t].offset)
			t++
		}
		m.timestamp = x.maxTimestamp
		x.marks = thinned(x.marks, m)
		last = m
	}
	if n > 0 && t == 0 { // records have no timestamps, or the file is gone: to read all batches tells
		*x = newIndex(x.base, x.interval)
		return mark{}, false, nil
	}
	x.sparse, x.inOffsets, x.inTimes = len(x.marks), int64(n*offsetLayout.size), int64(t*timeLayout.size)
	x.exact = offsetBytes == x.inOffsets && timeBytes == x.inTimes
	if t == len(times)-1 {
		x.final = times[t]
		x.exact = offsetBytes == x.inOffsets && timeBytes == x.inTimes+int64(timeLayout.size)
	}
	return last, n > 0, nil
}

// around returns the last of n marks whose column is at most key, and the one after it. Each is
// zero if there is none.
func around(n int, at func(int) mark, c column, key int64) (floor, next mark) {
	i := sort.Search(n, func(i int) bool { return at(i).in(c) > key })
	if i > 0 {
		floor = at(i - 1)
	}
	if i < n {
		next = at(i)
	}
	return floor, next
}

// aroundInFile is around for the entries of an offset index.
func aroundInFile(b []byte, c column, key int64) (floor, next mark) {
	return around(len(b)/offsetLayout.size, func(i int) mark { return offsetLayout.decode(b[i*offsetLayout.size:]) }, c, key)
}

// floorTime returns the last entry of a time index whose timestamp is at most ts; ok is false if
// there is none. A file of no possible size is errMisled.
func floorTime(f Files, ts int64) (m mark, ok bool, err error) {
	file, err := f.FS.Open(f.Path(TimeIndexSuffix))
	if err != nil {
		return mark{}, false, fmt.Errorf("open time index: %w", err)
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return mark{}, false, fmt.Errorf("size time index: %w", err)
	}
	if size%int64(timeLayout.size) != 0 {
		return mark{}, false, errMisled
	}
	at := func(i int) mark {
		b := make([]byte, timeLayout.size)
		if _, rerr := file.ReadAt(b, int64(i*timeLayout.size)); rerr != nil {
			err = fmt.Errorf("read time index: %w", rerr)
		}
		return timeLayout.decode(b)
	}
	i := sort.Search(int(size)/timeLayout.size, func(i int) bool { return at(i).timestamp > ts })
	if i == 0 || err != nil {
		return mark{}, false, err
	}
	return at(i - 1), true, err
}

// written notes that so many bytes of the waiting entries are in the files by now, and thins out
// the marks of these.
func (x *index) written(offsets, times int) {
	saved := x.marks[x.sparse:][:offsets/offsetLayout.size]
	kept := x.marks[:x.sparse]
	for _, m := range saved {
		kept = thinned(kept, m)
	}
	x.sparse, x.marks = len(kept), append(kept, x.marks[x.sparse+len(saved):]...)
	x.offsets, x.times = append([]byte(nil), x.offsets[offsets:]...), append([]byte(nil), x.times[times:]...)
	x.inOffsets += int64(offsets)
	x.inTimes += int64(times)
}

// An IndexEntry is one of an .index or a .timeindex file.
type IndexEntry struct {
	Offset    int64
	Pos       int64 // of the offset's batch in the .log file, bytes; -1 in a time index
	Timestamp int64 // ms; -1 in an offset index
}

// DecodeIndex returns the entries of an index file that are in order. suffix says which kind it is,
// and base is its segment's. rest is how many bytes follow them, without the zeros at the end that
// Apache Kafka preallocates: if it is not 0 the index is damaged.
func DecodeIndex(b []byte, suffix string, base int64) (entries []IndexEntry, rest int64) {
	y := offsetLayout
	if suffix == TimeIndexSuffix {
		y = timeLayout
	}
	list := y.intact(b)
	for _, m := range list {
		e := IndexEntry{Offset: base + int64(m.offset), Pos: int64(m.pos), Timestamp: -1}
		if y == timeLayout {
			e.Pos, e.Timestamp = -1, m.timestamp
		}
		entries = append(entries, e)
	}
	return entries, int64(len(bytes.TrimRight(b[len(list)*y.size:], "\x00")))
}
