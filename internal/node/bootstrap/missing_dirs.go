package broker

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/base/vfs"
	"ottla/internal/metadata"
	"ottla/internal/quorum"
	"ottla/internal/storage"
)

// An administrator's word that log directories are gone outlives the start at which it was given:
// the metadata may go on naming them for a while. A file beside the metadata log has their ids, one
// a line, or anyReplaced until they are known.
const anyReplaced = "any"

func (s *start) replacedPath() string {
	return filepath.Join(s.metadataDir().Path(), "ottla-replaced")
}

func (s *start) readReplaced() error {
	text, err := vfs.ReadFile(s.fs, s.replacedPath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.replaced = strings.Fields(string(text))
	return nil
}

func (s *start) noteReplaced(ids []string) error {
	s.replaced = ids
	return vfs.WriteFileAtomic(s.fs, s.replacedPath(), []byte(strings.Join(ids, "\n")+"\n"))
}

// checkPlacements refuses to go on if the metadata says that this node keeps a partition in a log
// directory that it does not have: a disk that is not mounted would seem to be an empty partition.
// It is asked at every start, as there may be an old directory under a mount point.
func (s *start) checkPlacements(img *metadata.Image) error {
	if slices.ContainsFunc(s.dirs, func(d *storage.Dir) bool { return d.Err() != nil && d.ID().IsZero() }) {
		return nil // it may be there, and then stays offline
	}
	replaced := slices.DeleteFunc(slices.Clone(s.replaced), func(id string) bool { return id == anyReplaced })
	declared := len(s.formatNew) > 0 || len(replaced) < len(s.replaced)
	for topic := range img.Topics() {
		for id, p := range topic.Partitions() {
			assigned, ok := p.Directory(s.nodeID)
			if !ok || assigned.IsReserved() || slices.ContainsFunc(s.dirs, func(d *storage.Dir) bool { return d.ID() == assigned }) ||
				slices.Contains(replaced, assigned.String()) {
				continue
			}
			if declared {
				replaced = append(replaced, assigned.String())
				continue
			}
			return fmt.Errorf("node %d keeps %s-%d in log directory %s, which is none of log.dirs. If a disk is not mounted, mount it. "+
				"If it is gone for good, name the directory that replaces it: --format-new %s", s.nodeID, topic.Name, id, assigned, s.static.LogDirs()[0])
		}
	}
	if slices.Equal(replaced, s.replaced) {
		return nil
	}
	return s.noteReplaced(replaced)
}

// checkMetadataLog refuses to begin without the metadata log where this node seems to have one, in
// another directory: then log.dirs has another order than before, or two disks were swapped. To a
// new metadata log all partitions would be strays. For a lone controller any partition is a sign.
func (s *start) checkMetadataLog() error {
	dir, name := s.metadataDir(), quorum.Topic+"-0"
	if s.declaredNew(dir) {
		return nil
	}
	if _, err := s.fs.Stat(filepath.Join(dir.Path(), name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, d := range s.dirs {
		if d.Err() != nil {
			continue
		}
		found, err := d.Holds()
		if err != nil {
			return err
		}
		if _, err := s.fs.Stat(filepath.Join(d.Path(), name)); err == nil {
			found = name
		} else if !s.static.LoneVoter() {
			continue
		}
		if found != "" {
			return fmt.Errorf("the metadata log is not in %s, but %s is there, so this node has run before. If log.dirs names the directories in another order now, "+
				"or two disks were swapped, undo that, or set metadata.log.dir to the directory that has %s: without it, no topic is known", dir.Path(), filepath.Join(d.Path(), found), name)
		}
	}
	return nil
}

// hasPartitions reports whether this node has partitions, and so has been in a cluster. For a lone
// controller checkMetadataLog has looked at that.
func (s *start) hasPartitions() (bool, error) {
	if s.static.LoneVoter() {
		return false, nil
	}
	for _, d := range s.dataDirs() {
		if d.Err() != nil {
			continue
		}
		if found, err := d.Holds(); err != nil || found != "" && found != quorum.Topic+"-0" {
			return true, err
		}
	}
	return false, nil
}
