package upkeep

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"ottla/internal/table/datafile"
)

const (
	// fanIn is the number of files that a merge waits for, and the ratio of the sizes of two tiers.
	fanIn = 8
	// firstTierBytes is the size below which all files count as similar.
	firstTierBytes = 256 << 10
	// quietTime is how long a past day must have had no new file to be merged for the last time.
	quietTime = time.Hour

	maxCandidates = 10_000 // bounds the memory
	maxMerged     = 64     // bounds the requests to the store
)

// SmallFiles returns the next files to merge into one, oldest first, or nil. They are of one day,
// have at most targetBytes together, and come without Columns. files come from format.Files, whose
// error it returns. That reads all current manifests, which is too much work for each commit.
//
// A file is small if it has less than half of targetBytes. While a day gets new files, only files
// of similar size are merged, so a row is rewritten a logarithmic number of times. Later all of the
// day's small files are. Files that another engine has repartitioned keep that layout.
func SmallFiles(files iter.Seq2[datafile.File, error], targetBytes int64, now time.Time) ([]datafile.File, error) {
	days := map[datafile.Day][]datafile.File{}
	candidates := 0
	for f, err := range files {
		if err != nil {
			return nil, err
		}
		if f.Bytes >= targetBytes/2 || f.Repartitioned || f.Unreadable != "" {
			continue
		}
		f.Columns = nil
		days[f.Day] = append(days[f.Day], f)
		if candidates++; candidates == maxCandidates {
			break
		}
	}
	var best []datafile.File
	for _, day := range slices.SortedFunc(maps.Keys(days), func(a, b datafile.Day) int { return cmp.Compare(a.Days, b.Days) }) {
		if group := groupOfDay(days[day], targetBytes, now); len(group) > max(1, len(best)) {
			best = group
		}
	}
	return best, nil
}

func groupOfDay(files []datafile.File, targetBytes int64, now time.Time) []datafile.File {
	// ottla's names begin with their time.
	slices.SortFunc(files, func(a, b datafile.File) int { return cmp.Compare(a.Location, b.Location) })
	if quiet(files, now) {
		return fitting(files, targetBytes)
	}
	tiers := map[int][]datafile.File{}
	for _, f := range files {
		tier := 0
		for n := f.Bytes; n >= firstTierBytes; n /= fanIn {
			tier++
		}
		tiers[tier] = append(tiers[tier], f)
	}
	for _, tier := range slices.Sorted(maps.Keys(tiers)) {
		if group := fitting(tiers[tier], targetBytes); len(group) >= fanIn || len(group) < len(tiers[tier]) {
			return group
		}
	}
	return nil
}

// quiet reports whether the files are of a past day, and none is new.
func quiet(files []datafile.File, now time.Time) bool {
	day := files[0].Day
	return day.Valid && day.Days < datafile.DayOf(now.UnixMicro()).Days && !slices.ContainsFunc(files, func(f datafile.File) bool {
		created, ours := datafile.Created(f.Location)
		return ours && now.Sub(created) < quietTime
	})
}

// fitting returns the longest prefix of files that one merge takes.
func fitting(files []datafile.File, roomBytes int64) []datafile.File {
	for i, f := range files {
		if roomBytes -= f.Bytes; roomBytes < 0 || i == maxMerged {
			return files[:i]
		}
	}
	return files
}
