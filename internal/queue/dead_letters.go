package queue

import (
	"context"
	"fmt"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/quote"
	"ottla/internal/base/sleep"
	"ottla/internal/protocol/records"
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
	kept := map[int64]bool{}
	for failures := 0; ; {
		letters, settings := p.nextLetters(failures >= letterAttempts)
		p.kick() // the partition may retire
		if len(letters) == 0 {
			return
		}
		n, err := p.writeLetters(p.letters.Begin(p.ctx), letters, settings, kept)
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
		clear(kept)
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
// kept has the offsets of the jobs that the built-in topic has got during earlier attempts, which
// then failed at the named topic.
func (p *partition) writeLetters(ctx context.Context, letters []state.DeadLetter, s Settings, kept map[int64]bool) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, storeWait)
	defer cancel()
	b := letterBatches{part: p, settings: s, letters: letters, kept: kept}
	var named DeadLetterTopic
	if s.DeadLetterTopic != "" {
		var err error
		if named, err = p.set.o.DeadLetterTopic(ctx, s.DeadLetterTopic, p.key.Partition); err != nil {
			return 0, err
		}
		b.named, b.namedBytes = record.NewBuilder(nil, record.BatchOptions{}), named.MaxBytes
	}
	if err := b.fill(); err != nil {
		return 0, err
	}
	if b.builtIn != nil {
		topic, err := p.set.o.DeadLetterTopic(ctx, records.DeadLetterTopic(p.key.Group, p.key.TopicID), p.key.Partition)
		if err == nil {
			err = topic.Produce(ctx, b.builtIn.Bytes())
		}
		if err != nil {
			return 0, err
		}
		for _, offset := range b.builtInOffsets {
			kept[offset] = true
		}
	}
	if b.named == nil {
		return b.count, nil
	}
	return b.count, named.Produce(ctx, b.named.Bytes())
}
