package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"slices"

	"ottla/internal/base/vfs"
)

// raftState is what a voter must not forget, apart from raft's entries. It is one file, replaced as
// a whole. Its bytes are drawn in docs/reference/format/raft.md.
type raftState struct {
	term, vote, commit uint64 // raft's HardState

	membership // as of the entries that were applied, or newer

	// base is where raft's log begins: its first entry is base.index+1. What was before is in the
	// metadata log, below base.offset.
	base raftMark
	// snapshot is the newest checkpoint whose raft index is known. Followers that need entries up
	// to base get it instead. Its index is 0 if there is none.
	snapshot raftMark
	// mark says up to where the metadata log is surely on disk: base ≤ mark ≤ commit.
	mark raftMark
}

// A raftMark says where a raft entry ends in the metadata log: all entries up to index end at
// offset, and the last batch below that is of epoch.
type raftMark struct {
	index, term uint64
	offset      int64
	epoch       int32
}

const (
	stateMagic = 0x4f545251 // "OTRQ"
	// stateVersion is the version that is written. Version 1, which ends after the voters, is read.
	stateVersion = 2

	stateHeadSize  = 12         // magic, crc, version
	stateFixedSize = 8*3 + 28*3 // hard state, three marks
	stateMinSize   = stateHeadSize + stateFixedSize + 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errNoVotes says that the state file is there, but cannot be used.
var errNoVotes = errors.New("the votes of this controller cannot be read")

var errStateSize = errors.New("wrong size")

func (s *raftState) encode() []byte {
	b := make([]byte, stateHeadSize)
	for _, n := range []uint64{s.term, s.vote, s.commit} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	for _, m := range []raftMark{s.base, s.snapshot, s.mark} {
		b = binary.BigEndian.AppendUint64(b, m.index)
		b = binary.BigEndian.AppendUint64(b, m.term)
		b = binary.BigEndian.AppendUint64(b, uint64(m.offset))
		b = binary.BigEndian.AppendUint32(b, uint32(m.epoch))
	}
	b = s.membership.append(b)
	binary.BigEndian.PutUint32(b[0:], stateMagic)
	binary.BigEndian.PutUint32(b[8:], stateVersion)
	binary.BigEndian.PutUint32(b[4:], crc32.Checksum(b[8:], castagnoli))
	return b
}

func decodeRaftState(b []byte) (*raftState, error) {
	if len(b) < stateMinSize {
		return nil, errStateSize
	}
	if binary.BigEndian.Uint32(b) != stateMagic {
		return nil, errors.New("its magic number is wrong")
	}
	if binary.BigEndian.Uint32(b[4:]) != crc32.Checksum(b[8:], castagnoli) {
		return nil, errors.New("its checksum is wrong")
	}
	version := binary.BigEndian.Uint32(b[8:])
	if version == 0 || version > stateVersion {
		return nil, fmt.Errorf("it has version %d, and this ottla knows the versions up to %d", version, stateVersion)
	}
	b = b[stateHeadSize:]
	next := func() uint64 {
		n := binary.BigEndian.Uint64(b)
		b = b[8:]
		return n
	}
	s := &raftState{term: next(), vote: next(), commit: next()}
	for _, m := range []*raftMark{&s.base, &s.snapshot, &s.mark} {
		*m = raftMark{index: next(), term: next(), offset: int64(next()), epoch: int32(binary.BigEndian.Uint32(b))}
		b = b[4:]
	}
	if version == 1 {
		b = append(slices.Clone(b), make([]byte, 4+4+8)...)
	}
	members, rest, ok := takeMembership(b)
	if !ok || len(rest) > 0 {
		return nil, errStateSize
	}
	s.membership = members
	return s, s.check()
}

// check returns an error if an inequality does not hold that every state of ours satisfies.
func (s *raftState) check() error {
	switch {
	case s.mark.index < s.base.index || s.mark.offset < s.base.offset || s.base.offset < 0:
		return fmt.Errorf("its flushed position (index %d, offset %d) is before its base (index %d, offset %d)",
			s.mark.index, s.mark.offset, s.base.index, s.base.offset)
	case s.commit < s.mark.index:
		return fmt.Errorf("its commit index %d is below its flushed index %d", s.commit, s.mark.index)
	case s.snapshot.index > s.mark.index || s.snapshot.offset > s.mark.offset:
		return fmt.Errorf("its snapshot (index %d, offset %d) is ahead of the flushed position (index %d, offset %d)",
			s.snapshot.index, s.snapshot.offset, s.mark.index, s.mark.offset)
	}
	return nil
}

// precedes reports whether an epoch, of quorum-state or of the metadata log, is later than the
// term. A voter saves its term before it writes either. So another program has used that epoch,
// unless the state is an older copy.
func (s *raftState) precedes(epoch int32) bool { return uint64(max(0, epoch)) > s.term }

// commitTo raises the commit index to an entry, and the term to that entry's if a crash came before
// it was saved. Otherwise raft would acknowledge the entry's index to a leader of an earlier term.
func (s *raftState) commitTo(entry logEnd) {
	if entry.index <= s.commit {
		return
	}
	if s.commit = entry.index; entry.term > s.term {
		s.term, s.vote = entry.term, 0
	}
}

// saveState writes the state file. The commit index in it is that of an entry that is on disk.
func (vs *voterStore) saveState() error {
	s := *vs.state
	if vs.raft != nil {
		s.commit = min(s.commit, vs.raft.last)
	}
	path := filepath.Join(vs.log.dir, raftDir, stateFile)
	if err := vfs.WriteFileAtomic(vs.o.FS, path, s.encode()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// saveMark syncs the metadata log and notes in the state file how far it is.
func (vs *voterStore) saveMark() error {
	if vs.state.mark == vs.applied {
		return nil
	}
	if err := vs.log.log.Flush(vs.applied.offset); err != nil {
		return fmt.Errorf("flush %s: %w", vs.log.dir, err)
	}
	vs.state.mark = vs.applied
	return vs.saveState()
}

func readState(fsys vfs.FS, dir string) (*raftState, error) {
	path := filepath.Join(dir, raftDir, stateFile)
	b, err := vfs.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	s, err := decodeRaftState(b)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", errNoVotes, path, err)
	}
	return s, nil
}
