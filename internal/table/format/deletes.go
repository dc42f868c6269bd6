package format

import (
	"bytes"
	"context"
	"iter"
	"slices"

	"github.com/apache/iceberg-go"

	"ottla/internal/table/datafile"
)

// ottla writes no delete files. It applies those of other engines when it rewrites a data file, and
// removes them with the last data file that they apply to. Source: "Scan Planning" in the table
// specification.

// A liveFile is a data or delete file of a snapshot.
type liveFile struct {
	datafile.File
	sequence int64
	content  iceberg.ManifestEntryContent
	target   string // the only data file that a position delete file names, if that is known
}

// liveFilesOf yields the files of the manifests that have some content.
func liveFilesOf(ctx context.Context, dir datafile.Dir, list []iceberg.ManifestFile, content iceberg.ManifestContent) iter.Seq2[liveFile, error] {
	return func(yield func(liveFile, error) bool) {
		for _, manifest := range list {
			if manifest.ManifestContent() != content {
				continue
			}
			for entry, err := range liveEntries(ctx, dir, manifest) {
				var f liveFile
				if err == nil {
					f = liveFile{sequence: entry.SequenceNum(), content: entry.DataFile().ContentType(), target: targetOf(entry.DataFile())}
					f.File, err = fromDataFile(entry.DataFile(), manifest.PartitionSpecID() != ownSpecID)
				}
				if !yield(f, err) || err != nil {
					return
				}
			}
		}
	}
}

func targetOf(d iceberg.DataFile) string {
	if d.ContentType() != iceberg.EntryContentPosDeletes {
		return ""
	}
	if referenced := d.ReferencedDataFile(); referenced != nil {
		return *referenced
	}
	if lower := d.LowerBoundValues()[datafile.DeletePathID]; bytes.Equal(lower, d.UpperBoundValues()[datafile.DeletePathID]) {
		return string(lower)
	}
	return ""
}

// A deleteIndex has the delete files of a snapshot, by their targets.
type deleteIndex map[string][]liveFile

func readDeletes(ctx context.Context, dir datafile.Dir, list []iceberg.ManifestFile) (deleteIndex, error) {
	index := deleteIndex{}
	for f, err := range liveFilesOf(ctx, dir, list, iceberg.ManifestContentDeletes) {
		if err != nil {
			return nil, err
		}
		f.Columns = nil
		index[f.target] = append(index[f.target], f)
	}
	return index, nil
}

// of returns the delete files that may apply to a data file.
func (x deleteIndex) of(data liveFile) []liveFile {
	deletes := slices.Clip(x[data.Location])
	for _, d := range x[""] {
		later := d.sequence > data.sequence || d.sequence == data.sequence && d.content == iceberg.EntryContentPosDeletes
		if later && (d.Day == data.Day || d.Repartitioned || data.Repartitioned) {
			deletes = append(deletes, d)
		}
	}
	return deletes
}

// attach returns a data file with its deletes.
func (x deleteIndex) attach(data liveFile) datafile.File {
	for _, d := range x.of(data) {
		if d.content != iceberg.EntryContentPosDeletes || d.Unreadable != "" {
			data.Unreadable = "it has deletes other than by position in Parquet; compact the table with the engine that wrote them"
		}
		data.Deletes = append(data.Deletes, d.File)
	}
	return data.File
}

// danglingDeletes returns the delete files that apply to no data file, once some are removed.
func danglingDeletes(ctx context.Context, dir datafile.Dir, list []iceberg.ManifestFile, removed []datafile.File) (dangling []liveFile, _ error) {
	if len(removed) == 0 {
		return nil, nil
	}
	index, err := readDeletes(ctx, dir, list)
	if err != nil || len(index) == 0 {
		return nil, err
	}
	gone, needed := daysByLocation(removed), map[string]bool{}
	for data, err := range liveFilesOf(ctx, dir, list, iceberg.ManifestContentData) {
		if err != nil {
			return nil, err
		}
		if _, ok := gone[data.Location]; !ok {
			for _, d := range index.of(data) {
				needed[d.Location] = true
			}
		}
	}
	for _, deletes := range index {
		dangling = append(dangling, slices.DeleteFunc(deletes, func(d liveFile) bool { return needed[d.Location] })...)
	}
	return dangling, nil
}
