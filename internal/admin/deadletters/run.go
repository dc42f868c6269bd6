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
	"ottla/internal/protocol/records"
)

// A round is the jobs between two commits. It ends at so many jobs, or bytes.
const roundJobs, roundBytes = 500, 1 << 20

// Run replays the letters of the plan, and returns what it has replayed, also with an error. That
// is p.Refusal if nothing else fails. If ctx ends, Run finishes its round first. After any error, a
// new plan continues the replay. If another replay was first, the error is [admin.ErrStale].
func (p *Plan) Run(ctx context.Context) (Replay, error) {
	w := writer{Plan: p, done: p.Preview}
	w.done.Jobs, w.done.Empty, w.done.DryRun = 0, 0, false
	if err := w.runAlone(ctx); err != nil {
		w.done.More = true
		return w.done, err
	}
	return w.done, p.Refusal
}

// A writer produces the jobs of a plan.
type writer struct {
	*Plan
	producer      *kgo.Client
	largeProducer *kgo.Client // for one large job at a time; nil until there is one
	held          *lock       // nil if the user may not take it
	done          Replay
	round         []letter
	bytes         int // of round
}

func (w *writer) newProducer(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(slices.Concat(w.Client.Opts(), []kgo.Opt{kgo.RequiredAcks(kgo.AllISRAcks()), kgo.RecordPartitioner(kgo.ManualPartitioner())}, opts)...)
}

// runAlone runs the plan under the lock, if it still begins where the replays have got to.
func (w *writer) runAlone(ctx context.Context) (err error) {
	if !slices.ContainsFunc(w.spans, span.needsCommit) {
		return nil
	}
	ctx, lost := context.WithCancelCause(ctx)
	defer lost(nil)
	if w.held, err = w.lock(ctx, lost); err != nil {
		return err
	}
	if w.held != nil {
		defer w.held.release()
	}
	for _, topic := range w.From {
		spans, err := w.unreplayed(ctx, topic)
		if err != nil {
			return err
		}
		for _, now := range spans {
			if slices.ContainsFunc(w.spans, func(s span) bool { return s.topic == topic && s.partition == now.partition && s.first != now.first }) {
				return fmt.Errorf("%w: %s", admin.ErrStale, passedByAnother)
			}
		}
	}
	if err = w.run(ctx); errors.Is(err, context.Canceled) {
		return cmp.Or(context.Cause(ctx), err)
	}
	return err
}

// needsCommit reports whether a span has letters, or an offset that could expire.
func (s span) needsCommit() bool { return s.first < s.next || !records.IsDeadLetterTopic(s.topic) }

