// Package topiccopy copies a topic, within a cluster or to another: its settings, and each
// committed record with its partition, timestamp, key, value and headers.
//
// A copy can be interrupted at any moment and resumed, without loss or duplicates. It uses no
// transactions for that, because consumers read aborted records by default. It works in rounds
// instead, and records what a round will write before it writes: see checkpoint.go.
//
// Read [Copier.Plan], then [Plan.Run].
package topiccopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/base/quote"
	"ottla/internal/base/sleep"
)

// A Copier copies one topic. The caller owns its clients, which may be the same.
type Copier struct {
	From, To            string // topics
	Source, Destination *kgo.Client
	// DialProducer returns another client of the destination's cluster, which the copier closes. It
	// must be idempotent.
	DialProducer func(context.Context, ...kgo.Opt) (*kgo.Client, error)

	Replicas int16             // of a new destination; -1: as the source, see [admin.InheritedFactor]
	Settings map[string]string // override those of the source in a new destination
	// TrustSchemaIDs allows records whose ids another cluster may have given to other schemas.
	TrustSchemaIDs bool

	Timeout  time.Duration // of a request
	Patience time.Duration // how long to go on while nothing can be read or written

	// Progress is called after each round, on the caller's goroutine. It may be nil.
	Progress func(Progress)
}

// A Result says what one run of a copy has done.
type Result struct {
	From       string `json:"from"`
	To         string `json:"to"`
	Partitions int    `json:"partitions"`
	Created    bool   `json:"created" doc:"the destination did not exist"`
	Resumed    bool   `json:"resumed" doc:"an earlier copy was continued"`
	Offsets    int64  `json:"offsets" doc:"of the source that were left to read; more than records if it has gaps or transactions"`
	Records    int64  `json:"records" doc:"written by this run"`
	Bytes      int64  `json:"bytes" doc:"of their keys, values and headers"`
	Missed     int64  `json:"missed" doc:"offsets that the source deleted before they were copied"`
	DryRun     bool   `json:"dry_run,omitempty"`
}

// Progress says how far a run has come.
type Progress struct {
	Result
	Read int64 // of Result.Offsets
}

// A Plan is a copy that is ready to run.
type Plan struct {
	Result Result   // without Records and Bytes, until the plan has run
	Notes  []string // each a sentence without a full stop

	*Copier
	source     kadm.TopicDetail
	settings   settings
	partitions []*partition // by number

	crossesClusters bool
}

// A partition is the state of the copy of one partition.
type partition struct {
	number int32
	// next is the first offset of the source that is not fetched, and end the last stable offset
	// that the source had when the copy began.
	next, end int64
	pending   []*kgo.Record // fetched, and not yet written
	// written is the end offset of the destination, and began what that was before the producer
	// was created.
	written, began int64
}

// position returns the first offset of the source that is not copied.
func (p *partition) position() int64 {
	if len(p.pending) > 0 {
		return p.pending[0].Offset
	}
	return p.next
}

// Plan finds out what is left to copy, and changes nothing. A destination that exists must have as
// many partitions as the source, and be empty or an earlier copy of it. If it has other records,
// the error wraps [kerr.TopicAlreadyExists].
func (c *Copier) Plan(ctx context.Context) (*Plan, error) {
	source, from, err := describe(ctx, c.Source, c.From)
	if err = cmp.Or(err, source.Err); err != nil {
		return nil, admin.Failed("topic "+c.From, err, "", "see: ottla topic list")
	}
	destination, to, err := describe(ctx, c.Destination, c.To)
	exists := !errors.Is(destination.Err, kerr.UnknownTopicOrPartition)
	switch {
	case err != nil || exists && destination.Err != nil:
		return nil, admin.Failed("topic "+c.To, cmp.Or(err, destination.Err), "", "")
	case from.Cluster == to.Cluster && c.From == c.To && source.ID == destination.ID:
		return nil, fmt.Errorf("topic %s cannot be copied to itself (choose another name, or another cluster)", c.From)
	case exists && len(destination.Partitions) != len(source.Partitions):
		return nil, fmt.Errorf("topic %s has %d partitions and %s has %d, so records cannot keep theirs (choose another name, or see: ottla topic add-partitions --help)",
			c.From, len(source.Partitions), c.To, len(destination.Partitions))
	}
	p := &Plan{Copier: c, source: source, Result: Result{From: c.From, To: c.To, Partitions: len(source.Partitions), Created: !exists}}
	p.crossesClusters = from.Cluster != to.Cluster
	if err := p.planSettings(ctx, len(to.Brokers)); err != nil {
		return nil, err
	}
	if err := p.planPartitions(ctx); err != nil || !exists {
		return p, err
	}
	return p, p.compareSettings()
}

