// Package recordfile reads the records that a person pipes into `ottla produce`: lines, lines in a
// format, JSON Lines and CSV. Package textfile decodes the text. Invalid or ambiguous input is a
// *textfile.Error.
package recordfile

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/humanize"
)

// A Reader returns one record after another, and then io.EOF.
type Reader interface {
	ReadRecord() (*kgo.Record, error)
	// Errorf returns an error that names the place of the last record.
	Errorf(format string, args ...any) error
}

// Options are the settings of all readers. The error messages name the flags of `ottla produce`.
type Options struct {
	Name          string // of the input, for errors
	Tombstone     bool   // an empty or missing value is meant as a tombstone
	NeedPartition bool   // every record must name its partition

	// KeyField names the field of each value, a JSON object, that is the key: see [KeyFromField].
	KeyField string

	// EncodesKey and EncodesValue say that the caller encodes that part by a schema, so it wants
	// the text that a consumer has decoded.
	EncodesKey, EncodesValue bool

	// Note is told what a reader has assumed or left out, once for each kind. It may be nil.
	Note func(format string, args ...any)
}

func (o Options) note(format string, args ...any) {
	if o.Note != nil {
		o.Note(format, args...)
	}
}

var errNoPartition = errors.New("the record has no partition, which --keep-partitions requires")

func parsePartition(text string) (int32, error) {
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil {
		return 0, fmt.Errorf("%.40q is not a partition number", text)
	}
	return int32(n), nil
}

// parseTimestamp reads RFC 3339 or milliseconds since 1970. It returns the zero time for an empty
// text and for -1, which is Kafka's value for no timestamp.
func parseTimestamp(text string) (time.Time, error) {
	if text == "" || text == "-1" {
		return time.Time{}, nil
	}
	if t, err := time.Parse(time.RFC3339, humanize.StandardTime(text)); err == nil {
		return t, nil
	}
	ms, err := strconv.ParseInt(text, 10, 64)
	switch {
	case err != nil || ms < 0:
		return time.Time{}, fmt.Errorf("%.40q is not a time with a zone; write 2030-01-31T08:00:00Z, or milliseconds since 1970", text)
	case 1e9 <= ms && ms < 1e10, ms >= 1e13: // January to April 1970, or after 2286
		return time.Time{}, fmt.Errorf("%d seems to have another unit; write milliseconds since 1970", ms)
	}
	return time.UnixMilli(ms), nil
}

// setPlace sets the partition and the timestamp of a record. Either text may be empty.
func (o Options) setPlace(r *kgo.Record, partition, timestamp string) (err error) {
	if partition != "" {
		if r.Partition, err = parsePartition(partition); err != nil {
			return err
		}
	}
	if o.NeedPartition && (partition == "" || r.Partition < 0) {
		return errNoPartition
	}
	if r.Timestamp, err = parseTimestamp(timestamp); err != nil {
		return fmt.Errorf("timestamp: %w", err)
	}
	return nil
}
