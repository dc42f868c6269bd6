package deadletters

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/rawlog"
	"ottla/internal/protocol"
	"ottla/internal/record"
)

// Groups may share a dead-letter topic, so a count has to read the letters. It ends after so many
// records or decoded bytes, because descriptions of groups are polled.
const maxCountedRecords, maxCountedBytes = 10_000, 32 << 20

// maxCountedLetter is the memory for one letter, in bytes. The group of a larger one is unknown.
const maxCountedLetter = 2 << 20

// Count returns the dead letters of a share group, with the number of those that no replay has
// passed. That stays unknown if the user may not read them, or if that fails within timeout.
func Count(ctx context.Context, client *kgo.Client, timeout time.Duration, group string, d admin.DeadLetters) *admin.DeadLetters {
	if !d.Countable {
		return &d
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c := counter{Plan: &Plan{Options: Options{Client: client, Timeout: timeout, Group: group}, logs: rawlog.New(client)}}
	if err := c.count(ctx, d.Topic); err == nil || errors.Is(err, errLimit) {
		d.Count, d.More = c.letters, err != nil || c.skipped
	}
	return &d
}

// A counter reads a dead-letter topic without keeping its records.
type counter struct {
	*Plan
	letters        int64 // of the group
	records, bytes int   // of all groups
	skipped        bool  // a letter was too large
}

func (c *counter) count(ctx context.Context, topic string) error {
	spans, err := c.unreplayed(ctx, topic)
	if err != nil {
		return err
	}
	for _, s := range spans {
		if _, err := c.cursor(s).Each(ctx, s.first, s.next, func(b *rawlog.Batch) error {
			return record.IterateWithin(b.Bytes, s.first, maxCountedLetter, c.add)
		}); err != nil {
			return err
		}
	}
	return nil
}

func (c *counter) add(r record.Record, tooLarge bool) error {
	if c.records == maxCountedRecords || c.bytes >= maxCountedBytes {
		return errLimit
	}
	c.records, c.bytes = c.records+1, c.bytes+len(r.Key)+len(r.Value)
	if tooLarge {
		c.bytes, c.skipped = c.bytes+maxCountedLetter, true
	}
	keptElsewhere := slices.ContainsFunc(r.Headers, func(h record.RecordHeader) bool { return string(h.Key) == protocol.KeptHeader })
	if !keptElsewhere && slices.ContainsFunc(r.Headers, func(h record.RecordHeader) bool {
		return string(h.Key) == protocol.DeadLetterPrefix+"group" && string(h.Value) == c.Group
	}) {
		c.letters++
	}
	return nil
}
