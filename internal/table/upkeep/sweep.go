package upkeep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"path"
	"strings"
	"time"

	"ottla/internal/objstore"
	"ottla/internal/table/datafile"
	"ottla/internal/table/format"
)

// maxDeletions bounds the time and the memory of one sweep.
const maxDeletions = 2000

// Swept is what a sweep has deleted.
type Swept struct {
	Files int
	Bytes int64
	More  bool // the sweep has reached its limit, and another should follow soon
}

// Sweep deletes the files of expired snapshots and failed commits. m must come from the catalog,
// but may be stale. A file is deleted only if
//
//   - ottla wrote it for this table, and no commit can still add it ([format.Metadata.Settled]),
//   - its name and the store both say that it is older than grace, and
//   - no snapshot of m references it, nor does the metadata log.
//
// It deletes nothing unless it has read every manifest, and found every referenced file in the
// store. Other engines' manifests have no checksum, so a missing file may be a corrupt reference to
// one that looks like an orphan.
//
// It lists the whole table, and keeps a hash of each referenced name in memory.
func Sweep(ctx context.Context, dir datafile.Dir, m *format.Metadata, grace time.Duration) (Swept, error) {
	return sweep(ctx, dir, m, settledBefore(m, time.Now().Add(-grace)))
}

// Reclaim is [Sweep] for a disk that is short of space. after is the version that the catalog has
// made of before by expiring snapshots. No commit can add the files of those again, so they go
// whatever their age. Other orphans get a minute of grace. It has no limit.
func Reclaim(ctx context.Context, dir datafile.Dir, before, after *format.Metadata) error {
	committed, settled := newReferences(dir), settledBefore(after, time.Now().Add(-time.Minute))
	if before != after {
		if err := format.WalkReferences(ctx, dir, before, committed.add); err != nil {
			return fmt.Errorf("find the files of expired snapshots: %w", err)
		}
	}
	for {
		swept, err := sweep(ctx, dir, after, func(o objstore.Object) bool {
			_, ours := datafile.Created(o.Name)
			return ours && committed.markListed(o.Name) || settled(o)
		})
		if err != nil || !swept.More {
			return err
		}
	}
}

// settledBefore returns the test of whether no commit can add a file, and it is older than cutoff.
func settledBefore(m *format.Metadata, cutoff time.Time) func(objstore.Object) bool {
	return func(o objstore.Object) bool {
		created, _ := datafile.Created(o.Name)
		return m.Settled(o.Name) && created.Before(cutoff) && o.Modified.Before(cutoff)
	}
}

// sweep deletes the files that m does not need, if mayGo says so.
func sweep(ctx context.Context, dir datafile.Dir, m *format.Metadata, mayGo func(objstore.Object) bool) (Swept, error) {
	if !GCEnabled(m) {
		return Swept{}, nil
	}
	orphans, err := findOrphans(ctx, dir, m, mayGo)
	if err != nil {
		return Swept{}, fmt.Errorf("find unreferenced files: %w", err)
	}
	swept := Swept{More: len(orphans) == maxDeletions}
	for _, o := range orphans {
		if err := dir.Store.Delete(ctx, o.Name); err != nil {
			return swept, fmt.Errorf("delete %q: %w", dir.LocationOf(o.Name), err)
		}
		swept.Files++
		swept.Bytes += o.Size
	}
	return swept, nil
}

// inOwnDirectory reports whether a file is where ottla writes. Another table can have its location
// below this one's.
func inOwnDirectory(dir datafile.Dir, name string) bool {
	parent := path.Dir(strings.TrimPrefix(name, dir.ListPrefix()))
	return parent == "data" || parent == "metadata"
}

func findOrphans(ctx context.Context, dir datafile.Dir, m *format.Metadata, mayGo func(objstore.Object) bool) ([]objstore.Object, error) {
	if m.File == "" {
		return nil, errors.New("the table metadata is not committed")
	}
	if m.Current() == nil {
		return nil, nil
	}
	refs := newReferences(dir)
	if err := format.WalkReferences(ctx, dir, m, refs.add); err != nil {
		return nil, err
	}
	var orphans []objstore.Object
	for o, err := range dir.Store.List(ctx, dir.ListPrefix()) {
		if err != nil && o.Name == "" {
			return nil, err
		}
		// An unreadable entry matters only if it hides a referenced file, which is then missing.
		if err != nil || refs.markListed(o.Name) || len(orphans) == maxDeletions {
			continue
		}
		if mayGo(o) && inOwnDirectory(dir, o.Name) && !neededMetadata(m, o.Name) {
			orphans = append(orphans, o)
		}
	}
	for _, listed := range refs.listed {
		if !listed { // walk again, for the file's name
			return nil, cmp.Or(format.WalkReferences(ctx, dir, m, refs.checkListed), errMissing)
		}
	}
	return orphans, nil
}

var errMissing = errors.New("a file of the table is missing")

// neededMetadata reports whether a name is that of a metadata file in the log of m, or of one that
// is not older than m.
func neededMetadata(m *format.Metadata, name string) bool {
	version, isMetadata := format.FileVersion(name)
	if !isMetadata {
		return false
	}
	for _, previous := range m.MetadataLog {
		if path.Base(previous.File) == path.Base(name) {
			return true
		}
	}
	current, ok := format.FileVersion(m.File)
	return !ok || version >= current
}

// references is the set of a table's referenced files. A hash collision keeps an orphan until the
// next sweep, which has another seed.
type references struct {
	dir    datafile.Dir
	seed   maphash.Seed
	listed map[uint64]bool // by the hash of the name: whether the store has listed it
}

func newReferences(dir datafile.Dir) references {
	return references{dir: dir, seed: maphash.MakeSeed(), listed: map[uint64]bool{}}
}

func (r references) add(location string) error {
	name, err := r.dir.Name(location) // a location outside may be another spelling of one inside
	if err == nil {
		r.listed[maphash.String(r.seed, name)] = false
	}
	return err
}

// markListed records that the store has a file, and reports whether it is referenced.
func (r references) markListed(name string) bool {
	hash := maphash.String(r.seed, name)
	_, referenced := r.listed[hash]
	if referenced {
		r.listed[hash] = true
	}
	return referenced
}

func (r references) checkListed(location string) error {
	name, err := r.dir.Name(location)
	if err == nil && !r.listed[maphash.String(r.seed, name)] {
		return fmt.Errorf("%w: %q", errMissing, location)
	}
	return err
}
