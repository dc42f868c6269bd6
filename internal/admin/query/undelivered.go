package query

import (
	"context"
	"errors"
	"maps"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin/rawlog"
	"ottla/internal/base/topicpartition"
)

// probeBytes limits the responses to [Reader.SkipUndelivered], whose records the consumer fetches
// again. Thousands of empty batches fit into one.
const probeBytes = 1 << 20

// SkipUndelivered returns the ranges, each beginning after the offsets for which a consumer of
// franz-go gets neither a record nor a marker: those of empty batches, of aborted records, and of
// deleted ones. That client passes them without a sign, so a range that ends in them would never
// be seen to end.
//
// A range advances only by what a leader has sent. After an error it stays as it is, and so it does
// after an empty response: a broker that waits for tiered storage or a repair sends those too. The
// caller tries again later.
func (r *Reader) SkipUndelivered(ctx context.Context, ranges Ranges) Ranges {
	ranges = maps.Clone(ranges)
	offsets := map[string]map[int32]int64{}
	for tp, rng := range ranges {
		if offsets[tp.Topic] == nil {
			offsets[tp.Topic] = map[int32]int64{}
		}
		offsets[tp.Topic][tp.Partition] = rng.From
	}
	adm, fetcher := kadm.NewClient(r.Fetcher.Client), r.Fetcher
	fetcher.Rack, fetcher.MinBytes, fetcher.MaxBytes, fetcher.PartitionBytes = "", 1, probeBytes, probeBytes
	for topic, from := range offsets {
		m, _ := adm.Metadata(ctx, topic) // without leaders, the fetches fail
		var starts kadm.ListedOffsets
		for len(from) > 0 {
			further := map[int32]int64{}
			for partition, resp := range fetcher.Fetch(ctx, m.Topics[topic], from) {
				tp := topicpartition.ByName{Topic: topic, Partition: partition}
				rng := ranges[tp]
				next, found := nextDelivered(&resp, rng.From, fetcher.ReadCommitted)
				if errors.Is(resp.Err, kerr.OffsetOutOfRange) && starts == nil {
					starts, _ = adm.ListStartOffsets(ctx, topic) // an error leaves partitions out
				}
				if start, ok := starts.Lookup(topic, partition); ok && start.Err == nil {
					next = max(next, start.Offset)
				}
				if !found && rng.From < next && next < rng.To {
					further[partition] = next
				}
				rng.From = next
				ranges[tp] = rng
			}
			from = further
		}
	}
	return ranges
}

// nextDelivered returns the offset of the first record or marker at or after from that a consumer
// gets of a response. If there is none, it returns the offset after the response's intact batches.
func nextDelivered(resp *rawlog.Response, from int64, readCommitted bool) (next int64, found bool) {
	if resp.Err != nil {
		return from, false
	}
	how := kgo.ProcessFetchPartitionOpts{KeepControlRecords: true, Offset: from}
	if readCommitted {
		how.IsolationLevel = kgo.ReadCommitted()
	}
	fetched, next := kgo.ProcessFetchPartition(how, &resp.FetchResponseTopicPartition, kgo.DefaultDecompressor(), nil)
	if len(fetched.Records) > 0 {
		return fetched.Records[0].Offset, true
	}
	return next, false
}
