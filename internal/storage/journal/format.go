package journal

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"

	"ottla/internal/base/vfs"
)

// The bytes of the file are drawn in docs/reference/format/journal.md.
const (
	// blockBytes is the unit of every write. A write of whole pages makes the kernel read nothing
	// first, and a torn write cannot damage an earlier commit.
	blockBytes = vfs.BlockBytes
	// headerCopies is how many blocks at the start of the file hold the header. They are written
	// one after the other, so a crash leaves one of them intact.
	headerCopies = 2
	firstCommit  = headerCopies * blockBytes // position, in bytes

	magic = "OTJL"
	// A journal of serialVersion has no commits that overlap. It is only read. Only one of
	// compressedVersion has commits with compressedFlag, a bit above their size.
	serialVersion, overlapVersion, compressedVersion = 1, 2, 3
	compressedFlag                                   = 1 << 23
	// replayedFlag is the only flag of a header.
	replayedFlag = 1

	headerBytes       = 36
	commitHeaderBytes = 32
	entryHeaderBytes  = 33 // without the name

	// maxCommitBytes bounds a commit, and so the buffers of writer and reader. A disk of 125 MB/s
	// writes it in 8 ms.
	maxCommitBytes = 1 << 20
	// maxInFlight bounds the commits that overlap. A commit's header has one byte for their number.
	maxInFlight = 64
)

var (
	be         = binary.BigEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// padded rounds n up to whole blocks.
func padded(n int64) int64 { return (n + blockBytes - 1) / blockBytes * blockBytes }

// A header says which commits of the file count. oldest <= next.
type header struct {
	// salt begins every commit. It is random, so records of clients cannot imitate a commit.
	salt   uint64
	oldest uint64 // commits with a lower sequence number are released
	next   uint64 // commits with a lower sequence number were durable
	// replayed is set by [MarkReplayed].
	replayed bool
	// compresses is set by [Journal.AllowCompression].
	compresses bool
}

func (h header) encode() []byte {
	b := append(vfs.MakeBlocks(blockBytes)[:0], magic+"\x00\x00\x00\x00"...)
	var flags uint16
	if h.replayed {
		flags = replayedFlag
	}
	var version uint16 = overlapVersion
	if h.compresses {
		version = compressedVersion
	}
	b = be.AppendUint16(be.AppendUint16(b, flags), version)
	b = be.AppendUint64(be.AppendUint64(be.AppendUint64(b, h.salt), h.oldest), h.next)
	be.PutUint32(b[4:], checksum(b[8:]))
	return b[:blockBytes]
}

// decodeHeader returns false if b is no intact header, and an error if it is of a later version.
func decodeHeader(b []byte) (h header, ok bool, err error) {
	if len(b) < headerBytes || string(b[:4]) != magic || be.Uint32(b[4:]) != checksum(b[8:headerBytes]) {
		return h, false, nil
	}
	v := be.Uint16(b[10:])
	if v < serialVersion || v > compressedVersion {
		return h, false, fmt.Errorf("it has format version %d: start the release of ottla that wrote it, and stop that cleanly", v)
	}
	h = header{salt: be.Uint64(b[12:]), oldest: be.Uint64(b[20:]), next: be.Uint64(b[28:]), replayed: be.Uint16(b[8:])&replayedFlag != 0}
	h.compresses = v == compressedVersion
	return h, h.oldest <= h.next, nil
}

// A commitHeader precedes the entries of a commit.
type commitHeader struct {
	salt       uint64
	bytes      int // of the commit, with this header and without padding
	compressed bool
	sequence   uint64
	// inFlight is how many commits before this one were not known to be durable when it began.
	inFlight uint8
	// fileBytes is a length of the file that was durable before the commit was written.
	fileBytes int64
}

// seal writes h and the checksum into the front of commit.
func (h commitHeader) seal(commit []byte) {
	be.PutUint64(commit, h.salt)
	size := uint32(h.bytes)
	if h.compressed {
		size |= compressedFlag
	}
	be.PutUint32(commit[12:], uint32(h.inFlight)<<24|size)
	be.PutUint64(commit[16:], h.sequence)
	be.PutUint64(commit[24:], uint64(h.fileBytes))
	be.PutUint32(commit[8:], checksum(commit[12:h.bytes]))
}

// decodeCommitHeader checks nothing. b must have commitHeaderBytes.
func decodeCommitHeader(b []byte) commitHeader {
	size := be.Uint32(b[12:])
	return commitHeader{salt: be.Uint64(b), inFlight: b[12], bytes: int(size & (compressedFlag - 1)), compressed: size&compressedFlag != 0,
		sequence: be.Uint64(b[16:]), fileBytes: int64(be.Uint64(b[24:]))}
}

func intact(commit []byte) bool { return be.Uint32(commit[8:]) == checksum(commit[12:]) }

// An Entry describes bytes that were appended to a segment file.
type Entry struct {
	Log string // the name of the log's directory; at most 255 bytes
	// Token identifies the log for as long as none of the journaled bytes is rewritten or removed.
	Token   uint64
	Segment int64 // base offset
	Pos     int32 // of the bytes in the segment file
	Bytes   int32
	// NextOffset is the offset that follows the last record in these bytes.
	NextOffset int64
}

func (e *Entry) size() int { return entryHeaderBytes + len(e.Log) + int(e.Bytes) }

// appendHeader appends what precedes the entry's bytes.
func (e *Entry) appendHeader(b []byte) []byte {
	if len(e.Log) > math.MaxUint8 || e.Pos < 0 || e.Bytes < 0 {
		panic(fmt.Sprintf("journal: invalid entry %+v", *e))
	}
	b = be.AppendUint64(be.AppendUint64(be.AppendUint64(b, e.Token), uint64(e.Segment)), uint64(e.NextOffset))
	b = be.AppendUint32(be.AppendUint32(b, uint32(e.Pos)), uint32(e.Bytes))
	return append(append(b, byte(len(e.Log))), e.Log...)
}

// decodeEntry returns the entry at the front of b, without its name, and the name, which aliases b.
// ok is false if b is too short for it.
func decodeEntry(b []byte) (e Entry, name []byte, ok bool) {
	if len(b) < entryHeaderBytes {
		return e, nil, false
	}
	e.Token, e.Segment, e.NextOffset = be.Uint64(b), int64(be.Uint64(b[8:])), int64(be.Uint64(b[16:]))
	e.Pos, e.Bytes = int32(be.Uint32(b[24:])), int32(be.Uint32(b[28:]))
	nameEnd := entryHeaderBytes + int(b[32])
	if e.Pos < 0 || e.Bytes < 0 || int(e.Bytes) > len(b)-nameEnd {
		return e, nil, false
	}
	return e, b[entryHeaderBytes:nameEnd], true
}

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }
