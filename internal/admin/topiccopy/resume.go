package topiccopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin"
	"ottla/internal/admin/rawlog"
	"ottla/internal/base/topicpartition"
)

// checkpointGroup returns the group, in the destination's cluster, whose offsets hold the
// checkpoints. They are deleted with the destination, and expire after offsets.retention.minutes.
// An ACL on a prefix of the destination's name covers the group.
func checkpointGroup(to string) string { return to + ".ottla-copy" }

// fetchCheckpoints returns the offsets that hold the destination's checkpoints.
//
// Older releases have stored them in another group. That is read only until this run's first
// commit, which has all partitions. A user who may not describe it has made no copy with it.
func (p *Plan) fetchCheckpoints(ctx context.Context) (map[int32]kadm.OffsetResponse, error) {
	fetch := func(group string) (map[int32]kadm.OffsetResponse, error) {
		committed, err := admin.CommittedOffsets(ctx, kadm.NewClient(p.Destination), group, false, p.Patience)
		if errors.Is(err, kerr.GroupIDNotFound) {
			return nil, nil
		}
		return committed[p.To], err
	}
	offsets, err := fetch(checkpointGroup(p.To))
	if err != nil || len(offsets) > 0 {
		return offsets, err
	}
	if offsets, err = fetch("ottla-copy-" + p.To); errors.Is(err, kerr.GroupAuthorizationFailed) {
		return nil, nil
	}
	return offsets, err
}

// resume sets the partitions to where an earlier copy into the existing destination has come.
func (p *Plan) resume(ctx context.Context) error {
	adm := kadm.NewClient(p.Destination)
	committed, err := p.fetchCheckpoints(ctx)
	if err != nil {
		return err
	}
	checkpoints := map[int32]checkpoint{}
	for number, o := range committed {
		c, err := decodeCheckpoint(o.At, o.Metadata)
		if err != nil {
			return p.refuse(number, err.Error())
		}
		if c.Source != admin.ID(p.source.ID) {
			return p.refuse(number, "it is a copy of another topic, with the id "+c.Source)
		}
		checkpoints[number] = c
		p.settings.resumeSuspended(c)
	}
	starts, err := p.offsets(ctx, adm.ListStartOffsets, p.To)
	if err != nil {
		return err
	}
	ends, err := p.settledEnds(ctx, checkpoints)
	if err != nil {
		return err
	}
	destination := rawlog.New(p.Destination)
	for _, part := range p.partitions {
		part.written, part.began = ends[part.number].Offset, ends[part.number].Offset
		c, found := checkpoints[part.number]
		if !found && starts[part.number].Offset < part.written {
			return p.refuse(part.number, "it has records, and no checkpoint of a copy")
		}
		if !found {
			continue
		}
		var ok bool
		if part.next, ok = c.position(part.written); !ok {
			return p.refuse(part.number, foreignRecords)
		}
		if err := p.checkProducer(ctx, destination, part, c); err != nil {
			return err
		}
		p.Result.Resumed = true
	}
	return nil
}

// checkProducer refuses a partition in which a batch beyond the checkpoint is not of its producer.
// Counting that batch as part of the round would skip records of the source. It may come from a run
// that was killed earlier, whose last request arrived after the next run's checkpoint.
func (p *Plan) checkProducer(ctx context.Context, destination *rawlog.Cluster, part *partition, c checkpoint) error {
	tp := topicpartition.ByName{Topic: p.To, Partition: part.number}
	cursor := rawlog.Cursor{Read: destination.Log(tp), RetryFor: p.Patience}
	foreign := p.refuse(part.number, foreignRecords)
	_, err := cursor.Each(ctx, c.Base, part.written, func(b *rawlog.Batch) error {
		if b.ProducerID != c.ProducerID {
			return foreign
		}
		return nil
	})
	if errors.Is(err, foreign) {
		return err
	}
	return admin.Failed(fmt.Sprintf("read the last records of %s-%d", p.To, part.number), err, "", "see: ottla cluster health")
}

const foreignRecords = "another producer has written to it, or it has lost records"

func (p *Plan) refuse(partition int32, why string) error {
	return admin.Failed(fmt.Sprintf("copy to %s-%d", p.To, partition), kerr.TopicAlreadyExists, why, "copy to a new topic, or delete this one")
}

// settledEnds returns the end offsets of the destination, once they include all that an interrupted
// round has appended. Records that wait for their followers are above the high watermark, and would
// be written again. The last sequence number of the round's producer reveals them.
func (p *Plan) settledEnds(ctx context.Context, checkpoints map[int32]checkpoint) (ends map[int32]kadm.ListedOffset, err error) {
	adm := kadm.NewClient(p.Destination)
	interrupted := kadm.TopicsSet{}
	for number, c := range checkpoints {
		if len(c.Runs) > 0 {
			interrupted.Add(p.To, number)
		}
	}
	err = p.retry(ctx, func() error {
		if ends, err = p.offsets(ctx, adm.ListEndOffsets, p.To); err != nil || len(interrupted) == 0 {
			return err
		}
		described, err := adm.DescribeProducers(ctx, interrupted)
		for number, d := range described[p.To].Partitions {
			err = cmp.Or(err, d.Err)
			c := checkpoints[number]
			producer, active := d.ActiveProducers[c.ProducerID]
			if !active || producer.ProducerEpoch != c.ProducerEpoch {
				continue
			}
			// Sequence numbers wrap around at 2^31, so a "negative" difference is a large one.
			switch hidden := (int64(producer.LastSequence) + 1 - (ends[number].Offset - c.ProducerBase)) & math.MaxInt32; {
			case hidden > maxRoundRecords:
				return p.refuse(number, foreignRecords)
			case hidden > 0:
				err = cmp.Or(err, error(kerr.NotEnoughReplicasAfterAppend))
			}
		}
		return admin.Failed("wait for the last records of the interrupted copy", err, "", "see: ottla cluster health")
	})
	return ends, err
}
