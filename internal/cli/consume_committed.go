package cli

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin/query"
	"ottla/internal/admin/rawlog"
	"ottla/internal/base/humanize"
	"ottla/internal/base/topicpartition"
)

// readsCommitted reports whether `consume` leaves out the records of aborted and open transactions.
// It does unless the client properties choose another isolation level, and no flag overrides that.
func (a *app) readsCommitted(flag bool) (bool, error) {
	c, err := a.clientConfig()
	if err != nil {
		return false, err
	}
	return flag || !strings.EqualFold(c.Get("isolation.level"), "read_uncommitted"), nil
}

// deliveredEnd returns the offset after the last record or marker below end that a read_committed
// consumer gets, or start if there is none.
//
// A group's range is complete when an offset at or after its last one arrives. For aborted records
// that is their marker. But a fetch stops at an open transaction, and the marker may lie beyond
// that. The range must then end before the aborted records, or `consume` would wait for the open
// transaction.
func deliveredEnd(ctx context.Context, client *kgo.Client, topic kadm.TopicDetail, partition int32, start, end int64) (int64, error) {
	fetcher := rawlog.Fetcher{Client: client, ReadCommitted: true, MaxBytes: rawlog.ChunkBytes, PartitionBytes: rawlog.ChunkBytes, MaxWait: retryPause}
	for window := int64(1); end > start; window *= 2 {
		from, last := max(end-window, start), int64(-1)
		for next := from; next < end; {
			resp := maps.Collect(fetcher.Fetch(ctx, topic, map[int32]int64{partition: next}))[partition]
			if resp.Err != nil {
				return 0, resp.Err
			}
			how := kgo.ProcessFetchPartitionOpts{KeepControlRecords: true, IsolationLevel: kgo.ReadCommitted(), Offset: next}
			fetched, after := kgo.ProcessFetchPartition(how, &resp.FetchResponseTopicPartition, kgo.DefaultDecompressor(), nil)
			if fetched.Err != nil {
				return 0, fetched.Err
			}
			if n := len(fetched.Records); n > 0 {
				last = fetched.Records[n-1].Offset
			}
			if after == next { // compaction has left no batch in the rest of the window
				break
			}
			next = after
		}
		if last >= 0 {
			return min(last+1, end), nil
		}
		end = from
	}
	return start, nil
}

// noteOpenTransactions names the partitions whose range an open transaction has ended early.
func (a *app) noteOpenTransactions(ranges query.Ranges) {
	for _, tp := range slices.SortedFunc(maps.Keys(ranges), topicpartition.ByName.Compare) {
		if r := ranges[tp]; r.HeldBack > 0 {
			a.note("%s-%d: an open transaction ends the range at offset %d, %s early (see: ottla txn list; to read on: -X isolation.level=read_uncommitted)",
				tp.Topic, tp.Partition, r.LastStable, humanize.Plural(r.HeldBack, "offset"))
		}
	}
}
