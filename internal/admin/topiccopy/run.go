package topiccopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/quote"
)

// maxRoundRecords bounds the records of one partition in a round.
const maxRoundRecords = 1 << 20

// Run copies the records that the source had committed when it was planned, and counts them in
// p.Result. If ctx ends, it finishes its round first. After any error a new plan resumes the copy.
func (p *Plan) Run(ctx context.Context) error {
	if err := p.prepareDestination(ctx); err != nil {
		return err
	}
	w := &writer{Plan: p}
	w.mu.conflicts = map[int32]bool{}
	defer w.close()
	if err := w.connect(ctx); err != nil {
		return err
	}
	ids := &idGuard{Plan: p}
	for p.unread() > 0 && ctx.Err() == nil {
		if !slices.ContainsFunc(p.partitions, func(part *partition) bool { return len(part.pending) > 0 }) {
			if err := p.fetch(ctx); err != nil {
				return err
			}
			if err := ids.admitPending(ctx); err != nil {
				return err
			}
			if err := w.admitPending(ctx); err != nil {
				return err
			}
		}
		if err := w.round(context.WithoutCancel(ctx)); err != nil {
			return err
		}
		if p.Progress != nil {
			p.Progress(Progress{p.Result, p.Result.Offsets - p.unread()})
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	// Checkpoints without records make any later record of another producer stand out. They also
	// renew those that are about to expire.
	if err := w.commitPositions(ctx); err != nil {
		return err
	}
	if err := p.finishDestination(ctx); err != nil || len(p.settings.suspended) == 0 {
		return err
	}
	clear(p.settings.suspended)
	return w.commitPositions(ctx)
}

// A writer writes rounds to the destination.
type writer struct {
	*Plan
	client   *kgo.Client
	id       int64 // of the producer
	epoch    int16
	maxBatch int // bytes
	// maxRound bounds the bytes of a partition in a round while max.message.bytes is suspended, so
	// that only a batch of one record exceeds that. Otherwise it is 0.
	maxRound int

	mu struct {
		sync.Mutex
		err       error // the first of a record
		conflicts map[int32]bool
	}
}

// The bounds of a batch, in bytes. kgo's requests have at most 100 MiB.
const minBatchBytes, maxBatchBytes = 512, 96 << 20

// connect gives the writer a new producer, for the destination's current settings.
func (w *writer) connect(ctx context.Context) error {
	limit, err := strconv.Atoi(w.settings.effective[maxBytesKey])
	if err == nil {
		w.maxRound, err = strconv.Atoi(cmp.Or(w.settings.suspended[maxBytesKey], "0"))
	}
	if err != nil {
		return fmt.Errorf("max.message.bytes of topic %s: %w", w.To, err)
	}
	w.close()
	w.maxBatch = min(max(limit, minBatchBytes), maxBatchBytes)
	for _, part := range w.partitions {
		part.began = part.written
	}
	// The whole round is buffered before any of it is sent. A batch that fails then takes all later
	// records of its partition with it, and leaves no gap.
	w.client, err = w.DialProducer(ctx, kgo.ManualFlushing(), kgo.MaxBufferedRecords(1<<31-1), kgo.MaxBufferedBytes(0),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.StopProducerOnDataLossDetected(), kgo.MetadataMinAge(retryPause),
		kgo.ProducerBatchMaxBytesFn(func(string) int32 { return int32(w.maxBatch) }))
	if err != nil {
		return err
	}
	err = w.retry(ctx, func() (err error) {
		w.id, w.epoch, err = w.client.ProducerID(ctx)
		return err
	})
	if err == nil && w.id < 0 {
		err = errors.New("the producer is not idempotent")
	}
	return admin.Failed("get a producer id", err, "", "")
}

func (w *writer) close() {
	if w.client != nil {
		w.client.Close()
	}
}

// commitPositions commits a checkpoint without records for each partition.
func (w *writer) commitPositions(ctx context.Context) error {
	all := map[int32]checkpoint{}
	for _, part := range w.partitions {
		all[part.number] = w.checkpoint(part)
	}
	return w.commit(ctx, all)
}

// checkpoint returns the checkpoint of a round without records.
func (w *writer) checkpoint(part *partition) checkpoint {
	return checkpoint{
		Version: checkpointVersion, Source: admin.ID(w.source.ID), Base: part.written, From: part.position(), Next: part.position(),
		ProducerID: w.id, ProducerEpoch: w.epoch, ProducerBase: part.began, Suspended: w.settings.suspended,
	}
}

func (w *writer) commit(ctx context.Context, checkpoints map[int32]checkpoint) error {
	var offsets kadm.Offsets
	for number, c := range checkpoints {
		offsets.Add(kadm.Offset{Topic: w.To, Partition: number, At: c.Base, LeaderEpoch: -1, Metadata: c.encode()})
	}
	if len(offsets) == 0 {
		return nil
	}
	return w.retry(ctx, func() error {
		return admin.New(w.Destination, w.Timeout).CommitOffsets(ctx, checkpointGroup(w.To), false, offsets)
	})
}

// round commits the checkpoints of some pending records, and then writes those.
func (w *writer) round(ctx context.Context) error {
	checkpoints, records := map[int32]checkpoint{}, map[*partition][]*kgo.Record{}
	for _, part := range w.partitions {
		if len(part.pending) == 0 {
			continue
		}
		c := w.checkpoint(part)
		n := c.setOffsets(w.eligible(part.pending))
		records[part], part.pending = part.pending[:n], part.pending[n:]
		c.Next = part.position()
		checkpoints[part.number] = c
	}
	if err := w.commit(ctx, checkpoints); err != nil {
		return err
	}
	var count, bytes int64
	for part, records := range records {
		for _, r := range records {
			w.produce(ctx, r, part.written)
			part.written++
			count, bytes = count+1, bytes+int64(dataBytes(r))
		}
	}
	if err := w.flush(ctx); err != nil {
		return errors.Join(err, w.markConflicts(ctx, checkpoints))
	}
	w.Result.Records, w.Result.Bytes = w.Result.Records+count, w.Result.Bytes+bytes
	return nil
}

// Upper bounds for the bytes that a batch of one record, and each header, add to the data.
const batchOverhead, headerOverhead = 128, 10

// eligible returns the offsets of the first pending records that may share a round. A record that
// the client itself might refuse as too large gets a round of its own, because the client would
// still send the later ones.
func (w *writer) eligible(pending []*kgo.Record) (offsets []int64) {
	safe := min(w.maxBatch, 512<<10) // max.request.size is at least 1 MiB
	total := 0
	for i, r := range pending[:min(len(pending), maxRoundRecords)] {
		total += batchBytes(r)
		large := batchBytes(r) > safe || w.maxRound > 0 && total > w.maxRound
		if !large || i == 0 {
			offsets = append(offsets, r.Offset)
		}
		if large {
			break
		}
	}
	return offsets
}

// batchBytes returns an upper bound for the size of a batch with only this record.
func batchBytes(r *kgo.Record) int {
	return batchOverhead + headerOverhead*len(r.Headers) + dataBytes(r)
}

func dataBytes(r *kgo.Record) int {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value)
	}
	return n
}

