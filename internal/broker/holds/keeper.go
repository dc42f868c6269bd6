package holds

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/base/sleep"
	"ottla/internal/controller/client"
	"ottla/internal/coordinator"
	"ottla/internal/coordinator/share"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/storage"
)

const (
	// A pass comes every log.retention.check.interval.ms, within these bounds. It writes a record
	// for each hold whose reader has moved.
	minInterval, maxInterval = time.Second, time.Minute
	// askTimeout bounds a pass's requests to coordinators.
	askTimeout = 15 * time.Second
	// writeAheadTimeout is how long a share group waits for the controllers. Then it continues, and
	// a later pass makes the change.
	writeAheadTimeout = 2 * time.Second
	// changesPerRequest keeps a request's batch of the metadata log small.
	changesPerRequest = 1000
)

// Options connect a Keeper with its broker. The functions are called only once it runs, or a share
// group has called it.
type Options struct {
	View        *view.View
	BrokerEpoch func() int64
	// Controller sends a request to the active controller, once.
	Controller client.Call
	// Queues and Summaries are [coordinator.Groups.SurveyQueues] and
	// [coordinator.Shares.Summaries].
	Queues    func(context.Context) (queues []coordinator.QueueStatus, covers func(group string) bool)
	Summaries func(context.Context, []share.Key) map[share.Key]share.Result
	// Serves reports whether a share-partition is loaded on this broker.
	Serves func(share.Key) bool
	// Led returns the log of a partition that this broker leads, or nil.
	Led func(protocol.HoldKey) *storage.Log
	// Table returns the first offsets that a table of this broker may still read, by partition; nil
	// if they are not known for this version of it.
	Table  func(*protocol.Table) []int64
	Logger *slog.Logger
}

// A Keeper writes the holds of the tables that this broker writes, and of the share groups that it
// coordinates. It also records what share groups have missed in the partitions that it leads.
type Keeper struct {
	o          Options
	retry      chan struct{} // one slot: a write outside a pass has failed
	unreported unreportedMisses
}

// NewKeeper returns a keeper that makes no passes until Run is called.
func NewKeeper(o Options) *Keeper { return &Keeper{o: o, retry: make(chan struct{}, 1)} }

// Run keeps the holds current until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	failing := false
	for {
		if err := k.o.View.Await(ctx, func(img *metadata.Image) bool { return img.AtLatestLevel() }); err != nil {
			return err
		}
		wait := min(max(k.o.View.Config().Duration("log.retention.check.interval.ms"), minInterval), maxInterval)
		err := k.pass(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			k.o.Logger.Warn("the positions of tables and share groups are not recorded; retention and compaction wait at the earlier ones", "error", err)
		}
		if failing = err != nil; failing {
			wait = minInterval
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-k.retry:
		case <-time.After(wait):
		}
	}
}

// pass reads the image first, and the readers' positions afterwards. So the controller refuses to
// raise a hold that was lowered after the position was read.
func (k *Keeper) pass(ctx context.Context) error {
	img := k.o.View.Image()
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	tablesErr := k.write(ctx, k.tableChanges(img))
	queuesErr := k.write(ctx, k.queueChanges(asking, img))
	k.findMisses(asking, img)
	return cmp.Or(tablesErr, queuesErr, k.reportMisses(ctx))
}

func (k *Keeper) tableChanges(img *metadata.Image) (changes []protocol.HoldChange) {
	for t := range img.Tables() {
		topic := img.TableTopic(t)
		if topic == nil || img.TableWriter(t) != k.o.View.NodeID {
			continue
		}
		for partition, offset := range k.o.Table(t) {
			key := protocol.HoldKey{TopicID: topic.ID, Partition: int32(partition), Reader: protocol.Reader{Kind: protocol.TableReader, Name: t.Spec.Name}}
			old := img.Hold(key)
			if next := (protocol.Hold{Offset: offset, Version: old.Version, TableVersion: t.Version}); next != old {
				changes = append(changes, protocol.HoldChange{Op: protocol.SetHold, Key: key, Hold: next})
			}
		}
	}
	return changes
}

