package format

import (
	"fmt"
	"strings"

	"github.com/apache/iceberg-go"

	"ottla/internal/table/datafile"
)

func toDataFile(spec iceberg.PartitionSpec, f datafile.File) (iceberg.DataFile, error) {
	partition := map[int]any{}
	for _, field := range spec.Fields() {
		partition[field.FieldID] = nil
		if f.Day.Valid {
			partition[field.FieldID] = f.Day.Days
		}
	}
	b, err := iceberg.NewDataFileBuilder(spec, iceberg.EntryContentData, f.Location, iceberg.ParquetFile, partition, nil, nil, f.Rows, f.Bytes)
	if err != nil {
		return nil, fmt.Errorf("describe %q: %w", f.Location, err)
	}
	values, nulls, nans := map[int]int64{}, map[int]int64{}, map[int]int64{}
	lower, upper := map[int][]byte{}, map[int][]byte{}
	for id, s := range f.Columns {
		if s.Values != datafile.Unknown {
			values[id] = s.Values
		}
		if s.Nulls != datafile.Unknown {
			nulls[id] = s.Nulls
		}
		if s.NaNs != datafile.Unknown {
			nans[id] = s.NaNs
		}
		if s.Lower != nil {
			lower[id] = s.Lower
		}
		if s.Upper != nil {
			upper[id] = s.Upper
		}
	}
	return b.ValueCounts(values).NullValueCounts(nulls).NaNValueCounts(nans).LowerBoundValues(lower).UpperBoundValues(upper).Build(), nil
}

func fromDataFile(d iceberg.DataFile, repartitioned bool) (datafile.File, error) {
	f := datafile.File{Location: d.FilePath(), Rows: d.Count(), Bytes: d.FileSizeBytes(), Columns: map[int]datafile.Stats{}, Repartitioned: repartitioned}
	if !strings.EqualFold(string(d.FileFormat()), string(iceberg.ParquetFile)) {
		f.Unreadable = "it is not in Parquet"
	}
	for _, value := range d.Partition() { // ottla's spec has one field at most.
		switch day, isDay := value.(iceberg.Date); {
		case repartitioned || value == nil:
		case isDay:
			f.Day = datafile.Day{Valid: true, Days: int32(day)}
		default:
			return f, corrupt(f.Location, fmt.Errorf("its partition is a %T, not a day", value))
		}
	}
	setStats(f.Columns, d.ValueCounts(), func(s *datafile.Stats, n int64) { s.Values = n })
	setStats(f.Columns, d.NullValueCounts(), func(s *datafile.Stats, n int64) { s.Nulls = n })
	setStats(f.Columns, d.NaNValueCounts(), func(s *datafile.Stats, n int64) { s.NaNs = n })
	// An empty bound must not become nil, which is unknown.
	setStats(f.Columns, d.LowerBoundValues(), func(s *datafile.Stats, b []byte) { s.Lower = append([]byte{}, b...) })
	setStats(f.Columns, d.UpperBoundValues(), func(s *datafile.Stats, b []byte) { s.Upper = append([]byte{}, b...) })
	return f, nil
}

func setStats[V any](columns map[int]datafile.Stats, values map[int]V, set func(*datafile.Stats, V)) {
	for id, v := range values {
		s, ok := columns[id]
		if !ok {
			s = datafile.Stats{Values: datafile.Unknown, Nulls: datafile.Unknown, NaNs: datafile.Unknown}
		}
		set(&s, v)
		columns[id] = s
	}
}
