package deadletters

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin/rawlog"
	"ottla/internal/protocol"
	"ottla/internal/record"
)

// A letter is a record of a dead-letter topic. It owns its memory.
type letter struct {
	offset int64 // in the dead-letter topic
	// The group that gave the job up, and where the job was. They are zero if no header has them.
	group, topic string
	partition    int32

	key, value []byte
	headers    []kgo.RecordHeader // the job's own, without those that a replay sets
	bytes      int                // about the memory of these three

	keptElsewhere bool // see protocol.KeptHeader
	tooLarge      bool // for Options.MaxLetterBytes; only its offset is known
}

func parseLetter(r record.Record) letter {
	const perHeader = 40 // the size of a kgo.RecordHeader
	l := letter{offset: r.Offset, key: bytes.Clone(r.Key), value: bytes.Clone(r.Value), bytes: len(r.Key) + len(r.Value)}
	for _, h := range r.Headers {
		switch name, ofBroker := strings.CutPrefix(string(h.Key), protocol.DeadLetterPrefix); {
		case !ofBroker && name != protocol.DeliverAtHeader && name != protocol.ReplayForHeader:
			l.headers = append(l.headers, kgo.RecordHeader{Key: name, Value: bytes.Clone(h.Value)})
			l.bytes += perHeader + len(h.Key) + len(h.Value)
		case string(h.Key) == protocol.KeptHeader:
			l.keptElsewhere = true
		case name == "group":
			l.group = string(h.Value)
		case name == "topic":
			l.topic = string(h.Value)
		case name == "partition":
			if n, err := strconv.ParseUint(string(h.Value), 10, 31); err == nil {
				l.partition = int32(n)
			}
		}
	}
	return l
}

// isEmpty reports whether the letter has no copy of its job.
func (l *letter) isEmpty() bool {
	return !l.tooLarge && l.key == nil && l.value == nil && len(l.headers) == 0
}

// unmarkedJob returns the job as it was. It gets a new timestamp, or retention might delete it at
// once.
func (l *letter) unmarkedJob(to *target) *kgo.Record {
	return &kgo.Record{Topic: to.name, Partition: l.partition % to.partitions, Key: l.key, Value: l.value, Headers: l.headers}
}

// job returns the record that replays the letter, which other share groups skip.
func (l *letter) job(to *target) *kgo.Record {
	r := l.unmarkedJob(to)
	r.Headers = append(r.Headers,
		kgo.RecordHeader{Key: protocol.DeliverAtHeader, Value: []byte("0")},
		kgo.RecordHeader{Key: protocol.ReplayForHeader, Value: []byte(protocol.ReplayFor(to.name, l.group))})
	return r
}

// isLarge reports whether the job may exceed a batch of its topic, unless it is compressed.
func (l *letter) isLarge(to *target) bool {
	const framing = 256 // of the batch and the record, and the keys of a replay's headers
	return l.bytes+framing+len(protocol.ReplayFor(to.name, l.group)) > int(to.batchBytes)
}

// A span is a half-open range of offsets in a partition of a dead-letter topic.
type span struct {
	topic       string
	partition   int32
	first, next int64
}

func (s span) position(offset int64) string {
	return fmt.Sprintf("offset %d of %s-%d", offset, s.topic, s.partition)
}

// eachLetter calls f for the group's letters in a span, and returns its first error. A letter that
// is too large may be the group's. One whose job is kept in a built-in topic is left out.
func (p *Plan) eachLetter(ctx context.Context, s span, f func(letter) error) error {
	_, err := p.cursor(s).Each(ctx, s.first, s.next, func(b *rawlog.Batch) error {
		return record.IterateWithin(b.Bytes, s.first, cmp.Or(p.MaxLetterBytes, math.MaxInt), func(r record.Record, tooLarge bool) error {
			if l := parseLetter(r); (tooLarge || l.group == p.Group) && !l.keptElsewhere && l.offset < s.next {
				l.tooLarge = tooLarge
				return f(l)
			}
			return nil
		})
	})
	return err
}
