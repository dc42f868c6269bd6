package upkeep

import (
	"iter"
	"time"

	"ottla/internal/table/datafile"
)

// maxOldFiles bounds the memory and the time of one commit.
const maxOldFiles = 10_000

// OldDays returns the next files of the days that ended at or before a cutoff, without Columns. The
// files of rows without a timestamp are never among them. files come from format.Files, whose error
// it returns.
func OldDays(files iter.Seq2[datafile.File, error], cutoff time.Time) (old []datafile.File, _ error) {
	first := datafile.DayOf(cutoff.UnixMicro()).Days // to keep
	for f, err := range files {
		if err != nil {
			return nil, err
		}
		if f.Day.Valid && f.Day.Days < first {
			f.Columns = nil
			if old = append(old, f); len(old) == maxOldFiles {
				break
			}
		}
	}
	return old, nil
}
