package journal

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"slices"

	"ottla/internal/base/vfs"
)

// A Stored is an entry in a journal's file.
type Stored struct {
	Entry
	// At is the position of the entry's bytes in the journal's file, or among the entries of a
	// compressed commit. [Load] reads them.
	At int64

	commit foundCommit
}

// Contents is what a journal has that was committed and not released.
type Contents struct {
	// Entries are those of the intact commits, ordered by token, segment and position. The last
	// commits may not have been acknowledged.
	Entries []Stored
	// Corruption, unless it is empty, says why durable commits may be missing from Entries.
	Corruption string
	// Shrunk says that the file has only its header, as after [Empty].
	Shrunk bool
	// Replayed says that the entries must not be written again: see [MarkReplayed].
	Replayed bool

	header header
	// unproven are the commits among Entries of which nothing says that they were durable.
	unproven []foundCommit
}

// A foundCommit is an intact commit in a journal's file.
type foundCommit struct {
	sequence   uint64
	pos        int64
	bytes      int // without padding
	compressed bool
}

// read reads the commit again into b, which has its size.
func (c foundCommit) read(file io.ReaderAt, b []byte) error {
	if n, err := file.ReadAt(b, c.pos); n < len(b) {
		return err
	}
	if !intact(b) || decodeCommitHeader(b).sequence != c.sequence { // the next Read takes it for torn
		return fmt.Errorf("commit %d has left the page cache, and is not on the disk", c.sequence)
	}
	return nil
}

// Read reads a journal's file, and checks all commits against their checksums. An error means that
// the disk has failed, or that the file is of a later format version.
//
// A commit that is not intact counts as torn by a crash, unless the header or a later commit says
// that it was durable. It is left out, and so are all later ones. Nothing tells that from a
// corruption of just this commit.
func Read(file vfs.File) (c Contents, err error) {
	size, err := file.Size()
	if err != nil {
		return c, fmt.Errorf("read journal: %w", err)
	}
	s := scan{names: map[string]string{}}
	r := bufio.NewReaderSize(io.NewSectionReader(file, 0, size), int(min(size, 2*maxCommitBytes)))
	found, err := s.readHeader(r, size)
	if err == nil && found {
		err = s.readCommits(r, size)
	}
	if err != nil {
		return c, fmt.Errorf("read %s: %w", file.Name(), err)
	}
	if !found {
		return Contents{Corruption: "it has no intact header"}, nil
	}
	missing, corruption := s.firstMissing(size)
	if corruption == "" {
		s.entries = slices.DeleteFunc(s.entries, func(e Stored) bool { return e.commit.sequence > missing })
	}
	slices.SortFunc(s.entries, func(a, b Stored) int {
		return cmp.Or(cmp.Compare(a.Token, b.Token), cmp.Compare(a.Segment, b.Segment), cmp.Compare(a.Pos, b.Pos))
	})
	c = Contents{Entries: s.entries, Corruption: corruption, Shrunk: size == firstCommit, Replayed: s.header.replayed, header: s.header}
	for _, commit := range s.commits {
		if max(s.durable, s.header.next) <= commit.sequence && commit.sequence < missing {
			c.unproven = append(c.unproven, commit)
		}
	}
	return c, nil
}

// A scan is one pass over the file.
type scan struct {
	header    header
	entries   []Stored
	commits   []foundCommit
	durable   uint64            // by these, all commits below this sequence number were durable
	fileBytes int64             // the longest that the file has been, by these
	names     map[string]string // so that the entries of a log share its name
	inflated  []byte            // only to reuse its memory
}

// readHeader takes the first copy that is intact, which is the newest.
func (s *scan) readHeader(r *bufio.Reader, size int64) (found bool, err error) {
	if size < firstCommit {
		return false, nil
	}
	b, err := r.Peek(firstCommit)
	for i := 0; i < headerCopies && err == nil && !found; i++ {
		s.header, found, err = decodeHeader(b[i*blockBytes:])
	}
	return found, err
}

// readCommits looks at the start of every block that is not part of an intact commit.
func (s *scan) readCommits(r *bufio.Reader, size int64) error {
	for pos, skip := int64(0), int64(firstCommit); pos+skip+commitHeaderBytes <= size; {
		if _, err := r.Discard(int(skip)); err != nil {
			return err
		}
		pos, skip = pos+skip, blockBytes
		b, err := r.Peek(commitHeaderBytes)
		if err != nil {
			return err
		}
		h := decodeCommitHeader(b)
		if h.salt != s.header.salt || h.sequence < s.header.oldest || h.bytes < commitHeaderBytes || int64(h.bytes) > min(maxCommitBytes, size-pos) {
			continue
		}
		if b, err = r.Peek(h.bytes); err != nil {
			return err
		}
		if c := (foundCommit{h.sequence, pos, h.bytes, h.compressed}); intact(b) && s.addEntries(b, c) {
			s.commits, s.fileBytes = append(s.commits, c), max(s.fileBytes, h.fileBytes)
			s.durable = max(s.durable, h.sequence-min(h.sequence, uint64(h.inFlight)))
			skip = padded(int64(h.bytes))
		}
	}
	return nil
}

// addEntries adds the entries of an intact commit. It adds none, and returns false, if they do not
// fill it exactly.
func (s *scan) addEntries(commit []byte, c foundCommit) bool {
	b, err := entriesOf(commit, &s.inflated)
	if err != nil {
		return false
	}
	entries, pos := s.entries, c.pos+commitHeaderBytes
	if c.compressed {
		pos = 0
	}
	for len(b) > 0 {
		e, name, ok := decodeEntry(b)
		if !ok {
			return false
		}
		if e.Log, ok = s.names[string(name)]; !ok {
			e.Log = string(name)
			s.names[e.Log] = e.Log
		}
		entries = append(entries, Stored{e, pos + int64(entryHeaderBytes+len(name)), c})
		b, pos = b[e.size():], pos+int64(e.size())
	}
	s.entries = entries
	return true
}

// firstMissing returns the lowest sequence number that counts and has no intact commit. corruption
// is the evidence that a durable commit is missing, or "".
func (s *scan) firstMissing(size int64) (missing uint64, corruption string) {
	slices.SortFunc(s.commits, func(a, b foundCommit) int { return cmp.Compare(a.sequence, b.sequence) })
	missing = s.header.oldest
	for _, commit := range s.commits { // one that found the disk full may be there twice
		if commit.sequence == missing {
			missing++
		}
	}
	switch {
	case missing < s.durable:
		corruption = fmt.Sprintf("commit %d is corrupt, and a later commit says that it was durable", missing)
	case missing < s.header.next:
		corruption = fmt.Sprintf("commit %d is corrupt, and was durable", missing)
	case size < s.fileBytes:
		corruption = fmt.Sprintf("it has %d bytes, and had %d", size, s.fileBytes)
	}
	return missing, corruption
}
