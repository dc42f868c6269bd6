package deadletters

import (
	"bytes"
	"cmp"
	"context"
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

	tooLarge bool // for Options.MaxLetterBytes; only its offset is known
}

func parseLetter(r record.Record) letter {
	const perHeader = 40 // the size of a kgo.RecordHeader
	l := letter{offset: r.Offset, key: bytes.Clone(r.Key), value: bytes.Clone(r.Value), bytes: len(r.Key) + len(r.Value)}
	for _, h := range r.Headers {
		switch name, ofBroker := strings.CutPrefix(string(h.Key), protocol.DeadLetterPrefix); {
		case !ofBroker && name != protocol.DeliverAtHeader && name != protocol.ReplayForHeader:
			l.headers = append(l.headers, kgo.RecordHeader{Key: name, Value: bytes.Clone(h.Value)})
			l.bytes += perHeader + len(h.Key) + len(h.Value)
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

// job returns the record that replays the letter. It gets a new timestamp, or retention might
// delete it at once.
func (l *letter) job(to *target) *kgo.Record {
	return &kgo.Record{Topic: to.name, Partition: l.partition % to.partitions, Key: l.key, Value: l.value, Headers: append(l.headers,
		kgo.RecordHeader{Key: protocol.DeliverAtHeader, Value: []byte("0")},
		kgo.RecordHeader{Key: protocol.ReplayForHeader, Value: []byte(protocol.ReplayFor(to.name, l.group))})}
}

// A span is a half-open range of offsets in a partition of the dead-letter topic.
type span struct {
	partition   int32
	first, next int64
}

// eachLetter calls f for the group's letters in a span, and returns its first error. A letter that
// is too large may be the group's.
func (p *Plan) eachLetter(ctx context.Context, s span, f func(letter) error) error {
	_, err := p.cursor(s.partition).Each(ctx, s.first, s.next, func(b *rawlog.Batch) error {
		return record.IterateWithin(b.Bytes, s.first, cmp.Or(p.MaxLetterBytes, math.MaxInt), func(r record.Record, tooLarge bool) error {
			if l := parseLetter(r); (tooLarge || l.group == p.Group) && l.offset < s.next {
				l.tooLarge = tooLarge
				return f(l)
			}
			return nil
		})
	})
	return err
}
