package queue

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/quote"
	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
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

// Due returns the share-partitions that have dead letters to write. It does not wait.
func (s *Set) Due() (due []duty.Work) {
	for _, p := range s.loaded() {
		p.mu.Lock()
		archiving := p.mu.state != nil && p.mu.state.Counts().Archiving > 0
		p.mu.Unlock()
		if archiving {
			subject := fmt.Sprintf("%s-%d of group %s", p.log.Topic(), p.key.Partition, quote.Words(p.key.Group))
			due = append(due, p.letters.Work(duty.DeadLetters, subject, letterPause))
		}
	}
	return due
}

// archive writes dead letters until there are none. What cannot be written stays archiving, and is
// tried again while members fetch. Apache gives such records up.
func (p *partition) archive() {
	for failures := 0; ; {
		letters, settings := p.nextLetters(failures >= letterAttempts)
		p.kick() // the partition may retire
		if len(letters) == 0 {
			return
		}
		n, err := p.writeLetters(p.letters.Begin(p.ctx), letters, settings)
		p.letters.End(err)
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
func (p *partition) writeLetters(ctx context.Context, letters []state.DeadLetter, s Settings) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, storeWait)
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
		if err := b.addCopies(s.CopyHeaders); err != nil {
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
		b.add(record.Record{})
	}
}

// addCopies adds the letters of one chunk, with key and value. Those of records that are damaged
// or too large, or that compaction has removed, have none.
func (b *letterBatch) addCopies(withHeaders bool) error {
	c, err := readChunk(b.part.log, b.letters[0].Offset, b.part.key.Group, Settings{})
	if err != nil {
		return err
	}
	if c == nil {
		return errors.New("the records to copy are not on the disk yet")
	}
	for _, from := range c.batches {
		if b.wants(from.NextOffset()) && record.CheckCRC(from.data) == nil {
			_ = record.IterateWithin(from.data, b.letters[0].Offset, b.decodeLimit(from.Size()), func(r record.Record, _ bool) error {
				if !withHeaders {
					r.Headers = nil
				}
				if b.addBare(r.Offset); b.wants(r.Offset + 1) {
					b.add(r)
				}
				return nil
			})
		}
		b.addBare(from.NextOffset())
	}
	return nil
}

// decodeLimit returns the bytes of memory for one record of a batch of so many bytes. That covers
// any record that fits into a letter, unless max.message.bytes is large for the node's memory.
func (b *letterBatch) decodeLimit(batchBytes int) int {
	const expansion = 1 + record.HeaderMemory/headerFraming
	return int(min(expansion*int64(b.maxBytes), int64(batchBytes)+b.part.set.o.Memory))
}

// add adds the next letter with a copy of r, if it fits. One that fits into no batch has nothing of
// r, since a replay would take a part for the whole.
func (b *letterBatch) add(r record.Record) {
	origin := b.headers(b.letters[0])
	if b.Size()+recordFraming+len(r.Key)+len(r.Value)+headerBytes(r.Headers)+headerBytes(origin) > b.maxBytes {
		if b.Count() > 0 {
			b.letters = nil
			return
		}
		r = record.Record{}
	}
	// A producer must not be able to say where a letter is from, and so where it is replayed to.
	own := slices.DeleteFunc(slices.Clone(r.Headers), func(h record.RecordHeader) bool {
		return bytes.HasPrefix(h.Key, []byte(protocol.DeadLetterPrefix))
	})
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Key: r.Key, Value: r.Value, Headers: append(own, origin...)})
	b.letters = b.letters[1:]
}

// headerBytes returns the most bytes that headers take in a record.
func headerBytes(headers []record.RecordHeader) (n int) {
	for _, h := range headers {
		n += headerFraming + len(h.Key) + len(h.Value)
	}
	return n
}

// headers returns those of a dead letter. Programs may match the two messages, so they are Kafka's.
func (b *letterBatch) headers(l state.DeadLetter) []record.RecordHeader {
	header := func(name, value string) record.RecordHeader {
		return record.RecordHeader{Key: []byte(protocol.DeadLetterPrefix + name), Value: []byte(value)}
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