// produce buffers the copy of a record, which is to get an offset in the destination.
func (w *writer) produce(ctx context.Context, r *kgo.Record, offset int64) {
	copied := &kgo.Record{Topic: w.To, Partition: r.Partition, Timestamp: r.Timestamp, Key: r.Key, Value: r.Value, Headers: r.Headers}
	w.client.Produce(ctx, copied, func(copied *kgo.Record, err error) {
		if err == nil && (copied.Offset == offset || copied.Offset < 0) { // a retry may be acknowledged without one
			return
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		if err == nil {
			w.mu.conflicts[r.Partition] = true
		}
		if w.mu.err == nil {
			w.mu.err = w.failure(r, err)
		}
	})
}

// failure explains why a record was refused, or, if err is nil, got another offset than planned.
func (w *writer) failure(r *kgo.Record, err error) error {
	hint := ""
	switch {
	case err == nil:
		return w.refuse(r.Partition, foreignRecords)
	case errors.Is(err, kerr.MessageTooLarge):
		hint = fmt.Sprintf("the record has %d bytes before compression; raise the limit: %s", dataBytes(r),
			quote.Command("ottla config set topic", "", w.To, "max.message.bytes=BYTES"))
	case errors.Is(err, kerr.InvalidRecord):
		hint = "a compacted topic accepts only records with a key; switch that off for the copy: " + quote.Command("ottla config set topic", "", w.To, "cleanup.policy=")
	case errors.Is(err, kerr.InvalidTimestamp):
		hint = "a timestamp is too far from the broker's clock; raise the limit: " + quote.Command("ottla config set topic", "", w.To, "message.timestamp.after.max.ms=TIME")
	}
	return admin.Failed(fmt.Sprintf("copy %s-%d from offset %d", w.From, r.Partition, r.Offset), err, "", hint)
}

// flush sends the round, and waits as long as records are being acknowledged.
func (w *writer) flush(ctx context.Context) error {
	var err error
	for before := int64(-1); before != w.client.BufferedProduceRecords(); {
		before = w.client.BufferedProduceRecords()
		waiting, cancel := context.WithTimeout(ctx, w.Patience)
		err = w.client.Flush(waiting)
		cancel()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return cmp.Or(w.mu.err, admin.Failed("write to "+w.To, err, "", ""))
}

// markConflicts keeps later runs from resuming in partitions that another producer has written to.
func (w *writer) markConflicts(ctx context.Context, checkpoints map[int32]checkpoint) error {
	marked := map[int32]checkpoint{}
	w.mu.Lock()
	for number := range w.mu.conflicts {
		c := checkpoints[number]
		c.Conflict = true
		marked[number] = c
	}
	w.mu.Unlock()
	return w.commit(ctx, marked)
}
