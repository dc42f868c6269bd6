package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
)

// incomingPrefix begins the name of an empty file in a log directory; a topic id, a dot and a
// partition number follow. The file says that the controller may name this directory for a replica
// whose log is still in another one. It is ours; Apache ignores files in a log directory.
const incomingPrefix = "ottla-incoming."

func (d *Dir) incomingPath(r topicpartition.ByID) string {
	return filepath.Join(d.o.Path, fmt.Sprintf("%s%s.%d", incomingPrefix, r.TopicID, r.Partition))
}

// NoteIncoming durably notes a replica that is to move to this directory and is not known to have
// arrived. Call it before the controller is told that the replica is in this directory.
func (d *Dir) NoteIncoming(r topicpartition.ByID) error {
	if err := d.health.err(); err != nil {
		return err
	}
	if err := vfs.WriteFileAtomic(d.fs, d.incomingPath(r), nil); err != nil {
		return d.health.judge(fmt.Errorf("record an incoming replica: %w", err))
	}
	return nil
}

// ForgetIncoming removes what NoteIncoming wrote. A note that stays, or comes back after a crash,
// does no harm, so an error is only logged.
func (d *Dir) ForgetIncoming(r topicpartition.ByID) {
	if err := d.fs.Remove(d.incomingPath(r)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.o.Logger.Warn("the marker of a move between log directories could not be removed", "path", d.incomingPath(r), "error", err.Error())
	}
}

// Incoming returns the replicas that were noted and not forgotten. It lists the directory.
func (d *Dir) Incoming() (map[topicpartition.ByID]bool, error) {
	entries, err := d.fs.ReadDir(d.o.Path)
	if err != nil {
		return nil, d.health.judge(fmt.Errorf("list log directory: %w", err))
	}
	found := map[topicpartition.ByID]bool{}
	for _, e := range entries {
		name, ok := strings.CutPrefix(e.Name(), incomingPrefix)
		if !ok {
			continue
		}
		topic, number, _ := strings.Cut(name, ".")
		id, idErr := uuid.Parse(topic)
		partition, err := strconv.ParseInt(number, 10, 32)
		if idErr == nil && err == nil {
			found[topicpartition.ByID{TopicID: id, Partition: int32(partition)}] = true
		}
	}
	return found, nil
}
