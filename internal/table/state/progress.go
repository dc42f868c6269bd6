package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

const (
	progressVersion = 1
	noEpoch         = -1
)

// progress is what each commit records, as JSON. See docs/reference/format/tables.md.
type progress struct {
	Version int `json:"version"`
	// Commit numbers the commits that changed the progress. A rollback does not reset it.
	Commit int64 `json:"commit"`
	// BeganMs is when the first cycle began, since 1970.
	BeganMs int64 `json:"beganMs"`
	// CompleteMs is the last time whose records the table has all, since 1970. It is set only for
	// a current-state table whose unread records may have been in tiered storage.
	CompleteMs int64 `json:"completeMs,omitempty"`
	// Offsets has the next offset of each partition, and Epochs the leader epoch before it.
	Offsets []int64 `json:"offsets"`
	Epochs  []int32 `json:"epochs"`
	// Changes is the state of package table/change, for a current-state table.
	Changes json.RawMessage `json:"changes,omitempty"`
	// Rebuild is the id of the rebuild that the rows come from; 0 for none.
	Rebuild int64 `json:"rebuild,omitempty"`

	// These are by partition. An entry at or below the partition's offset has no effect, and is not
	// stored.

	// Backfill is the last stable offset at BeganMs.
	Backfill map[int32]int64 `json:"backfill,omitempty"`
	// Purged is the offset below which removed tombstones are harmless, or were accepted. It is
	// only for current-state tables.
	Purged map[int32]int64 `json:"purged,omitempty"`
}

// parseProgress returns a progress without partitions for an empty text.
func parseProgress(text string) (progress, error) {
	var p progress
	if text != "" {
		err := json.Unmarshal([]byte(text), &p)
		switch {
		case p.Version > progressVersion:
			return p, fmt.Errorf("its version is %d, which needs a later release of ottla", p.Version)
		case err != nil:
			return p, err
		case p.Version < 1 || p.Commit < 1 || len(p.Offsets) == 0 || len(p.Offsets) != len(p.Epochs) || slices.Min(p.Offsets) < 0:
			return p, errors.New("fields are missing or out of range")
		}
	}
	p.Version, p.Backfill, p.Purged = progressVersion, p.ahead(p.Backfill), p.ahead(p.Purged)
	return p, nil
}

func (p progress) encode() string {
	p.Backfill, p.Purged = p.ahead(p.Backfill), p.ahead(p.Purged)
	text, err := json.Marshal(p)
	if err != nil {
		panic(fmt.Sprintf("the state of a table's changes is not JSON: %q", p.Changes))
	}
	return string(text)
}

// ahead returns the marks that are above their partitions' offsets.
func (p progress) ahead(marks map[int32]int64) map[int32]int64 {
	kept := map[int32]int64{}
	for i, offset := range p.Offsets {
		if mark := marks[int32(i)]; mark > offset {
			kept[int32(i)] = mark
		}
	}
	return kept
}

// Offsets returns the next offset of each partition in a table's progress, or nil if the text is
// empty or invalid.
func Offsets(text string) []int64 {
	p, err := parseProgress(text)
	if err != nil {
		return nil
	}
	return p.Offsets
}

// Changes returns the state of package table/change in a table's progress, or nil.
func Changes(text string) []byte {
	p, _ := parseProgress(text)
	return p.Changes
}
