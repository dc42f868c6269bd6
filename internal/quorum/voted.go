package quorum

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"strings"

	"ottla/internal/base/vfs"
)

// A voteGuard keeps a voter from starting that has forgotten its votes, or entries that it
// acknowledged. Such a voter could help to elect a leader that lacks committed records. The guard
// owns votedFile and the files that bar a voter (generation.go). It words each refusal, with the
// remedy.
//
// Its rule: votedFile is written after the state file, and before a message of that term leaves. So
// the state file never has a lower term, unless it is an older copy.
type voteGuard struct {
	o   *VoterOptions
	dir string // of the metadata log
	// leastTerm is a term in which this voter has voted, if its raft state does not say so.
	leastTerm uint64
}

// votedFile tells a voter that has lost its state from a new one, which has none either. It stands
// beside the metadata log's directory, and says that the voter with this directory id has voted,
// and in which term last. An emptied disk has another directory id, and is another voter.
const votedFile = "ottla-voter"

const votedFormat = "# This controller has voted. Without %s-0 as it was in this term it must not vote again.\ndirectory.id=%s\nterm=%d\nvoters=%d\nchanged=%d\n"

// checksumKey begins the file's last line, which has the CRC-32C of all before it. Older files
// lack the line.
const checksumKey = "crc32c="

var errCorruptVote = errors.New("corrupt")

// A vote is what votedFile says.
type vote struct {
	term    uint64 // the last one in which this voter has voted; 0 if it never has
	voters  int    // how many there were
	changed uint64 // the raft entry that made it so many: see [membership]
}

// voted returns when this voter last voted. The error may wrap errCorruptVote.
func (g *voteGuard) voted() (last vote, err error) {
	path := filepath.Join(g.o.Dir, votedFile)
	b, err := vfs.ReadFile(g.o.FS, path)
	if errors.Is(err, fs.ErrNotExist) {
		return last, nil
	}
	if err != nil {
		return last, err
	}
	text, _, hasChecksum := strings.Cut(string(b), checksumKey)
	if hasChecksum && string(b) != withChecksum(text) {
		return last, fmt.Errorf("%s is %w: its checksum does not match", path, errCorruptVote)
	}
	_, id, _ := strings.Cut(text, "\ndirectory.id=")
	id, rest, _ := strings.Cut(id, "\n")
	if id != g.o.DirectoryID.String() {
		return last, nil
	}
	if _, err := fmt.Sscanf(rest, "term=%d\nvoters=%d\nchanged=%d", &last.term, &last.voters, &last.changed); err != nil {
		return vote{}, fmt.Errorf("%s is %w: %w", path, errCorruptVote, err)
	}
	return last, nil
}

func withChecksum(text string) string {
	return fmt.Sprintf("%s%s%08x\n", text, checksumKey, crc32.Checksum([]byte(text), castagnoli))
}

// writeVote records that this voter votes in the term of s, which must be on disk.
func (g *voteGuard) writeVote(s *raftState) error {
	path := filepath.Join(g.o.Dir, votedFile)
	text := withChecksum(fmt.Sprintf(votedFormat, Topic, g.o.DirectoryID, s.term, len(s.voters), s.changed))
	if err := vfs.WriteFileAtomic(g.o.FS, path, []byte(text)); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// checkVotes returns an error if raft's state is gone or an older copy. state is nil if there is no
// state file.
func (g *voteGuard) checkVotes(state *raftState) error {
	last, err := g.voted()
	isCurrent := state != nil && state.term >= last.term && state.changed >= last.changed
	switch corrupt := errors.Is(err, errCorruptVote); {
	case corrupt && state != nil:
		// The state file has passed a checksum of its own. Refusing to start here would lose a
		// voter to one flipped bit in a file that only repeats the state.
		g.o.Logger.Warn("the record of this controller's last vote is corrupt: rewriting it from raft's state", "error", err.Error())
		return g.writeVote(state)
	case corrupt:
		return fmt.Errorf("%w, and the raft state in %s is gone. So this controller must not vote. %s", err, g.dir, g.goOnWithout())
	case err != nil:
		return err
	case last.term == 0 || isCurrent:
		return nil
	case last.voters > 1 && state != nil:
		return g.forgot("the raft state in %s is an older copy: it is of term %d, and this controller has voted in term %d", g.dir, state.term, last.term)
	case last.voters > 1:
		return g.forgot("the raft state in %s is gone", g.dir)
	}
	// This was the only voter, so no other voter relies on what it has forgotten. It may continue
	// from its metadata log, but not from an empty one: that would look like a new cluster. It
	// keeps the term of its last vote, because brokers ignore a leader of an earlier epoch.
	there, err := holdsRecords(g.o.FS, g.dir)
	if err != nil {
		return err
	}
	if !there {
		return g.forgot("the metadata log in %s is gone", g.dir)
	}
	g.leastTerm = last.term
	g.o.Logger.Warn("raft's state is gone or an older copy: this controller, the only one, continues from the end of its metadata log", "dir", g.dir)
	return nil
}

// checkEntriesThere returns an error if raft's log, in dir, has no file. It has had one since
// before the first vote. It may lack one only if a crash came while the log was being emptied, to
// begin behind a new base.
func (g *voteGuard) checkEntriesThere(dir string, s *raftState) error {
	restarting := s.base.index > 0 && s.mark == s.base && s.commit <= s.base.index
	if s.term == 0 || restarting || !s.bootstrapped() {
		return nil
	}
	files, err := logFiles(g.o.FS, dir)
	if err == nil && len(files) == 0 {
		err = g.forgot("raft's log in %s is gone", dir)
	}
	return err
}

// forgot returns the error of a voter that lost what it must not forget. It says what an
// administrator can do.
func (g *voteGuard) forgot(format string, args ...any) error {
	what := fmt.Errorf(format, args...)
	if len(g.o.Voters) == 1 {
		return fmt.Errorf("%w, and no other controller has a copy. Bring the disk back as it was when this node stopped. Or copy %s-0 from a broker "+
			"of this cluster that is stopped, the one whose log is longest. If this is the only node, see: ottla help disaster", what, Topic)
	}
	return fmt.Errorf("%w. So this controller must not vote: it could undo what was committed. %s", what, g.goOnWithout())
}

// goOnWithout says how the cluster and this node go on without the vote of this controller.
func (g *voteGuard) goOnWithout() string {
	return fmt.Sprintf("Bring the disk back as it was when this node stopped. Meanwhile the other controllers continue, as long as more than half of all %d run; "+
		"this node can continue as a broker, with process.roles=broker and without itself in its controller.quorum.voters. If that state of the disk is lost: "+
		"%s, and give it a new vote with: ottla quorum remove %d && ottla quorum add %d. If most controllers are lost: ottla quorum recover",
		len(g.o.Voters), g.startAsNew(), g.o.NodeID, g.o.NodeID)
}

// holdsRecords reports whether there is anything of a metadata log in dir.
func holdsRecords(fsys vfs.FS, dir string) (bool, error) {
	if snapshots, err := listSnapshots(fsys, dir); err != nil || len(snapshots) > 0 {
		return err == nil, ignoreNotExist(err)
	}
	paths, err := logFiles(fsys, dir)
	for _, path := range paths {
		if info, err := fsys.Stat(path); err != nil || info.Size() > 0 {
			return true, err
		}
	}
	return false, err
}
