package cli

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A producer writes records in batches of batch.size, and also takes records that are larger, as
// Kafka's clients do. A kgo client has a fixed limit for its batches, and refuses a record beyond
// it. So the first such record moves the producer to a second client, which has only the topic's
// limit.
type producer struct {
	sized, unsized *kgo.Client // sized is nil if batch.size is not set
	current        *kgo.Client // takes the next record
	batchSize      int32
}

// dialProducer returns a producer whose batches stay within topicLimit, in bytes. A batchSize of 0
// sets no target. The caller closes the producer.
func (a *app) dialProducer(ctx context.Context, batchSize int32, topicLimit func(topic string) int32, opts []kgo.Opt) (*producer, error) {
	opts = slices.Clip(opts)
	unsized, err := a.dial(ctx, append(opts, kgo.ProducerBatchMaxBytesFn(topicLimit))...)
	if err != nil {
		return nil, err
	}
	p := &producer{unsized: unsized, current: unsized, batchSize: batchSize}
	if batchSize == 0 {
		return p, nil
	}
	p.sized, err = a.dial(ctx, append(opts, kgo.ProducerBatchMaxBytesFn(func(topic string) int32 { return min(batchSize, topicLimit(topic)) }))...)
	if err != nil {
		unsized.Close()
		return nil, err
	}
	p.current = p.sized
	return p, nil
}

// makeRoom prepares p.current for r. If it changes the client, it first waits for the results of
// all earlier records, which keeps their order.
func (p *producer) makeRoom(ctx context.Context, r *kgo.Record) {
	if p.current == p.sized && batchBytes(r) > int(p.batchSize) {
		_ = p.sized.Flush(context.WithoutCancel(ctx)) // fails only if its context ends
		p.current = p.unsized
	}
}

// Upper bounds for the bytes that a batch of one record, and each header, add to the user's data.
const batchOverhead, headerOverhead = 128, 10

// batchBytes returns an upper bound for the size of a batch that holds only r.
func batchBytes(r *kgo.Record) int {
	n := batchOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += headerOverhead + len(h.Key) + len(h.Value)
	}
	return n
}

// BufferedProduceRecords returns the number of records without a result. Any goroutine may call it.
func (p *producer) BufferedProduceRecords() int64 {
	n := p.unsized.BufferedProduceRecords()
	if p.sized != nil {
		n += p.sized.BufferedProduceRecords()
	}
	return n
}

func (p *producer) close() {
	p.unsized.Close()
	if p.sized != nil {
		p.sized.Close()
	}
}
