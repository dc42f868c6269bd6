package cli

import (
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/textfile"
)

// seekColumns are the columns of the CSV that kafka-consumer-groups has for a single group.
var seekColumns = []string{"topic", "partition", "offset"}

// readSeekFile reads offsets from a CSV file, or from stdin if the path is -.
func readSeekFile(path string, stdin io.Reader) (kadm.Offsets, error) {
	in := stdin
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, fmt.Errorf("--from-file: %w", err)
		}
		defer f.Close() // it was only read
		in = f
	}
	table, err := textfile.NewCSV("--from-file "+path, in, textfile.Columns{Required: seekColumns, Default: seekColumns})
	if err != nil {
		return nil, err
	}
	offsets, err := readSeekRows(table)
	if err == nil && len(offsets) == 0 {
		return nil, usagef("--from-file %s: the file is empty; write topic,partition,offset on each line", path)
	}
	return offsets, err
}

// readSeekRows ignores further columns of a table with a header, but refuses several groups.
func readSeekRows(table *textfile.CSV) (kadm.Offsets, error) {
	offsets, group := kadm.Offsets{}, ""
	for {
		row, err := table.Next()
		if err == io.EOF {
			return offsets, nil
		}
		if err != nil {
			return nil, err
		}
		topic := row["topic"]
		partition, err1 := strconv.ParseInt(row["partition"], 10, 32)
		at, err2 := strconv.ParseInt(row["offset"], 10, 64)
		switch _, again := offsets.Lookup(topic, int32(partition)); {
		case err1 != nil || err2 != nil || topic == "" || partition < 0:
			return nil, usagef("%s", table.Errorf("%s,%s,%s is not topic,partition,offset", topic, row["partition"], row["offset"]))
		case len(offsets) > 0 && row["group"] != group:
			return nil, usagef("%s", table.Errorf("the file has offsets of a second group, %q; keep the rows of one", row["group"]))
		case again:
			return nil, usagef("%s", table.Errorf("%s-%d is listed twice", topic, partition))
		}
		group = row["group"]
		offsets.AddOffset(topic, int32(partition), at, -1)
	}
}
