package holds

import (
	"context"
	"maps"
	"sync"

	"ottla/internal/coordinator/share"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/storage"
)

// unreportedMisses are those that the controllers do not have yet. The zero value is ready for many
// goroutines.
type unreportedMisses struct {
	mu  sync.Mutex
	all map[share.Key]protocol.Miss
}

func (u *unreportedMisses) add(p share.Key, m protocol.Miss) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.all == nil {
		u.all = map[share.Key]protocol.Miss{}
	}
	u.all[p] = u.all[p].With(m)
}

func (u *unreportedMisses) list() map[share.Key]protocol.Miss {
	u.mu.Lock()
	defer u.mu.Unlock()
	return maps.Clone(u.all)
}

// forget removes the misses that were reported, unless they have grown since.
func (u *unreportedMisses) forget(reported map[share.Key]protocol.Miss) {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.all, func(p share.Key, m protocol.Miss) bool { return reported[p] == m })
}

// Missed implements [queue.Options].Missed.
func (k *Keeper) Missed(ctx context.Context, p share.Key, m protocol.Miss) {
	k.noteMiss(k.o.View.Image(), p, m)
	ctx, cancel := context.WithTimeout(ctx, writeAheadTimeout)
	defer cancel()
	k.retryIf(k.reportMisses(ctx))
}

func (k *Keeper) noteMiss(img *metadata.Image, p share.Key, m protocol.Miss) {
	if topic := img.Topic(p.TopicID); topic != nil {
		k.o.Logger.Warn("records were removed before a share group had finished them", "group", p.Group, "topic", topic.Name, "partition", p.Partition,
			"firstOffset", m.From, "lastOffset", m.To-1)
	}
	if mayHold(img, p) {
		k.unreported.add(p, m)
	}
}

func (k *Keeper) reportMisses(ctx context.Context) error {
	misses := k.unreported.list()
	changes := make([]protocol.HoldChange, 0, len(misses))
	for p, m := range misses {
		changes = append(changes, protocol.HoldChange{Op: protocol.ReportMiss, Key: queueKey(p), Hold: protocol.Hold{Missed: m}})
	}
	err := k.write(ctx, changes)
	if err == nil {
		k.unreported.forget(misses)
	}
	return err
}

// findMisses notes what share groups cannot notice themselves in the partitions that this broker
// leads: deletions while no member fetches, and compaction that a short disk has let pass.
func (k *Keeper) findMisses(ctx context.Context, img *metadata.Image) {
	logStarts := map[share.Key]int64{}
	var passed []share.Key
	for key, h := range img.Holds() {
		if key.Reader.Kind != protocol.QueueReader {
			continue
		}
		log, p := k.o.Led(key), share.Key{Group: key.Reader.Name, TopicID: key.TopicID, Partition: key.Partition}
		if log == nil {
			continue
		}
		// The hold may be behind the group, which has then missed fewer records than this says.
		override := log.HeldBack(storage.Compaction).Override
		if !log.Remote().IsTiered() { // the round may be under way, or have failed
			override.To = min(override.To, log.Compaction().CompactedTo())
		}
		if from := max(h.Offset, override.From, h.Missed.To); from < override.To && !h.Released {
			k.noteMiss(img, p, protocol.Miss{From: from, To: override.To, Records: override.To - from})
		}
		if start := log.ReadableStart(); start > max(h.Offset, h.Missed.To) && !k.o.Serves(p) {
			logStarts[p], passed = start, append(passed, p)
		}
	}
	for p, summary := range k.o.Summaries(ctx, passed) {
		if from, to := summary.State.StartOffset, logStarts[p]; summary.Code == 0 && 0 <= from && from < to {
			k.noteMiss(img, p, protocol.Miss{From: from, To: to, Records: to - from})
		}
	}
}
