package queue

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"ottla/internal/protocol"
	"ottla/internal/queue/state"
	"ottla/internal/record"
)

const (
	// recordFraming and headerFraming are the most bytes that a record takes beside its contents.
	recordFraming, headerFraming = 36, 10
	// builtInBytes is where a record batch for a built-in dead-letter topic ends. A larger letter
	// is alone in its batch, and is compressed: its producer may have needed that to send it.
	builtInBytes = 1 << 20
)

// letterBatches are the record batches with the next dead letters of a share-partition. The topic
// that the group names gets a letter for each job. The built-in topic gets one for each job that
// would otherwise not be kept whole.
type letterBatches struct {
	part     *partition
	settings Settings
	letters  []state.DeadLetter // that are still to be added; none once a batch is full
	kept     map[int64]bool     // see partition.writeLetters
	count    int                // of the letters that were added

	named      *record.Builder // nil if the group names no topic
	namedBytes int             // the limit of named

	builtIn        *record.Builder // nil while it has no letter
	builtInOffsets []int64         // of the jobs in builtIn
}

// fill adds at least one letter, or returns why it cannot.
func (b *letterBatches) fill() error {
	switch start, _ := b.part.log.Bounds(false); {
	case !b.settings.CopyRecords && !b.settings.BuiltIn:
		b.addBare(b.letters[len(b.letters)-1].Offset + 1)
	case b.letters[0].Offset < start:
		b.addBare(start)
	default:
		return b.addCopies()
	}
	return nil
}

// wants reports whether the next letter is about a record below an offset.
func (b *letterBatches) wants(below int64) bool {
	return len(b.letters) > 0 && b.letters[0].Offset < below
}

// addBare adds the letters below an offset without key and value.
func (b *letterBatches) addBare(below int64) {
	for b.wants(below) {
		b.add(record.Record{})
	}
}

// addCopies adds the letters of one chunk. Those of records that are corrupt, or that compaction
// has removed, have no key and value. A record that is too large for this broker's memory waits if
// it has to be kept, since its letter would be all that is left of it.
func (b *letterBatches) addCopies() error {
	c, err := readChunk(b.part.log, b.letters[0].Offset, b.part.key.Group, Settings{})
	if err != nil {
		return err
	}
	if c == nil {
		return errors.New("the records to copy are not on the disk yet")
	}
	for _, from := range c.batches {
		if b.wants(from.NextOffset()) && record.CheckCRC(from.data) == nil {
			_ = record.IterateWithin(from.data, b.letters[0].Offset, b.decodeLimit(from.Size()), func(r record.Record, tooLarge bool) error {
				switch b.addBare(r.Offset); {
				case !b.wants(r.Offset + 1):
				case tooLarge && b.settings.BuiltIn:
					b.letters = nil
					err = fmt.Errorf("offset %d decompresses to more than the %d bytes that queues may take; raise ottla.memory.limit, "+
						"or drop the job with the group's ottla.deadletterqueue.builtin.enable=false", r.Offset, b.part.set.o.Memory)
				default:
					b.add(r)
				}
				return nil
			})
		}
		b.addBare(from.NextOffset())
	}
	if b.count > 0 {
		return nil
	}
	return err
}

// decodeLimit returns the bytes of memory for one record of a batch of so many bytes. That covers
// any record that fits into a letter, unless that is large for the node's memory.
func (b *letterBatches) decodeLimit(batchBytes int) int {
	const expansion = 1 + record.HeaderMemory/headerFraming
	limit := int64(batchBytes) + b.part.set.o.Memory
	if !b.settings.BuiltIn {
		limit = min(limit, expansion*int64(b.namedBytes))
	}
	return int(limit)
}

// add adds the next letter, which is about a job, unless a batch is full.
func (b *letterBatches) add(job record.Record) {
	// A producer must not be able to say where a letter is from, and so where it is replayed to.
	job.Headers = slices.DeleteFunc(slices.Clone(job.Headers), func(h record.RecordHeader) bool {
		return bytes.HasPrefix(h.Key, []byte(protocol.DeadLetterPrefix))
	})
	next := b.letters[0]
	whole, keep := b.letter(job, next), b.settings.BuiltIn
	var forNamed record.Record
	if b.named != nil {
		forNamed, keep = b.namedLetter(job, next)
	}
	addsBuiltIn := keep && !b.kept[next.Offset]
	namedIsFull := b.named != nil && b.named.Count() > 0 && b.named.Size()+recordBytes(forNamed) > b.namedBytes
	builtInIsFull := addsBuiltIn && b.builtIn != nil && b.builtIn.Size()+recordBytes(whole) > builtInBytes
	if namedIsFull || builtInIsFull {
		b.letters = nil
		return
	}
	if b.named != nil {
		b.named.Append(forNamed)
	}
	if addsBuiltIn {
		b.addBuiltIn(whole, next.Offset)
	}
	b.letters, b.count = b.letters[1:], b.count+1
}

func (b *letterBatches) addBuiltIn(letter record.Record, offset int64) {
	if b.builtIn == nil {
		var o record.BatchOptions
		if recordBytes(letter) > builtInBytes {
			o.Compression.Codec = record.Zstd
		}
		b.builtIn = record.NewBuilder(nil, o)
	}
	b.builtIn.Append(letter)
	b.builtInOffsets = append(b.builtInOffsets, offset)
}

// namedLetter returns the letter for the named topic, and whether the built-in topic has to keep
// the job. A letter that would fit into no batch has nothing of the job, since a replay would take
// a part for the whole.
func (b *letterBatches) namedLetter(job record.Record, l state.DeadLetter) (letter record.Record, keep bool) {
	var copied record.Record
	if b.settings.CopyRecords {
		copied.Key, copied.Value = job.Key, job.Value
	}
	if b.settings.CopyRecords && b.settings.CopyHeaders {
		copied.Headers = job.Headers
	}
	for _, c := range []record.Record{copied, {}} {
		lacksPayload := c.Key == nil && c.Value == nil && (job.Key != nil || job.Value != nil)
		if keep = b.settings.BuiltIn && (lacksPayload || len(c.Headers) < len(job.Headers)); keep {
			c.Headers = append(slices.Clip(c.Headers), record.RecordHeader{Key: []byte(protocol.KeptHeader), Value: []byte("true")})
		}
		if letter = b.letter(c, l); record.HeaderSize+recordBytes(letter) <= b.namedBytes {
			break
		}
	}
	return letter, keep
}

// recordBytes returns the most bytes that a record takes in a batch.
func recordBytes(r record.Record) int {
	n := recordFraming + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += headerFraming + len(h.Key) + len(h.Value)
	}
	return n
}

// letter returns a dead letter with a copy of r. Programs may match the two messages, so they are
// Kafka's.
func (b *letterBatches) letter(r record.Record, l state.DeadLetter) record.Record {
	header := func(name, value string) record.RecordHeader {
		return record.RecordHeader{Key: []byte(protocol.DeadLetterPrefix + name), Value: []byte(value)}
	}
	message := "Offset delivery count exceeded the threshold."
	if l.Rejected {
		message = "Offset rejected by client."
	}
	return record.Record{Timestamp: time.Now().UnixMilli(), Key: r.Key, Value: r.Value, Headers: append(slices.Clip(r.Headers),
		header("topic", b.part.log.Topic()),
		header("partition", strconv.Itoa(int(b.part.key.Partition))),
		header("offset", strconv.FormatInt(l.Offset, 10)),
		header("group", b.part.key.Group),
		header("delivery.count", strconv.Itoa(int(l.DeliveryCount))),
		header("message", message),
	)}
}
