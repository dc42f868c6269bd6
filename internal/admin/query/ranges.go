package query

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin"
	"ottla/internal/base/topicpartition"
)

// A Range is the offsets of a partition that a query has to read: From to before To.
type Range struct {
	From, To   int64
	Start, End int64 // of the log
	// HeldBack is how many offsets the range lacks because a transaction is open at LastStable.
	HeldBack, LastStable int64
	Err                  error // if it is not nil, the offsets are not known
}

// Ranges has a range for each partition.
type Ranges map[topicpartition.ByName]Range

// Ranges returns those of the partitions that the query wants, up to their present ends.
//
// Query.Until shortens no range, since a late record can be anywhere.
func (r *Reader) Ranges(ctx context.Context, topics kadm.TopicDetails) Ranges {
	q, adm, timeout := &r.query, kadm.NewClient(r.Fetcher.Client), r.Fetcher.Timeout
	after := func(needed bool, ms int64) listing {
		if !needed {
			return listing{}
		}
		return list(ctx, 0, topics, func(ctx context.Context, names ...string) (kadm.ListedOffsets, error) {
			return adm.ListOffsetsAfterMilli(ctx, max(ms, 0), names...)
		})
	}
	starts, since := list(ctx, timeout, topics, adm.ListStartOffsets), after(!q.Since.IsZero(), r.since)
	firsts, lasts := after(q.From.Kind == "time", q.From.N), after(q.To.Kind == "time", q.To.N)
	ends := list(ctx, timeout, topics, adm.ListEndOffsets)
	stables := ends
	if r.Fetcher.ReadCommitted { // asked last, so it is lower than the end only if a transaction is open
		stables = list(ctx, timeout, topics, adm.ListCommittedOffsets)
	}
	ranges := Ranges{}
	for _, tp := range q.partitionsOf(topics) {
		var rng Range
		offset := func(l listing) int64 {
			at, err := l.offset(tp)
			rng.Err = cmp.Or(rng.Err, err)
			return at
		}
		start, end := offset(starts), offset(ends)
		rng.Start, rng.End, rng.LastStable = start, end, max(min(offset(stables), end), start)
		from, to := cmp.Or(q.From, admin.StartRule{Kind: "start"}), cmp.Or(q.To, admin.StartRule{Kind: "end"})
		if rng.From = from.From(start, end, offset(firsts)); from.Kind == "end" { // as in Java, the end is the last stable offset
			rng.From = from.From(start, rng.LastStable, 0)
		}
		rng.From, rng.To = max(rng.From, min(offset(since), end)), to.From(start, end, offset(lasts))
		rng.HeldBack, rng.To = max(rng.To-rng.LastStable, 0), min(rng.To, rng.LastStable)
		ranges[tp] = rng
	}
	return ranges
}

// partitionsOf returns the partitions of the topics that the query wants.
func (q *Query) partitionsOf(topics kadm.TopicDetails) (wanted []topicpartition.ByName) {
	for name, topic := range topics {
		for partition := range topic.Partitions {
			if len(q.Partitions) == 0 || slices.Contains(q.Partitions, partition) {
				wanted = append(wanted, topicpartition.ByName{Topic: name, Partition: partition})
			}
		}
	}
	return wanted
}

// A listing is the result of ListOffsets, of which a part may have failed. The zero value was not
// asked for, and has the offset 0 for all partitions.
type listing struct {
	offsets kadm.ListedOffsets
	missing error // why a partition is not among them
}

// list asks the leaders. A timeout of 0 leaves it to the client, as a search by time needs: it may
// read tiered storage.
func list(ctx context.Context, timeout time.Duration, topics kadm.TopicDetails, request func(context.Context, ...string) (kadm.ListedOffsets, error)) listing {
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	offsets, err := request(ctx, topics.Names()...)
	return listing{offsets, cmp.Or(err, error(kerr.LeaderNotAvailable))}
}

func (l listing) offset(tp topicpartition.ByName) (int64, error) {
	if o, ok := l.offsets.Lookup(tp.Topic, tp.Partition); ok {
		return o.Offset, o.Err
	}
	whole, _ := l.offsets.Lookup(tp.Topic, -1) // has the error of a topic
	return 0, cmp.Or(whole.Err, l.missing)
}
