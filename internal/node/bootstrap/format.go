package bootstrap

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/storage"
)

// A log directory is formatted by itself only when the node starts for the first time. Later, an
// empty directory is a disk that is not mounted, or one that was replaced; which of them, only an
// administrator knows (Options.FormatNew). Taken for an empty disk, it would turn partitions with
// records into empty ones. So it goes offline, with what the cluster thinks is there, and the other
// directories serve.
//
// A first start that is interrupted goes on with the next: each directory carries a mark from
// before the first of them is formatted until the node serves (storage.Dir.BeginFirstStart).

// FormatDirs formats the log directories that are new. Then other controllers may know the cluster.
func (b *Bootstrap) FormatDirs() error {
	if err := b.readReplaced(); err != nil {
		return err
	}
	for _, d := range b.dirs.All() {
		if d.Err() != nil {
			continue
		}
		if !d.Formatted() {
			if err := b.mayFormat(d); err != nil && b.dirs.CanLack(d.Path()) {
				d.TakeOffline(err)
				continue
			} else if err != nil {
				return err
			}
			if err := d.Format(b.view.ClusterID, b.view.NodeID); err != nil {
				return err
			}
			if b.declaredNew(d) {
				if err := b.noteReplaced(append(b.replaced, anyReplaced)); err != nil {
					return err
				}
			}
		}
		if b.declaredNew(d) {
			if err := d.EndFirstStart(); err != nil {
				return err
			}
		}
	}
	b.tellOthers(founder{clusterID: b.view.ClusterID})
	return nil
}

// mayFormat returns why a directory that is not formatted must stay so.
func (b *Bootstrap) mayFormat(d *storage.Dir) error {
	switch {
	case d.InFirstStart():
		return nil
	case !b.declaredNew(d):
		return fmt.Errorf("log directory %s is empty, but this node has run before: %s belongs to cluster %s. "+
			"If its disk is not mounted, mount it. If it is a new disk, say so with --format-new %s: what was on the old one is then gone from this node",
			d.Path(), b.known.Path(), b.view.ClusterID, d.Path())
	case d == b.dirs.Metadata() && b.view.Static.LoneVoter():
		return fmt.Errorf("log directory %s is empty, and held the only copy of the cluster's metadata: without it, no topic in %s is known. "+
			"Restore it, or begin a new cluster with other log.dirs", d.Path(), b.known.Path())
	}
	return nil
}

// declaredNew reports whether an administrator said that a directory is new.
func (b *Bootstrap) declaredNew(d *storage.Dir) bool {
	return slices.ContainsFunc(b.o.FormatNew, func(path string) bool { return samePath(path, d.Path()) })
}

// samePath reports whether two paths, relative ones included, name the same file.
func samePath(a, b string) bool {
	absoluteA, errA := filepath.Abs(a)
	absoluteB, errB := filepath.Abs(b)
	return errors.Join(errA, errB) == nil && absoluteA == absoluteB
}

// CheckDeclaredNew refuses what was declared to be new and is none of this node's directories.
func (b *Bootstrap) CheckDeclaredNew() error {
	for _, path := range b.o.FormatNew {
		if !slices.ContainsFunc(b.dirs.Paths(), func(p string) bool { return samePath(p, path) }) {
			return fmt.Errorf("--format-new %s: that is none of this node's log directories, which are %s", path, strings.Join(b.dirs.Paths(), ", "))
		}
	}
	return nil
}

// EndFirstStart takes the marks of a first start away, now that the node serves.
func (b *Bootstrap) EndFirstStart() error {
	for _, d := range b.dirs.All() {
		if err := d.EndFirstStart(); err != nil {
			return err
		}
	}
	return nil
}
