package format

import (
	"github.com/apache/iceberg-go"

	"ottla/internal/table/datafile"
)

// Keys of a snapshot's summary. Source: appendix F of the table specification.
const (
	totalRecords     = "total-records"
	totalDataFiles   = "total-data-files"
	totalDeleteFiles = "total-delete-files"
	totalFilesSize   = "total-files-size"
)

// Totals returns the rows, data files and bytes of the current snapshot, from its summary. A total
// that another engine has left out is 0. Delete files do not reduce the rows.
func (m *Metadata) Totals() (rows, files, bytes int64) {
	if s := m.Current(); s != nil {
		rows, _ = number(s.Summary, totalRecords)
		files, _ = number(s.Summary, totalDataFiles)
		bytes, _ = number(s.Summary, totalFilesSize)
	}
	return rows, files, bytes
}

type listCounts struct{ rows, dataFiles, deleteFiles int64 }

func count(list []iceberg.ManifestFile) (c listCounts) {
	for _, m := range list {
		if m.ManifestContent() == iceberg.ManifestContentDeletes {
			c.deleteFiles += liveFiles(m)
			continue
		}
		c.dataFiles += liveFiles(m)
		c.rows += m.AddedRows() + m.ExistingRows()
	}
	return c
}

func sum(files []datafile.File) (rows, bytes int64) {
	for _, f := range files {
		rows += f.Rows
		bytes += f.Bytes
	}
	return rows, bytes
}

// summarize returns the summary of the snapshot that has the manifests in list. parent may be nil.
func summarize(parent *Snapshot, c Change, dangling []liveFile, list []iceberg.ManifestFile) map[string]string {
	total := count(list)
	addedRows, addedBytes := sum(c.Added)
	removedRows, removedBytes := sum(c.Removed)
	summary := map[string]string{
		"operation":        c.operation(),
		progressKey:        c.Progress,
		"added-data-files": decimal(int64(len(c.Added))),
		"added-records":    decimal(addedRows),
		"added-files-size": decimal(addedBytes),
		totalRecords:       decimal(total.rows),
		totalDataFiles:     decimal(total.dataFiles),
		totalDeleteFiles:   decimal(total.deleteFiles),
	}
	if len(c.Removed) > 0 {
		summary["deleted-data-files"] = decimal(int64(len(c.Removed)))
		summary["deleted-records"] = decimal(removedRows)
		summary["removed-files-size"] = decimal(removedBytes)
	}
	deletes := map[iceberg.ManifestEntryContent]int64{}
	for _, d := range dangling {
		deletes[d.content], removedBytes = deletes[d.content]+d.Rows, removedBytes+d.Bytes
	}
	// A manifest list lacks these totals, so they are known only if the parent has them.
	for key, delta := range map[string]int64{
		totalFilesSize:           addedBytes - removedBytes,
		"total-position-deletes": -deletes[iceberg.EntryContentPosDeletes],
		"total-equality-deletes": -deletes[iceberg.EntryContentEqDeletes],
	} {
		if parent == nil {
			summary[key] = decimal(delta)
		} else if n, ok := number(parent.Summary, key); ok {
			summary[key] = decimal(n + delta)
		}
	}
	return summary
}

func (c Change) operation() string {
	switch {
	case c.Compaction:
		return "replace"
	case len(c.Removed) == 0:
		return "append"
	case len(c.Added) == 0:
		return "delete"
	}
	return "overwrite"
}
