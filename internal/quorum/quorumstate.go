package quorum

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
)

// quorumState is Kafka's quorum-state file (QuorumStateData.json). ottla keeps its votes elsewhere.
// It writes this file for Apache Kafka, which may take the directory over and must not begin in an
// epoch that was used. It reads the file when Apache Kafka had the directory before.
type quorumState struct {
	LeaderID         int32  `json:"leaderId"`
	LeaderEpoch      int32  `json:"leaderEpoch"`
	VotedID          int32  `json:"votedId"`
	VotedDirectoryID string `json:"votedDirectoryId,omitempty"` // version 1
	DataVersion      *int16 `json:"data_version"`
}

func (q quorumState) encode() []byte {
	version := int16(1)
	q.DataVersion = &version
	if q.VotedDirectoryID == "" {
		q.VotedDirectoryID = uuid.Zero.String()
	}
	b, err := json.Marshal(q)
	if err != nil {
		panic(err) // a struct of numbers and a string always marshals
	}
	return b
}

func decodeQuorumState(b []byte) (quorumState, error) {
	q := quorumState{LeaderID: NoLeader, LeaderEpoch: -1, VotedID: NoLeader}
	if err := json.Unmarshal(b, &q); err != nil {
		return q, err
	}
	switch {
	case q.DataVersion == nil:
		return q, errors.New("it has no data_version")
	case *q.DataVersion < 0 || *q.DataVersion > 1:
		return q, fmt.Errorf("its data_version is %d, and 0 and 1 are known", *q.DataVersion)
	case q.LeaderEpoch < -1 || q.LeaderEpoch == math.MaxInt32:
		return q, fmt.Errorf("its leaderEpoch is %d", q.LeaderEpoch)
	}
	return q, nil
}

func (vs *voterStore) saveQuorumState() error {
	return saveQuorumState(vs.o.FS, vs.log.dir, quorumState{LeaderID: NoLeader, LeaderEpoch: int32(vs.state.term), VotedID: NoLeader})
}

func saveQuorumState(fs vfs.FS, dir string, q quorumState) error {
	path := filepath.Join(dir, quorumStateFile)
	if err := vfs.WriteFileAtomic(fs, path, q.encode()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

func readQuorumState(fsys vfs.FS, dir string) (*quorumState, error) {
	path := filepath.Join(dir, quorumStateFile)
	b, err := vfs.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	q, err := decodeQuorumState(b)
	if err != nil {
		return nil, fmt.Errorf("%s cannot be used: %w. Restore it, or write one with the leaderEpoch that other controllers or brokers last saw", path, err)
	}
	return &q, nil
}
