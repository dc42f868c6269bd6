package cli

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/query"
	"ottla/internal/base/quote"
)

// consumeQueue reads as a member of a share group (KIP-932). It accepts a record once that is
// printed. The others go back to the queue.
func (a *app) consumeQueue(ctx context.Context, c consumeFlags, out *recordOutput) error {
	if err := c.checkQueue(); err != nil {
		return err
	}
	p, err := a.planConsume(ctx, c)
	if err != nil {
		return err
	}
	defer p.client.Close()
	adm := a.adminOf(p.client)
	// The client would ask to join a group of another kind for ever. If the groups cannot be
	// listed, it says why when it joins.
	others, _ := adm.ListGroupsByType(ctx, []string{"classic", "consumer", "streams"})
	if _, taken := others[c.queue]; taken {
		return fmt.Errorf("group %s is not a share group (choose another name for --queue, or read with --group)", c.queue)
	}
	if a.Terminal {
		a.note("a new share group starts at the latest offset; to consume older records, stop it and run: %s", quote.Command("ottla group seek", "--to-earliest", c.queue, "TOPIC"))
	}
	var refusals sync.Mutex
	var refused error
	opts := []kgo.Opt{kgo.ShareGroup(c.queue), kgo.ConsumeTopics(p.topics.Names()...), kgo.MetadataMaxAge(memberMetadataAge), kgo.ShareMaxRecordsStrict(),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			refusals.Lock()
			defer refusals.Unlock()
			if refused == nil {
				refused = results.Error()
			}
		})}
	if c.number > 0 { // a record that goes back counts as delivered, and has only so many tries
		opts = append(opts, kgo.ShareMaxRecords(int32(min(c.number, 500))))
	}
	client, err := a.dial(ctx, opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	err = a.workOff(ctx, client, c.queue, p.reader.Decoder, out)
	client.MarkAcks(kgo.AckRelease)
	flushing, cancel := context.WithTimeout(context.WithoutCancel(ctx), a.timeout) // also after Ctrl-C
	defer cancel()
	unsent := client.FlushAcks(flushing)
	refusals.Lock()
	defer refusals.Unlock()
	return errors.Join(err, admin.Failed("acknowledge records of share group "+c.queue, errors.Join(unsent, refused), "", "some of the printed records will be redelivered"))
}

// checkQueue refuses the flags that choose records: the queue does that.
func (c *consumeFlags) checkQueue() error {
	switch {
	case c.group != "":
		return usagef("consume: --queue and --group cannot be combined")
	case len(c.Partitions) > 0 || c.HasConditions():
		return usagef("consume: --partition, --key, --search, --field and --header cannot be combined with --queue, because a share group delivers any of its records")
	case c.toEnd:
		return usagef("consume: a share group has no end offset, because records may be redelivered; stop with -n or Ctrl-C")
	case c.set.Changed("offset"):
		return usagef("consume: --offset cannot be combined with --queue (to reset the share group's offsets: %s)", quote.Command("ottla group seek", "--queue --to-earliest", c.queue, "TOPIC"))
	case c.committed:
		return usagef("consume: the isolation level of a share group is a group setting: %s", quote.Command("ottla config set group", "", c.queue, "share.isolation.level=read_committed"))
	}
	return nil
}

// workOff prints and accepts records until --number is reached, or ctx ends.
func (a *app) workOff(ctx context.Context, client *kgo.Client, group string, decoder query.Decoder, out *recordOutput) error {
	outages := outages{}
	for !out.isFull() {
		fetches := client.PollRecords(ctx, int(out.limit-out.printed)) // without --number: all
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := outages.check(fetches, group, a.retryTimeout()); err != nil {
			return err
		}
		for record := range fetches.RecordsAll() {
			if err := out.take(new(decoder.Decode(ctx, record))); err != nil {
				return err
			}
		}
		if err := a.out.Flush(); err != nil {
			return err
		}
		client.MarkAcks(kgo.AckAccept)
	}
	return nil
}
