package quorum

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"ottla/internal/record"
	"ottla/internal/storage"
)

// cacheBytes bounds the entries that are kept in memory, for followers that are only a little
// behind. Others are read from the file.
const cacheBytes = 4 << 20

// A raftLog keeps raft's entries in a log of Kafka's format. Entry i is the batch at offset i, and
// the entry's term is the batch's leader epoch. It implements [raft.Storage]. Only the driver uses
// it.
type raftLog struct {
	log *storage.Log
	// state is the driver's: it holds raft's hard state, the members, base and snapshot.
	state *raftState
	last  uint64 // index of the last entry; base.index if there is none
	// terms says at which index each term begins, in ascending order. The first begins at
	// base.index.
	terms []termStart
	// cache holds the last entries up to last, without a gap.
	cache      []*pb.Entry
	cacheBytes int
	// lacking says that another node needs a snapshot, and there is none that can be read. Any
	// goroutine may use it.
	lacking atomic.Bool
}

type termStart struct{ index, term uint64 }

// openRaftLog opens raft's log and reads the entries behind state's base. It returns errLostEntries
// if some are missing that this voter confirmed, and truncates the log at a torn write: see
// [holeError.isTornWrite].
//
// It raises state's commit index to the last change of the members but one: a leader proposes a
// change only after the previous one is committed. The saved index may lag, and a voter that is two
// changes behind its log could be elected by a majority that is disjoint from the current one.
func openRaftLog(log *storage.Log, state *raftState) (*raftLog, error) {
	r := &raftLog{log: log, state: state}
	r.forget()
	if end := uint64(log.End().Offset); end <= state.base.index || uint64(log.StartOffset()) > state.base.index+1 {
		// A crash came after the new base was saved, and before the log was emptied.
		if err := r.restart(); err != nil {
			return nil, err
		}
	}
	var lastChange logEnd // the last entry so far that changes the members
	for r.last+1 < uint64(log.End().Offset) {
		entries, err := r.load(r.last+1, scanBytes)
		if hole := new(holeError); errors.As(err, &hole) && hole.isTornWrite() {
			err = log.TruncateTo(int64(r.last) + 1)
		}
		if err != nil {
			return nil, err
		}
		r.remember(entries)
		for _, e := range entries {
			if e.GetType() != pb.EntryNormal {
				state.commitTo(lastChange)
				lastChange = logEnd{e.GetTerm(), e.GetIndex()}
			}
		}
	}
	if r.last < state.commit {
		return nil, fmt.Errorf("%w: raft's log ends at entry %d, but %d entries were committed", errLostEntries, r.last, state.commit)
	}
	return r, nil
}

// restart empties the log. Its next entry is the one behind the base.
func (r *raftLog) restart() error {
	r.forget()
	if err := r.log.TruncateFullyAndStartAt(int64(r.state.base.index) + 1); err != nil {
		return fmt.Errorf("empty raft's log: %w", err)
	}
	return nil
}

func (r *raftLog) forget() {
	r.last = r.state.base.index
	r.terms = []termStart{{r.state.base.index, r.state.base.term}}
	r.cache, r.cacheBytes = nil, 0
}

// append writes entries and syncs them. They replace what the log has from the first one's index
// on.
func (r *raftLog) append(entries []*pb.Entry) error {
	first := entries[0].GetIndex()
	if first <= r.last {
		if err := r.log.TruncateTo(int64(first)); err != nil {
			return fmt.Errorf("truncate raft's log to entry %d: %w", first, err)
		}
		r.cut(first)
	}
	var batches []byte
	for _, e := range entries {
		batches = appendEntry(batches, e, first)
	}
	if _, err := r.log.AppendAsFollower(batches); err != nil {
		return fmt.Errorf("append entry %d to raft's log: %w", first, err)
	}
	r.remember(entries)
	if err := r.log.Flush(int64(r.last) + 1); err != nil {
		return fmt.Errorf("flush raft's log: %w", err)
	}
	return nil
}

// cut drops the entries from index on from memory.
func (r *raftLog) cut(index uint64) {
	r.last = index - 1
	for len(r.terms) > 1 && r.terms[len(r.terms)-1].index >= index {
		r.terms = r.terms[:len(r.terms)-1]
	}
	for len(r.cache) > 0 && r.cache[len(r.cache)-1].GetIndex() >= index {
		r.cacheBytes -= len(r.cache[len(r.cache)-1].GetData())
		r.cache = r.cache[:len(r.cache)-1]
	}
	r.cache = r.cache[:len(r.cache):len(r.cache)] // raft may still read what is behind: never overwrite it
}

// remember notes the entries that now follow the last one in the log.
func (r *raftLog) remember(entries []*pb.Entry) {
	for _, e := range entries {
		r.last = e.GetIndex()
		if e.GetTerm() != r.terms[len(r.terms)-1].term {
			r.terms = append(r.terms, termStart{e.GetIndex(), e.GetTerm()})
		}
		r.cacheBytes += len(e.GetData())
	}
	r.cache = append(r.cache, entries...)
	drop := 0
	for ; r.cacheBytes > cacheBytes && drop < len(r.cache)-1; drop++ {
		r.cacheBytes -= len(r.cache[drop].GetData())
	}
	if drop > 0 {
		r.cache = append([]*pb.Entry(nil), r.cache[drop:]...) // a copy, so that the dropped ones can be freed
	}
}

