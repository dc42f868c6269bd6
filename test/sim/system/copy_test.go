//go:build slow

package system

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/admin/topiccopy"
	"ottla/internal/transport"
)

// copySettings make a copy keep all its records, and split a round into batches of a few records.
// A source with large segments may have large records.
func copySettings(source *topic) map[string]string {
	return map[string]string{
		"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1", "remote.storage.enable": "false",
		"max.message.bytes": fmt.Sprint(max(600, source.segmentBytes()/7)),
	}
}

// A topicCopy is what the runs of `ottla topic copy` into one destination have in common.
type topicCopy struct {
	*client
	source *topic
	name   string // of the destination
	// inDoubt is set if a request of a run that has ended may arrive during a later one. That run
	// may then refuse the destination, as one that another producer has written to.
	inDoubt bool
}

// copyTopic runs `ottla topic copy` again and again, and kills most runs within a round. A last run
// at rest has to complete the copy, which then has the committed records of its source, in order.
func copyTopic(r *run, s step) {
	c, rng := r.newClient(), s.rand()
	defer c.close()
	cp := &topicCopy{client: c, source: r.topic(s.text("topic")), name: fmt.Sprint("copy-", c.number), inDoubt: r.net.stray != nil}
	cp.source.keepIdentity()
	r.during(s, 2*time.Second, func() bool {
		began := time.Now()
		err := cp.runOnce(pick[int64](rng, 1, 2, 2, 3, 4, math.MaxInt64))
		r.sleep(2 * r.rtt) // for its last request
		cp.inDoubt = cp.inDoubt || err != nil && r.calmFor() < time.Since(began)
		return true
	})
	r.leaveForRest(cp.finish)
}

// runOnce runs the command, and kills it when it has sent so many checkpoints and produce requests.
func (cp *topicCopy) runOnce(writes int64) error {
	ctx, kill := context.WithCancel(cp.ctx)
	defer kill()
	dial := cp.killingDialer(writes, kill)
	client := cp.commandClient(dial)
	defer client.Close()
	copier := topiccopy.Copier{
		From: cp.source.name, To: cp.name, Source: client, Destination: client,
		DialProducer: func(_ context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
			return cp.commandClient(dial, opts...), nil
		},
		Replicas: int16(len(cp.source.spec.ids("replicas"))), Settings: copySettings(cp.source), Timeout: requestTimeout, Patience: requestTimeout,
	}
	plan, err := copier.Plan(ctx)
	if err != nil {
		cp.logf("plan the copy to %s: error %v", cp.name, err)
		return err
	}
	err = plan.Run(ctx)
	cp.logf("copy %+v%s: error %v", plan.Result, when(ctx.Err() != nil, ", killed"), err)
	return err
}

// killingDialer calls kill once a command has sent so many commits and produce requests.
func (r *run) killingDialer(writes int64, kill func()) transport.DialFunc {
	var left atomic.Int64
	left.Store(writes)
	return r.net.tappedDialer(clientHost, func(key kmsg.Key) error {
		if key == kmsg.Produce || key == kmsg.OffsetCommit {
			left.Add(-1)
		}
		if left.Load() < 0 { // from then on none of its connections sends anything
			kill()
			return net.ErrClosed
		}
		return nil
	})
}

// commandClient returns a client like that of the command line. The caller closes it.
func (r *run) commandClient(dial transport.DialFunc, opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(slices.Concat(admin.ClientOptions("test"), opts, []kgo.Opt{
		kgo.SeedBrokers(r.bootstrapServers()...), kgo.Dialer(dial), kgo.DisableClientMetrics(), kgo.MetadataMinAge(250 * time.Millisecond),
		kgo.RequestTimeoutOverhead(requestTimeout), kgo.RetryTimeout(requestTimeout),
	})...)
	must(err)
	return client
}

// finish completes the copy in a cluster at rest, and compares each partition with its source.
func (cp *topicCopy) finish() {
	defer cp.close()
	partitions := cp.source.allPartitions()
	if slices.ContainsFunc(partitions, cp.history.isLossy) {
		return
	}
	for _, p := range partitions {
		if _, err := cp.awaitWhole(p); err != nil { // until no transaction is open
			return
		}
	}
	err := cp.retry("complete "+cp.name, func() error {
		if copies := cp.partitionsOf(cp.name); 0 < len(copies) && len(copies) < len(cp.partitionsOf(cp.source.name)) {
			return finalError{errors.New("the source has got more partitions")}
		}
		err := cp.runOnce(math.MaxInt64)
		if errors.Is(err, kerr.TopicAlreadyExists) && cp.inDoubt {
			return finalError{err}
		}
		return err
	})
	if err != nil {
		return
	}
	for _, p := range partitions {
		cp.compare(p)
	}
}

// partitionsOf returns the partitions of a topic by the metadata of any broker; none on an error.
func (c *client) partitionsOf(topic string) map[int32]partitionID {
	states, _ := c.metadata(c.bootstrap)
	ids := map[int32]partitionID{}
	for id := range states {
		if id.topicName == topic {
			ids[id.index] = id
		}
	}
	return ids
}

// compare fails the run unless a partition and its copy have the same committed records. Records
// that the source may have removed meanwhile do not count, but none may be aborted.
func (cp *topicCopy) compare(p *partition) {
	to := &partition{original: p}
	_ = cp.retry("find "+cp.name, func() error {
		if to.partitionID = cp.partitionsOf(cp.name)[p.index]; to.topicName == "" {
			return errors.New("the broker does not know the partition")
		}
		return nil
	})
	copied, copyErr := cp.awaitWhole(to)
	source, err := cp.awaitWhole(p)
	if copyErr != nil || err != nil {
		return
	}
	for _, s := range copied.sightings {
		if s.outcome() == aborted {
			cp.fail("copy", "%v has %v at offset %d, but no commit was sent", to, s.entry, s.at)
		}
	}
	got, want := copied.kept(time.Now()), source.kept(time.Now())
	// The source may have deleted the first attempt of a batch, and then appended its retry.
	if source.from > 0 && len(got) > len(want) {
		got = got[len(got)-len(want):]
	}
	cp.logf("%v has %d records, of which %d are compared", to, len(copied.sightings), len(got))
	if !slices.Equal(got, want) {
		cp.fail("copy", "%v has the records %v, and %v has %v", to, got, p, want)
	}
}

// kept returns the ids of the committed records that nothing has allowed to be removed by now.
func (r reading) kept(now time.Time) (ids []int) {
	for _, s := range r.sightings {
		if !s.hidden && !s.mayBeDeleted(now) && !s.mayBeCompacted(now) {
			ids = append(ids, s.id)
		}
	}
	return ids
}
