package upkeep

import (
	"iter"
	"time"

	"ottla/internal/schema/typed"
	"ottla/internal/table/datafile"
)

// maxOldFiles bounds the memory and the time of one commit.
const maxOldFiles = 10_000

// OldDays returns the next files of the days that ended at or before a cutoff, without Columns. The
// files of rows without a timestamp are never among them. files come from format.Files, whose error
// it returns. timeID is the field id of the timestamp.
//
// mixed counts the repartitioned files that stay, although they may have rows of those days.
func OldDays(files iter.Seq2[datafile.File, error], timeID int, cutoff time.Time) (old []datafile.File, mixed int, _ error) {
	first := datafile.DayOf(cutoff.UnixMicro()).Days // to keep
	for f, err := range files {
		if err != nil {
			return nil, 0, err
		}
		isOld := f.Day.Valid && f.Day.Days < first
		if f.Repartitioned {
			stats := f.Columns[timeID]
			from, to := datafile.Bound(typed.TimestampTZ, stats.Lower), datafile.Bound(typed.TimestampTZ, stats.Upper)
			isOld = to.Valid && stats.Nulls == 0 && datafile.DayOf(to.Int).Days < first
			if !isOld && stats.Nulls != f.Rows && (!from.Valid || datafile.DayOf(from.Int).Days < first) {
				mixed++
			}
		}
		if isOld {
			f.Columns = nil
			if old = append(old, f); len(old) == maxOldFiles {
				break
			}
		}
	}
	return old, mixed, nil
}