// load reads entries from the file, from index on. It returns at least one, and more up to
// maxBytes.
func (r *raftLog) load(index uint64, maxBytes int) ([]*pb.Entry, error) {
	b, err := readBatches(r.log, int64(index), r.log.End(), maxBytes)
	if err != nil {
		return nil, fmt.Errorf("read raft's log at entry %d: %w", index, err)
	}
	var entries []*pb.Entry
	err = eachBatch(b, func(h record.Header, batch []byte) error {
		if h.BaseOffset < int64(index) {
			return nil
		}
		e, err := decodeEntry(h, batch)
		if err != nil {
			return fmt.Errorf("raft's log at entry %d: %w", h.BaseOffset, err)
		}
		if want := index + uint64(len(entries)); e.GetIndex() != want {
			return &holeError{want: want, got: e.GetIndex(), group: uint64(h.BaseTimestamp)}
		}
		entries = append(entries, e)
		return nil
	})
	if len(entries) > 0 {
		return entries, nil // the next call returns the error
	}
	return nil, cmp.Or(err, fmt.Errorf("%w: raft's log lacks entry %d", errLostEntries, index))
}

// release deletes the entries up to the base. Space becomes free a segment at a time.
func (r *raftLog) release() error {
	base := r.state.base
	if _, err := r.log.DeleteRecordsBefore(int64(base.index) + 1); err != nil {
		return fmt.Errorf("delete raft's entries up to %d: %w", base.index, err)
	}
	drop := 0
	for drop < len(r.terms)-1 && r.terms[drop+1].index <= base.index {
		drop++
	}
	r.terms = append([]termStart{{base.index, r.terms[drop].term}}, r.terms[drop+1:]...)
	for len(r.cache) > 0 && r.cache[0].GetIndex() <= base.index {
		r.cacheBytes -= len(r.cache[0].GetData())
		r.cache = r.cache[1:]
	}
	return nil
}

// walk calls visit with each entry in (from, to], from the oldest on.
func (r *raftLog) walk(from, to uint64, visit func(*pb.Entry) error) error {
	for from < to {
		entries, err := r.Entries(from+1, to+1, scanBytes)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if err := visit(e); err != nil {
				return err
			}
		}
		from += uint64(len(entries))
	}
	return nil
}

// InitialState implements [raft.Storage].
func (r *raftLog) InitialState() (*pb.HardState, *pb.ConfState, error) {
	s := r.state
	return &pb.HardState{Term: &s.term, Vote: &s.vote, Commit: &s.commit}, s.confState(), nil
}

// Entries implements [raft.Storage].
func (r *raftLog) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	if lo <= r.state.base.index {
		return nil, raft.ErrCompacted
	}
	if hi > r.last+1 {
		return nil, raft.ErrUnavailable
	}
	if len(r.cache) > 0 && lo >= r.cache[0].GetIndex() {
		first := r.cache[0].GetIndex()
		return limit(r.cache[lo-first:hi-first:hi-first], maxSize), nil
	}
	entries, err := r.load(lo, int(min(maxSize, scanBytes)))
	if err != nil {
		return nil, err
	}
	return limit(entries[:min(uint64(len(entries)), hi-lo)], maxSize), nil
}

// limit returns the first entries that take maxSize bytes together, and at least one.
func limit(entries []*pb.Entry, maxSize uint64) []*pb.Entry {
	var size uint64
	for i, e := range entries {
		if size += entrySize(e); size > maxSize && i > 0 {
			return entries[:i:i]
		}
	}
	return entries
}

// Term implements [raft.Storage].
func (r *raftLog) Term(i uint64) (uint64, error) {
	if i < r.state.base.index {
		return 0, raft.ErrCompacted
	}
	if i > r.last {
		return 0, raft.ErrUnavailable
	}
	for n := len(r.terms) - 1; ; n-- {
		if r.terms[n].index <= i {
			return r.terms[n].term, nil
		}
	}
}

// lastTerm returns the term of the last entry, or that of the base if there is none.
func (r *raftLog) lastTerm() uint64 { return r.terms[len(r.terms)-1].term }

// LastIndex implements [raft.Storage].
func (r *raftLog) LastIndex() (uint64, error) { return r.last, nil }

// FirstIndex implements [raft.Storage].
func (r *raftLog) FirstIndex() (uint64, error) { return r.state.base.index + 1, nil }

// Snapshot implements [raft.Storage]. It only names the checkpoint. The follower fetches the file
// in pieces.
func (r *raftLog) Snapshot() (*pb.Snapshot, error) {
	s := r.state.snapshot
	if s.index < r.state.base.index || s.index == 0 {
		r.lacking.Store(true)
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &pb.Snapshot{
		Data:     r.state.membership.append(appendSnapshotID(nil, SnapshotID{EndOffset: s.offset, Epoch: s.epoch})),
		Metadata: &pb.SnapshotMetadata{Index: &s.index, Term: &s.term, ConfState: r.state.confState()},
	}, nil
}