func (w *writer) run(ctx context.Context) (err error) {
	w.producer, err = w.newProducer(kgo.ProducerBatchMaxBytesFn(func(topic string) int32 {
		if t := w.targets[topic]; t != nil {
			return t.batchBytes
		}
		return defaultBatchBytes
	}))
	if err != nil {
		return err
	}
	defer func() {
		w.producer.Close()
		if w.largeProducer != nil {
			w.largeProducer.Close()
		}
	}()
	for _, s := range w.spans {
		if err := w.replay(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

func (w *writer) replay(ctx context.Context, s span) error {
	if !s.needsCommit() {
		return nil
	}
	// A user who cannot commit finds that out before any job is produced. This also renews an
	// offset that would expire.
	if err := w.commit(ctx, s, s.first); err != nil || s.first == s.next {
		return err
	}
	if w.Discard {
		return w.discard(ctx, s)
	}
	if err := w.eachLetter(ctx, s, func(l letter) error { return w.add(ctx, s, l) }); err != nil {
		return err
	}
	return w.finishRound(ctx, s, s.next)
}

// add adds a letter to the round, and finishes that if it is full. A large job has its own round.
func (w *writer) add(ctx context.Context, s span, l letter) error {
	switch {
	case l.isEmpty():
		w.done.Empty++
		return nil
	case l.tooLarge || w.targetOf(l) == nil:
		return fmt.Errorf("%s has changed during the replay; run it again", s.position(l.offset))
	}
	isLarge := l.isLarge(w.targetOf(l))
	if isLarge && len(w.round) > 0 {
		if err := w.finishRound(ctx, s, l.offset); err != nil {
			return err
		}
	}
	w.round, w.bytes = append(w.round, l), w.bytes+l.bytes
	if !isLarge && len(w.round) < roundJobs && w.bytes < roundBytes {
		return nil
	}
	return w.finishRound(ctx, s, l.offset+1)
}

// discard passes the letters of a span.
func (w *writer) discard(ctx context.Context, s span) error {
	var letters int64
	if err := w.eachLetter(ctx, s, func(letter) error { letters++; return nil }); err != nil {
		return err
	}
	if err := w.commit(ctx, s, s.next); err != nil {
		return err
	}
	w.done.Jobs += letters
	return nil
}

func (w *writer) targetOf(l letter) *target { return w.targets[cmp.Or(w.To, l.topic)] }

// finishRound produces the round, and commits next, or else the offset of the first letter whose
// job was not acknowledged.
func (w *writer) finishRound(ctx context.Context, s span, next int64) error {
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
		err = admin.Failed(fmt.Sprintf("replay %s to %s", s.position(next), w.targetOf(failed).name), err, "", hint)
	}
	w.done.Jobs += int64(acknowledged)
	w.round, w.bytes = nil, 0
	return errors.Join(err, w.commit(ctx, s, next))
}

// produce returns how many jobs at the front of the round were acknowledged, and the error of the
// next.
func (w *writer) produce(ctx context.Context) (acknowledged int, err error) {
	if len(w.round) == 1 && w.round[0].isLarge(w.targetOf(w.round[0])) {
		return w.produceLarge(ctx, w.round[0])
	}
	jobs := make([]*kgo.Record, len(w.round))
	for i, l := range w.round {
		jobs[i] = l.job(w.targetOf(l))
	}
	return w.send(ctx, w.producer, jobs...)
}

// produceLarge produces a job that its topic may have accepted only just, or only compressed. kgo
// measures a record before it compresses it, so the broker has to decide. If the job does not fit
// with the headers of a replay, it goes without them, and other share groups get it again too.
func (w *writer) produceLarge(ctx context.Context, l letter) (acknowledged int, err error) {
	const anySize = 1 << 30 // kgo's upper bound
	if w.largeProducer == nil {
		w.largeProducer, err = w.newProducer(kgo.BrokerMaxWriteBytes(anySize), kgo.ProducerBatchMaxBytes(anySize), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
		if err != nil {
			return 0, err
		}
	}
	if acknowledged, err = w.send(ctx, w.largeProducer, l.job(w.targetOf(l))); !errors.Is(err, kerr.MessageTooLarge) {
		return acknowledged, err
	}
	return w.send(ctx, w.largeProducer, l.unmarkedJob(w.targetOf(l)))
}

// send returns what produce does. kgo's ProduceSync would wait without limit for a batch whose
// outcome is unknown.
func (w *writer) send(ctx context.Context, producer *kgo.Client, jobs ...*kgo.Record) (acknowledged int, err error) {
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	defer cancel()
	results := make([]chan error, len(jobs))
	for i, job := range jobs {
		results[i] = make(chan error, 1)
		producer.Produce(ctx, job, func(_ *kgo.Record, err error) { results[i] <- err })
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

// commit stores that replays have passed the letters below an offset in the partition of a span.
func (w *writer) commit(ctx context.Context, s span, offset int64) error {
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	defer cancel()
	if records.IsDeadLetterTopic(s.topic) {
		_, err := admin.Trim(ctx, w.cluster, []admin.Trimmed{{Topic: s.topic, Partition: s.partition, After: offset}})
		return err
	}
	var offsets kadm.Offsets
	offsets.AddOffset(s.topic, s.partition, offset, -1)
	if w.held != nil {
		return w.cluster.CommitAsMember(ctx, protocol.ReplayGroup(w.Group), w.held.member, w.held.generation, offsets)
	}
	return w.cluster.CommitOffsets(ctx, protocol.ReplayGroup(w.Group), false, offsets)
}
