package topiccopy

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/rawlog"
)

// fetch fills the pending records of the partitions that have not reached their end. It returns
// once one of them has advanced.
//
// A kgo consumer does not tell how far it has read, only which records it got. It would wait for
// ever where a partition ends in aborted or compacted offsets.
func (p *Plan) fetch(ctx context.Context) error {
	fetcher := rawlog.Fetcher{Client: p.Source, ReadCommitted: true, MaxBytes: 16 << 20, PartitionBytes: 4 << 20, MaxWait: 500 * time.Millisecond}
	err := p.retry(ctx, func() error {
		source, _, err := describe(ctx, p.Source, p.From)
		if err = cmp.Or(err, source.Err); err != nil {
			return err
		}
		if source.ID != p.source.ID {
			return errors.New("it was deleted and created again")
		}
		offsets := map[int32]int64{}
		for _, part := range p.partitions {
			if part.next < part.end {
				offsets[part.number] = part.next
			}
		}
		before := p.unfetched()
		for number, resp := range fetcher.Fetch(ctx, source, offsets) {
			err = cmp.Or(err, p.take(ctx, p.partitions[number], resp))
		}
		if p.unfetched() < before { // an error comes again when the other partitions are done
			return nil
		}
		return cmp.Or(err, error(kerr.RequestTimedOut))
	})
	return admin.Failed("fetch from "+p.From, err, "", "")
}

func (p *Plan) unfetched() (n int64) {
	for _, part := range p.partitions {
		n += part.end - part.next
	}
	return n
}

var decompressor = kgo.DefaultDecompressor()

// take adds the committed records of a response to those that are pending.
func (p *Plan) take(ctx context.Context, part *partition, resp rawlog.Response) error {
	if errors.Is(resp.Err, kerr.OffsetOutOfRange) { // retention may have overtaken the copy
		starts, err := p.offsets(ctx, kadm.NewClient(p.Source).ListStartOffsets, p.From)
		p.skipDeleted(part, starts[part.number].Offset)
		return cmp.Or(err, error(kerr.OffsetOutOfRange))
	}
	if resp.Err != nil {
		return resp.Err
	}
	opts := kgo.ProcessFetchPartitionOpts{Topic: p.From, Partition: part.number, Offset: part.next, IsolationLevel: kgo.ReadCommitted()}
	fetched, next := kgo.ProcessFetchPartition(opts, &resp.FetchResponseTopicPartition, decompressor, nil)
	part.pending = append(part.pending, slices.DeleteFunc(fetched.Records, func(r *kgo.Record) bool { return r.Offset >= part.end })...)
	part.next = min(max(next, part.next), part.end)
	return fetched.Err
}
