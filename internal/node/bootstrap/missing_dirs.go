package bootstrap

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

func (b *Bootstrap) replacedPath() string {
	return filepath.Join(b.dirs.Metadata().Path(), "ottla-replaced")
}

func (b *Bootstrap) readReplaced() error {
	text, err := vfs.ReadFile(b.dirs.FS, b.replacedPath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	b.replaced = strings.Fields(string(text))
	return nil
}

func (b *Bootstrap) noteReplaced(ids []string) error {
	b.replaced = ids
	return vfs.WriteFileAtomic(b.dirs.FS, b.replacedPath(), []byte(strings.Join(ids, "\n")+"\n"))
}

// CheckPlacements refuses to go on if the metadata says that this node keeps a partition in a log
// directory that it does not have: a disk that is not mounted would seem to be an empty partition.
// It is asked at every start, as there may be an old directory under a mount point.
func (b *Bootstrap) CheckPlacements(img *metadata.Image) error {
	if slices.ContainsFunc(b.dirs.All(), func(d *storage.Dir) bool { return d.Err() != nil && d.ID().IsZero() }) {
		return nil // it may be there, and then stays offline
	}
	replaced := slices.DeleteFunc(slices.Clone(b.replaced), func(id string) bool { return id == anyReplaced })
	declared := len(b.o.FormatNew) > 0 || len(replaced) < len(b.replaced)
	for topic := range img.Topics() {
		for id, p := range topic.Partitions() {
			assigned, ok := p.Directory(b.view.NodeID)
			if !ok || assigned.IsReserved() || slices.ContainsFunc(b.dirs.All(), func(d *storage.Dir) bool { return d.ID() == assigned }) ||
				slices.Contains(replaced, assigned.String()) {
				continue
			}
			if declared {
				replaced = append(replaced, assigned.String())
				continue
			}
			return fmt.Errorf("node %d keeps %s-%d in log directory %s, which is none of log.dirs. If a disk is not mounted, mount it. "+
				"If it is permanently lost, name the directory that replaces it: --format-new %s", b.view.NodeID, topic.Name, id, assigned, b.replacementHint())
		}
	}
	if slices.Equal(replaced, b.replaced) {
		return nil
	}
	return b.noteReplaced(replaced)
}

// replacementHint returns the argument to suggest for --format-new. Of several log directories,
// only the administrator knows which one is new.
func (b *Bootstrap) replacementHint() string {
	paths := b.view.Static.LogDirs()
	if len(paths) == 1 {
		return paths[0]
	}
	return "DIR, where DIR is one of " + strings.Join(paths, ", ")
}

// CheckMetadataLog refuses to begin without the metadata log where this node seems to have one, in
// another directory: then log.dirs has another order than before, or two disks were swapped. To a
// new metadata log all partitions would be strays. For a lone controller any partition is a sign.
func (b *Bootstrap) CheckMetadataLog() error {
	dir, name := b.dirs.Metadata(), quorum.Topic+"-0"
	if b.declaredNew(dir) {
		return nil
	}
	if _, err := b.dirs.FS.Stat(filepath.Join(dir.Path(), name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, d := range b.dirs.All() {
		if d.Err() != nil {
			continue
		}
		found, err := d.Holds()
		if err != nil {
			return err
		}
		if _, err := b.dirs.FS.Stat(filepath.Join(d.Path(), name)); err == nil {
			found = name
		} else if !b.view.Static.LoneVoter() {
			continue
		}
		if found != "" {
			return fmt.Errorf("the metadata log is not in %s, but %s is there, so this node has run before. If log.dirs names the directories in another order now, "+
				"or two disks were swapped, undo that, or set metadata.log.dir to the directory that has %s: without it, no topic is known", dir.Path(), filepath.Join(d.Path(), found), name)
		}
	}
	return nil
}

// HasPartitions reports whether this node has partitions, and so has been in a cluster. For a lone
// controller CheckMetadataLog has looked at that.
func (b *Bootstrap) HasPartitions() (bool, error) {
	if b.view.Static.LoneVoter() {
		return false, nil
	}
	for _, d := range b.dirs.Data() {
		if d.Err() != nil {
			continue
		}
		if found, err := d.Holds(); err != nil || found != "" && found != quorum.Topic+"-0" {
			return true, err
		}
	}
	return false, nil
}
