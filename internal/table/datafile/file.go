// Package datafile writes rows to the Parquet data files of an Apache Iceberg table, and reads them
// back. A [Dir] is the location of a table in an object store, and a [File] is what a manifest
// records about a data file. The package starts no goroutines.
package datafile

// A File describes a data file. Source: data_file in the Iceberg table specification.
type File struct {
	Location string // an absolute URL
	Day      Day
	Rows     int64
	Bytes    int64
	// Columns has the statistics of primitive columns, by field id. Any column may be missing.
	Columns map[int]Stats

	// Only other engines give a file the following.

	// Deletes are the position delete files that may name some of its Rows.
	Deletes []File
	// Repartitioned says that it has another partition spec than ottla's files, and so no Day.
	Repartitioned bool
	// Unreadable says why a [Reader] cannot tell its rows, in a clause; empty if it can.
	Unreadable string
}

// A Day is the partition of a file. It is zero in an unpartitioned table, and for the partition of
// null timestamps.
type Day struct {
	Valid bool
	Days  int32 // since 1970-01-01 UTC
}

// DayOf returns the partition of a timestamp, in microseconds since 1970-01-01 UTC.
func DayOf(micros int64) Day {
	const microsPerDay = 24 * 60 * 60 * 1_000_000
	days := micros / microsPerDay
	if micros%microsPerDay < 0 {
		days--
	}
	return Day{Valid: true, Days: int32(days)}
}

// Unknown is a count in [Stats] that the manifest leaves out.
const Unknown = -1

// Stats are the statistics of one column of a file. Engines skip files by them.
type Stats struct {
	Values int64 // including nulls and NaNs; or Unknown
	Nulls  int64 // or Unknown
	NaNs   int64 // or Unknown, as for all types but float and double
	// Lower <= v <= Upper for each value v that is neither null nor NaN. The bounds are in
	// Iceberg's binary single-value serialization. A nil bound is unknown; an empty one is the
	// empty string.
	Lower, Upper []byte
}
