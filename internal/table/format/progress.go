package format

import "strconv"

const (
	// progressKey is in the summary of each of ottla's snapshots. It is also a table property,
	// because another engine can compact the table and expire all of those snapshots.
	progressKey = "ottla.progress"
	// sequenceKey is the table property with the sequence number of ottla's last snapshot.
	sequenceKey = "ottla.sequence-number"
)

// Progress is what a table records about its writer's position. The texts are those of
// [Change.Progress]. All fields are zero before the first commit.
type Progress struct {
	// Current belongs to the rows that the table has now. After a rollback it is empty if the
	// snapshot that recorded it has expired.
	Current string
	// Committed is that of ottla's last commit. It differs from Current after a rollback.
	Committed string
}

// RolledBack reports whether the table has lost commits that advanced the progress.
func (p Progress) RolledBack() bool { return p.Current != p.Committed }

// Progress returns the writer's position. It misses a rollback only if another engine has then
// committed, and has expired all earlier snapshots. It then also misses a replacement of all rows.
func (m *Metadata) Progress() Progress {
	p := Progress{Committed: m.Properties[progressKey]}
	var oldest *Snapshot
	for s := range m.Ancestors(m.CurrentSnapshotID) {
		if p.Current = s.Progress(); p.Current != "" {
			return p
		}
		oldest = s
	}
	// The property holds only if ottla's last snapshot can be an expired ancestor. Nessie shows a
	// single snapshot, and never its parent.
	last, ok := number(m.Properties, sequenceKey)
	if ok && oldest != nil && (oldest.ParentID != nil || len(m.Snapshots) == 1) && oldest.SequenceNumber > last {
		p.Current = p.Committed
	}
	return p
}

// AsOfProgress returns a view of the table, for [Metadata.Schema] and [Files], with the schema that
// belongs to [Progress.Current]. A rollback leaves the schema, whose columns the older files may
// have under other ids.
func (m *Metadata) AsOfProgress() *Metadata {
	if !m.Progress().RolledBack() {
		return m
	}
	for s := range m.Ancestors(m.CurrentSnapshotID) {
		if view, ok := m.withSchemaOf(s); ok && s.Progress() != "" {
			return view
		}
	}
	return m
}

// Progress returns the [Change.Progress] of the snapshot. It is empty for those of other engines.
func (s *Snapshot) Progress() string { return s.Summary[progressKey] }

func number(properties map[string]string, key string) (n int64, ok bool) {
	n, err := strconv.ParseInt(properties[key], 10, 64)
	return n, err == nil
}

func decimal(n int64) string { return strconv.FormatInt(n, 10) }
