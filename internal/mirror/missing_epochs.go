package mirror

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/record"
	"ottla/internal/replica/fetcher"
	"ottla/internal/storage/leaderepoch"
)

// A source may lack a leader epoch although its log was never truncated. A compacted log of ottla
// forgets old epochs. In Apache Kafka too, a replica that copies a compacted log never learns of
// those without batches. Their offsets then count among those of the epoch before, and the source
// responds as if the logs had diverged. So the batches at these offsets decide.

// missingEpochs are the last leader epochs of a copy, which its source does not have.
type missingEpochs struct {
	from, to   int64             // the offsets that are yet to be compared; to is the copy's end
	own        leaderepoch.Cache // the copy's epochs
	olderEpoch int32             // that of these offsets at the source
	generation int64             // of the lane
}

// epochsDiffer handles a response with a diverging epoch. If the source may have forgotten the
// copy's, the next fetch begins where those do.
func (c *copier) epochsDiffer(told fetcher.Position, source kmsg.FetchResponseTopicPartitionDivergingEpoch) fetcher.Next {
	own, end, err := c.leader.Epochs()
	switch {
	case err != nil:
		return c.end(ending{})
	case c.p.hasDiverged() || source.Epoch >= told.LastEpoch || source.EndOffset < end:
		return c.diverged("its leader epoch %d ends at offset %d, and this log has epoch %d up to offset %d",
			source.Epoch, source.EndOffset, told.LastEpoch, told.Offset)
	}
	c.missing = &missingEpochs{from: end, to: end, own: own, olderEpoch: source.Epoch, generation: c.lane.generation.Load()}
	if !c.isCopying() { // otherwise this leader of the source has sent the last batch
		c.missing.from = min(own.FirstAbove(source.Epoch), end)
	}
	return fetcher.Next{}
}

// compareMissing handles the response to such a fetch. Each batch below the copy's end must have
// the leader epoch that the copy has there. Later ones are appended.
func (c *copier) compareMissing(m *missingEpochs, rp *kmsg.FetchResponseTopicPartition) fetcher.Next {
	for rest := rp.RecordBatches; len(rest) >= record.HeaderSize; {
		h, err := parseBatch(rest)
		switch {
		case err != nil:
			return c.retry(err)
		case h.BaseOffset >= m.to:
			return c.append(fetcher.Position{Offset: max(m.to, c.sourceStart)}, rest, rp.HighWatermark)
		case h.LeaderEpoch != m.own.At(max(h.BaseOffset, m.from)) || h.NextOffset() > m.to:
			return c.diverged("it has another batch at offset %d", h.BaseOffset)
		}
		m.from, rest = h.NextOffset(), rest[min(h.Size(), len(rest)):]
	}
	c.missing = m
	return fetcher.Next{}
}
