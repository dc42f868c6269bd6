package format

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/apache/iceberg-go"

	"ottla/internal/table/datafile"
)

// Manifests are merged in tiers by their number of files, so an entry is rewritten only a few
// times before its manifest is full.
const (
	mergeFanIn = 8
	// fullManifestBytes keeps a merged manifest below about 4 MiB.
	fullManifestBytes = 512 << 10
)

// A manifestWriter writes the manifests of one snapshot.
type manifestWriter struct {
	dir        datafile.Dir
	table      *Metadata
	schema     *iceberg.Schema
	snapshotID int64
}

// apply returns the manifests of the snapshot, the newest first. It consumes list, the parent's.
func (w manifestWriter) apply(ctx context.Context, list []iceberg.ManifestFile, c Change, dangling []liveFile) ([]iceberg.ManifestFile, error) {
	list = slices.DeleteFunc(list, func(m iceberg.ManifestFile) bool { return liveFiles(m) == 0 })
	removed := slices.Clip(c.Removed)
	for _, d := range dangling {
		removed = append(removed, d.File)
	}
	if err := w.remove(ctx, list, removed); err != nil {
		return nil, err
	}
	if group := w.fullTier(list); group != nil {
		merged, err := w.rewrite(ctx, group, nil)
		if err != nil {
			return nil, err
		}
		list[slices.Index(list, group[0])] = merged
		list = slices.DeleteFunc(list, func(m iceberg.ManifestFile) bool { return slices.Contains(group, m) })
	}
	if len(c.Added) == 0 {
		return list, nil
	}
	added, err := w.add(ctx, c.Added)
	if err != nil {
		return nil, err
	}
	return slices.Insert(list, 0, added), nil
}

// remove replaces, in list, each manifest that has one of the files.
func (w manifestWriter) remove(ctx context.Context, list []iceberg.ManifestFile, files []datafile.File) error {
	pending := daysByLocation(files)
	for i, manifest := range list {
		found, err := w.hasAny(ctx, manifest, pending)
		if found {
			list[i], err = w.rewrite(ctx, list[i:i+1], pending)
		}
		if err != nil {
			return err
		}
	}
	for _, f := range files {
		if _, ok := pending[f.Location]; ok {
			return fmt.Errorf("%w: %q is not in its current snapshot", ErrConflict, f.Location)
		}
	}
	return nil
}

func daysByLocation(files []datafile.File) map[string]datafile.Day {
	days := make(map[string]datafile.Day, len(files))
	for _, f := range files {
		days[f.Location] = f.Day
	}
	return days
}

func (w manifestWriter) hasAny(ctx context.Context, manifest iceberg.ManifestFile, files map[string]datafile.Day) (bool, error) {
	if !coversAny(manifest, files) {
		return false, nil
	}
	for entry, err := range liveEntries(ctx, w.dir, manifest) {
		if err != nil {
			return false, err
		}
		if _, ok := files[entry.DataFile().FilePath()]; ok {
			return true, nil
		}
	}
	return false, nil
}

func mergeable(m iceberg.ManifestFile) bool {
	return m.ManifestContent() == iceberg.ManifestContentData && m.PartitionSpecID() == ownSpecID
}

// coversAny reports whether the manifest's range of days allows it to have one of the files.
func coversAny(m iceberg.ManifestFile, files map[string]datafile.Day) bool {
	var first, last datafile.Day
	if summaries := m.Partitions(); len(summaries) == 1 && m.PartitionSpecID() == ownSpecID {
		first, last = dayOfBound(summaries[0].LowerBound), dayOfBound(summaries[0].UpperBound)
	}
	for _, day := range files {
		if !day.Valid || !first.Valid || !last.Valid || first.Days <= day.Days && day.Days <= last.Days {
			return true
		}
	}
	return false
}

func dayOfBound(bound *[]byte) datafile.Day {
	if bound == nil || len(*bound) != 4 {
		return datafile.Day{}
	}
	return datafile.Day{Valid: true, Days: int32(binary.LittleEndian.Uint32(*bound))}
}

// fullTier returns mergeFanIn manifests of similar size, or nil. It leaves out this snapshot's own,
// whose deleted entries a merge would drop.
func (w manifestWriter) fullTier(list []iceberg.ManifestFile) []iceberg.ManifestFile {
	tiers := map[int][]iceberg.ManifestFile{}
	for _, m := range list {
		if !mergeable(m) || m.SnapshotID() == w.snapshotID || m.Length() >= fullManifestBytes {
			continue
		}
		tier := 0
		for n := liveFiles(m); n >= mergeFanIn; n /= mergeFanIn {
			tier++
		}
		if tiers[tier] = append(tiers[tier], m); len(tiers[tier]) == mergeFanIn {
			return tiers[tier]
		}
	}
	return nil
}

// rewrite copies the live entries of manifests, which have the same spec and content, into one with
// their sequence numbers. It marks the files in removed as deleted, and takes them out of that map.
func (w manifestWriter) rewrite(ctx context.Context, manifests []iceberg.ManifestFile, removed map[string]datafile.Day) (iceberg.ManifestFile, error) {
	spec, err := w.table.spec(int(manifests[0].PartitionSpecID()))
	if err != nil {
		return nil, err
	}
	return w.write(ctx, spec, manifests[0].ManifestContent(), func(out *iceberg.ManifestWriter) error {
		for _, manifest := range manifests {
			for entry, err := range liveEntries(ctx, w.dir, manifest) {
				if err != nil {
					return err
				}
				put, location := out.Existing, entry.DataFile().FilePath()
				if _, ok := removed[location]; ok {
					put = out.Delete
					delete(removed, location)
				}
				if err := put(entry); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func (w manifestWriter) add(ctx context.Context, files []datafile.File) (iceberg.ManifestFile, error) {
	spec, _, err := w.table.ownSpec()
	if err != nil {
		return nil, err
	}
	return w.write(ctx, spec, iceberg.ManifestContentData, func(out *iceberg.ManifestWriter) error {
		for _, f := range files {
			d, err := toDataFile(spec, f)
			if err != nil {
				return err
			}
			if err := out.Add(iceberg.NewManifestEntry(iceberg.EntryStatusADDED, &w.snapshotID, nil, nil, d)); err != nil {
				return err
			}
		}
		return nil
	})
}

func (w manifestWriter) write(ctx context.Context, spec iceberg.PartitionSpec, content iceberg.ManifestContent, fill func(*iceberg.ManifestWriter) error) (iceberg.ManifestFile, error) {
	var b bytes.Buffer
	out, err := iceberg.NewManifestWriter(formatVersion, &b, spec, w.schema, w.snapshotID, iceberg.WithManifestWriterContent(content))
	if err != nil {
		return nil, fmt.Errorf("begin a manifest: %w", err)
	}
	if err := fill(out); err != nil {
		return nil, err
	}
	if err := out.Close(); err != nil {
		return nil, fmt.Errorf("encode a manifest: %w", err)
	}
	location := w.dir.NewCheckedLocation("metadata/", "-m0.avro", b.Bytes())
	if err := w.dir.Put(ctx, location, b.Bytes()); err != nil {
		return nil, fmt.Errorf("write %q: %w", location, err)
	}
	return out.ToManifestFile(location, int64(b.Len()))
}
