package queue

import (
	"context"
	"errors"
	"strconv"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/queue/state"
	"ottla/internal/record"
)

// A DeadLetterTopic is the partition that takes the dead letters of a share-partition (KIP-1191).
type DeadLetterTopic struct {
	MaxBytes int // of a record batch
	// Produce appends a record batch, and waits as acks=all does.
	Produce func(ctx context.Context, batch []byte) error
}

const (
	maxLetters = 500 // in one record batch
	// letterPause is the time between two attempts to write dead letters.
	letterPause = time.Second
	// letterAttempts is how often that is tried at least, also if no member is left.
	letterAttempts = 5
	// recordFraming and headerFraming are the most bytes that a record takes beside its contents.
	recordFraming, headerFraming = 36, 10
)

// archive writes dead letters until there are none. What cannot be written stays archiving, and is
// tried again while members fetch. Apache gives such records up.
func (p *partition) archive() {
	for failures := 0; ; {
		letters, settings := p.nextLetters(failures >= letterAttempts)
		p.kick() // the partition may retire
		if len(letters) == 0 {
			return
		}
		n, err := p.writeLetters(letters, settings)
		if err != nil && failures == 0 && p.ctx.Err() == nil {
			p.warn("dead letters wait until they can be written", err)
		}
		if err != nil {
			failures++
			if sleep.For(p.ctx, letterPause) != nil {
				return
			}
			continue
		}
		failures = 0
		p.set.metrics.letters.Add(float64(n))
		p.lock()
		if p.mu.state != nil {
			p.mu.state.Archive(letters[:n])
		}
		p.unlock()
	}
}

// nextLetters returns what archive is to write. If that is nothing, archive has to end.
func (p *partition) nextLetters(failed bool) (letters []state.DeadLetter, s Settings) {
	p.lock()
	defer p.unlock()
	if p.mu.state != nil {
		letters = p.mu.state.DeadLetters(maxLetters)
	}
	p.mu.archiving, p.mu.archiveFails = len(letters) > 0, failed
	return letters, p.mu.settings.Settings
}

// writeLetters writes as many of the letters as fit into a record batch, and returns their number.
func (p *partition) writeLetters(letters []state.DeadLetter, s Settings) (int, error) {
	ctx, cancel := context.WithTimeout(p.ctx, storeWait)
	defer cancel()
	topic, err := p.set.o.DeadLetterTopic(ctx, s.DeadLetterTopic, p.key.Partition)
	if err != nil {
		return 0, err
	}
	b := letterBatch{Builder: record.NewBuilder(nil, record.BatchOptions{}), part: p, letters: letters, maxBytes: topic.MaxBytes}
	switch start, _ := p.log.Bounds(false); {
	case !s.CopyRecords:
		b.addBare(letters[len(letters)-1].Offset + 1)
	case letters[0].Offset < start:
		b.addBare(start)
	default:
		if err := b.addCopies(); err != nil {
			return 0, err
		}
	}
	return b.Count(), topic.Produce(ctx, b.Bytes())
}

// A letterBatch is a record batch for a dead-letter topic.
type letterBatch struct {
	*record.Builder
	part     *partition
	letters  []state.DeadLetter // that are still to be added; none once it is full
	maxBytes int
}

// wants reports whether the next letter is about a record below an offset.
func (b *letterBatch) wants(below int64) bool {
	return len(b.letters) > 0 && b.letters[0].Offset < below
}

// addBare adds the letters below an offset without key and value.
func (b *letterBatch) addBare(below int64) {
	for b.wants(below) {
		b.add(nil, nil)
	}
}

// addCopies adds the letters of one chunk, with key and value. Those of records that are damaged,
// or that compaction has removed, have none.
func (b *letterBatch) addCopies() error {
	c, err := readChunk(b.part.log, b.letters[0].Offset, Settings{})
	if err != nil {
		return err
	}
	if c == nil {
		return errors.New("the records to copy are not on the disk yet")
	}
	for _, from := range c.batches {
		if b.wants(from.NextOffset()) && record.CheckCRC(from.data) == nil {
			_ = record.Iterate(from.data, func(r record.Record) error {
				if b.addBare(r.Offset); b.wants(r.Offset + 1) {
					b.add(r.Key, r.Value)
				}
				return nil
			})
		}
		b.addBare(from.NextOffset())
	}
	return nil
}

// add adds the next letter, if it fits. One that fits into no batch loses its key and value.
func (b *letterBatch) add(key, value []byte) {
	r := record.Record{Timestamp: time.Now().UnixMilli(), Key: key, Value: value, Headers: b.headers(b.letters[0])}
	size := b.Size() + recordFraming + len(key) + len(value)
	for _, h := range r.Headers {
		size += headerFraming + len(h.Key) + len(h.Value)
	}
	if size > b.maxBytes {
		if b.Count() > 0 {
			b.letters = nil
			return
		}
		r.Key, r.Value = nil, nil
	}
	b.Append(r)
	b.letters = b.letters[1:]
}

// headers returns those of a dead letter. Programs may match the two messages, so they are Kafka's.
func (b *letterBatch) headers(l state.DeadLetter) []record.RecordHeader {
	header := func(name, value string) record.RecordHeader {
		return record.RecordHeader{Key: []byte("__dlq.errors." + name), Value: []byte(value)}
	}
	message := "Offset delivery count exceeded the threshold."
	if l.Rejected {
		message = "Offset rejected by client."
	}
	return []record.RecordHeader{
		header("topic", b.part.log.Topic()),
		header("partition", strconv.Itoa(int(b.part.key.Partition))),
		header("offset", strconv.FormatInt(l.Offset, 10)),
		header("group", b.part.key.Group),
		header("delivery.count", strconv.Itoa(int(l.DeliveryCount))),
		header("message", message),
	}
}