// describe returns a topic, which has its own error, and the metadata of its cluster.
func describe(ctx context.Context, client *kgo.Client, topic string) (kadm.TopicDetail, kadm.Metadata, error) {
	m, err := kadm.NewClient(client).Metadata(ctx, topic)
	return m.Topics[topic], m, err
}

// planPartitions finds where each partition begins and ends.
func (p *Plan) planPartitions(ctx context.Context) error {
	adm := kadm.NewClient(p.Source)
	starts, err := p.offsets(ctx, adm.ListStartOffsets, p.From)
	if err != nil {
		return err
	}
	ends, err := p.offsets(ctx, adm.ListCommittedOffsets, p.From)
	if err != nil {
		return err
	}
	for i := range int32(p.Result.Partitions) {
		p.partitions = append(p.partitions, &partition{number: i, next: starts[i].Offset, end: ends[i].Offset})
	}
	if !p.Result.Created {
		if err := p.resume(ctx); err != nil {
			return err
		}
	}
	for _, part := range p.partitions {
		if part.next > part.end {
			return fmt.Errorf("%s-%d ends at offset %d, but was copied up to %d, so it has lost records (copy it to a new topic)", p.From, part.number, part.end, part.next)
		}
		p.skipDeleted(part, starts[part.number].Offset)
	}
	p.Result.Offsets = p.unread()
	return nil
}

// skipDeleted moves a partition to the start offset of the source, if it is behind that.
func (p *Plan) skipDeleted(part *partition, start int64) {
	if start = min(start, part.end); part.next < start {
		p.Result.Missed += start - part.next
		part.next = start
	}
}

// unread returns how many offsets of the source are not copied.
func (p *Plan) unread() (n int64) {
	for _, part := range p.partitions {
		n += part.end - part.position()
	}
	return n
}

// offsets lists an offset of each partition of a topic.
func (p *Plan) offsets(ctx context.Context, list func(context.Context, ...string) (kadm.ListedOffsets, error), topic string) (map[int32]kadm.ListedOffset, error) {
	var listed kadm.ListedOffsets
	err := p.retry(ctx, func() (err error) {
		listed, err = list(ctx, topic)
		if err = cmp.Or(err, listed.Error()); err == nil && len(listed[topic]) < p.Result.Partitions {
			return kerr.LeaderNotAvailable
		}
		return err
	})
	return listed[topic], admin.Failed("find offsets of "+topic, err, "", "see: "+quote.Command("ottla topic describe", "", topic))
}

const retryPause = 250 * time.Millisecond

// retry repeats a request while it fails for a transient reason, but not longer than c.Patience.
func (c *Copier) retry(ctx context.Context, request func() error) error {
	for deadline := time.Now().Add(c.Patience); ; {
		err := request()
		transient := kerr.IsRetriable(err) || admin.IsUnavailable(err) || kgo.IsRetryableBrokerErr(err)
		if err == nil || !transient || time.Now().After(deadline) {
			return err
		}
		if err := sleep.For(ctx, retryPause); err != nil {
			return err
		}
	}
}
