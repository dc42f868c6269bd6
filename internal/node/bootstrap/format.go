package broker

import (
	"context"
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

// formatDirs formats the log directories that are new. Then other controllers may know the cluster.
func (s *start) formatDirs(context.Context) error {
	if err := s.readReplaced(); err != nil {
		return err
	}
	for _, d := range s.dirs {
		if d.Err() != nil {
			continue
		}
		if !d.Formatted() {
			if err := s.mayFormat(d); err != nil && s.canLack(d.Path()) {
				d.TakeOffline(err)
				continue
			} else if err != nil {
				return err
			}
			if err := d.Format(s.clusterID, s.nodeID); err != nil {
				return err
			}
			s.formatted = true
			if s.declaredNew(d) {
				if err := s.noteReplaced(append(s.replaced, anyReplaced)); err != nil {
					return err
				}
			}
		}
		if s.declaredNew(d) {
			if err := d.EndFirstStart(); err != nil {
				return err
			}
		}
	}
	s.tellOthers(founder{clusterID: s.clusterID})
	return nil
}

// mayFormat returns why a directory that is not formatted must stay so.
func (s *start) mayFormat(d *storage.Dir) error {
	switch {
	case d.InFirstStart():
		return nil
	case !s.declaredNew(d):
		return fmt.Errorf("log directory %s is empty, but this node has run before: %s belongs to cluster %s. "+
			"If its disk is not mounted, mount it. If it is a new disk, say so with --format-new %s: what was on the old one is then gone from this node",
			d.Path(), s.known.Path(), s.clusterID, d.Path())
	case d == s.metadataDir() && s.static.LoneVoter():
		return fmt.Errorf("log directory %s is empty, and held the only copy of the cluster's metadata: without it, no topic in %s is known. "+
			"Restore it, or begin a new cluster with other log.dirs", d.Path(), s.known.Path())
	}
	return nil
}

// declaredNew reports whether an administrator said that a directory is new.
func (s *start) declaredNew(d *storage.Dir) bool {
	return slices.ContainsFunc(s.formatNew, func(path string) bool { return samePath(path, d.Path()) })
}

// samePath reports whether two paths, relative ones included, name the same file.
func samePath(a, b string) bool {
	absoluteA, errA := filepath.Abs(a)
	absoluteB, errB := filepath.Abs(b)
	return errors.Join(errA, errB) == nil && absoluteA == absoluteB
}

// checkDeclaredNew refuses what was declared to be new and is none of this node's directories.
func (s *start) checkDeclaredNew() error {
	for _, path := range s.formatNew {
		if !slices.ContainsFunc(s.paths(), func(p string) bool { return samePath(p, path) }) {
			return fmt.Errorf("--format-new %s: that is none of this node's log directories, which are %s", path, strings.Join(s.paths(), ", "))
		}
	}
	return nil
}

// endFirstStart takes the marks of a first start away, now that the node serves.
func (s *start) endFirstStart() error {
	for _, d := range s.dirs {
		if err := d.EndFirstStart(); err != nil {
			return err
		}
	}
	return nil
}
