package deadletters

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/protocol"
)

// A round is the jobs between two commits. It ends at so many jobs, or bytes.
const roundJobs, roundBytes = 500, 1 << 20

// Run replays the letters of the plan, and returns what it has replayed, also with an error. That
// is p.Refusal if nothing else fails. If ctx ends, Run finishes its round first. After any error, a
// new plan continues the replay.
func (p *Plan) Run(ctx context.Context) (Replay, error) {
	w := writer{Plan: p, done: p.Preview}
	w.done.Jobs, w.done.Empty, w.done.DryRun = 0, 0, false
	if err := w.run(ctx); err != nil {
		w.done.More = true
		return w.done, err
	}
	return w.done, p.Refusal
}

// A writer produces the jobs of a plan.
type writer struct {
	*Plan
	producer *kgo.Client
	done     Replay
	round    []letter
	bytes    int // of round
}

func (w *writer) run(ctx context.Context) (err error) {
	w.producer, err = kgo.NewClient(append(slices.Clone(w.Client.Opts()),
		kgo.RequiredAcks(kgo.AllISRAcks()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytesFn(func(topic string) int32 {
			if t := w.targets[topic]; t != nil {
				return t.batchBytes
			}
			return defaultBatchBytes
		}))...)
	if err != nil {
		return err
	}
	defer w.producer.Close()
	for _, s := range w.spans {
		if err := w.replay(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) replay(ctx context.Context, s span) error {
	// A user who cannot commit finds that out before any job is produced. This also renews an
	// offset that would expire.
	if err := w.commit(ctx, s.partition, s.first); err != nil || s.first == s.next {
		return err
	}
	err := w.eachLetter(ctx, s, func(l letter) error {
		switch {
		case l.isEmpty():
			w.done.Empty++
			return nil
		case l.tooLarge || w.targetOf(l) == nil:
			return fmt.Errorf("%s has changed during the replay; run it again", w.position(s.partition, l.offset))
		}
		w.round, w.bytes = append(w.round, l), w.bytes+l.bytes
		if len(w.round) < roundJobs && w.bytes < roundBytes {
			return nil
		}
		return w.finishRound(ctx, s.partition, l.offset+1)
	})
	if err != nil {
		return err
	}
	return w.finishRound(ctx, s.partition, s.next)
}

func (w *writer) targetOf(l letter) *target { return w.targets[cmp.Or(w.To, l.topic)] }

// finishRound produces the round, and commits next, or else the offset of the first letter whose
// job was not acknowledged.
func (w *writer) finishRound(ctx context.Context, partition int32, next int64) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx)
	acknowledged, err := w.produce(ctx)
	if err != nil {
		failed, hint := w.round[acknowledged], ""
		if errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.InvalidRecord) {
			hint = "the topic refuses this job or one of the next; change its settings, or name another with --to"
		}
		next = failed.offset
		err = admin.Failed(fmt.Sprintf("replay %s to %s", w.position(partition, next), w.targetOf(failed).name), err, "", hint)
	}
	w.done.Jobs += int64(acknowledged)
	w.round, w.bytes = nil, 0
	return errors.Join(err, w.commit(ctx, partition, next))
}

// produce returns how many jobs at the front of the round were acknowledged, and the error of the
// next. kgo's ProduceSync would wait without limit for a batch whose outcome is unknown.
func (w *writer) produce(ctx context.Context) (acknowledged int, err error) {
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	defer cancel()
	results := make([]chan error, len(w.round))
	for i, l := range w.round {
		results[i] = make(chan error, 1)
		w.producer.Produce(ctx, l.job(w.targetOf(l)), func(_ *kgo.Record, err error) { results[i] <- err })
	}
	for i, result := range results {
		select {
		case err = <-result:
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err != nil {
			return i, err
		}
	}
	return len(results), nil
}

func (w *writer) commit(ctx context.Context, partition int32, offset int64) error {
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	defer cancel()
	var offsets kadm.Offsets
	offsets.AddOffset(w.From, partition, offset, -1)
	return w.cluster.CommitOffsets(ctx, protocol.ReplayGroup(w.Group), false, offsets)
}
