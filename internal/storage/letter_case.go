package storage

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/base/topicpartition"
)

// IgnoresCase reports whether the file system of a formatted directory finds a file by its name in
// another letter case.
func (d *Dir) IgnoresCase() bool {
	_, err := d.fs.Stat(filepath.Join(d.o.Path, strings.ToUpper(metaPropertiesFile)))
	return err == nil
}

// checkLetterCase refuses a new partition whose directory would be that of another one. The usual
// file systems of macOS and Windows take "Orders-0" and "orders-0" for the same name, while Kafka's
// topics differ by case. Two logs would then write the same files. The controller refuses such a
// topic, unless it was created before this broker registered.
func (d *Dir) checkLetterCase(tp topicpartition.ByName) error {
	if _, err := d.fs.Stat(filepath.Join(d.o.Path, tp.String())); err != nil {
		return nil // there is none, or opening the log meets the error too
	}
	entries, err := d.fs.ReadDir(d.o.Path)
	if err != nil {
		return d.health.judge(fmt.Errorf("list log directory: %w", err))
	}
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == tp.String() }) {
		return nil
	}
	return fmt.Errorf("the file system of %s ignores letter case, and has a partition whose name differs from %s only by that: "+
		"delete one of the topics, or use a case-sensitive volume", d.o.Path, tp)
}