func (k *Keeper) queueChanges(ctx context.Context, img *metadata.Image) (changes []protocol.HoldChange) {
	queues, covers := k.o.Queues(ctx)
	changing, exists := map[string]bool{}, map[protocol.HoldKey]bool{}
	var keys []share.Key
	for _, q := range queues {
		if changing[q.Group] = q.Changing; !q.Changing {
			keys = append(keys, q.Partitions...)
		}
	}
	summaries := k.o.Summaries(ctx, keys)
	now, idleLimit := time.Now(), k.o.View.Config().Duration("ottla.retention.idle.queue.ms")
	for _, q := range queues {
		for _, p := range q.Partitions {
			key := queueKey(p)
			exists[key] = true
			if q.Changing || !mayHold(img, p) {
				continue
			}
			old := img.Hold(key)
			if next := queueHold(old, summaries[p], q.Subscribed[p.TopicID], now, idleLimit); next != old || old.Version == 0 {
				changes = append(changes, protocol.HoldChange{Op: protocol.SetHold, Key: key, Hold: next})
			}
		}
	}
	for key, old := range img.Holds() {
		if key.Reader.Kind == protocol.QueueReader && !exists[key] && !changing[key.Reader.Name] && covers(key.Reader.Name) {
			changes = append(changes, protocol.HoldChange{Op: protocol.DeleteHold, Key: key, Hold: old})
		}
	}
	return changes
}

// queueHold returns what the hold of a share-partition is to be. old is zero if it has none.
func queueHold(old protocol.Hold, summary share.Result, subscribed bool, now time.Time, idleLimit time.Duration) protocol.Hold {
	next, known := old, summary.Code == 0
	if known {
		next.Offset = max(summary.State.StartOffset, 0)
	}
	// A group gets a start offset when a member fetches, which needs the permission to read. A mere
	// subscription must not hold a topic for ever.
	neverRead := known && summary.State.StartOffset == share.Unknown
	switch {
	case subscribed && !neverRead:
		next.IdleSinceMs = 0
	case old.IdleSinceMs == 0:
		next.IdleSinceMs = now.UnixMilli()
	}
	next.Released = next.IdleSinceMs != 0 && now.Sub(time.UnixMilli(next.IdleSinceMs)) >= idleLimit
	return next
}

// Lower implements [coordinator.Options].Hold.
func (k *Keeper) Lower(ctx context.Context, starts map[share.Key]int64) {
	img := k.o.View.Image()
	var changes []protocol.HoldChange
	for p, offset := range starts {
		if mayHold(img, p) {
			changes = append(changes, protocol.HoldChange{Op: protocol.LowerHold, Key: queueKey(p), Hold: protocol.Hold{Offset: max(offset, 0)}})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, writeAheadTimeout)
	defer cancel()
	k.retryIf(k.write(ctx, changes))
}

// retryIf begins a pass if err is not nil.
func (k *Keeper) retryIf(err error) {
	if err == nil {
		return
	}
	sleep.Wake(k.retry)
}

// mayHold reports whether a share-partition gets a hold. The brokers' own state waits for no
// client.
func mayHold(img *metadata.Image, p share.Key) bool {
	topic := img.Topic(p.TopicID)
	return img.AtLatestLevel() && topic != nil && !records.IsBrokerState(topic.Name)
}

func queueKey(p share.Key) protocol.HoldKey {
	return protocol.HoldKey{TopicID: p.TopicID, Partition: p.Partition, Reader: protocol.Reader{Kind: protocol.QueueReader, Name: p.Group}}
}

func (k *Keeper) write(ctx context.Context, changes []protocol.HoldChange) error {
	for part := range slices.Chunk(changes, changesPerRequest) {
		resp, err := k.o.Controller(auth.AsNode(ctx), &protocol.WriteHoldsRequest{BrokerID: k.o.View.NodeID, BrokerEpoch: k.o.BrokerEpoch(), Changes: part})
		if err == nil {
			err = kerr.ErrorForCode(resp.(*protocol.WriteHoldsResponse).ErrorCode)
		}
		if err != nil {
			return fmt.Errorf("write holds: %w", err)
		}
	}
	return nil
}
