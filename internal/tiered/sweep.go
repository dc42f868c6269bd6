package tiered

import (
	"context"
	"errors"
	"slices"
	"time"

	"ottla/internal/tiered/state"
)

// An orphan is a partition of a deleted topic, and what is due for it.
type orphan struct {
	writer   writer
	deletion state.Deletion
	seenAt   time.Time // when the topic still existed
}

// sweep deletes the segments of deleted topics, where this broker leads the partition of
// __remote_log_metadata that has their records. Apache Kafka leaves them if no leader was there at
// that moment. It takes part in the barrier of a pass, since a deleted topic may have been
// restored.
func (t *Tier) sweep(ctx context.Context, pass *pass) error {
	grace := t.grace()
	orphans, err := t.chooseOrphans(ctx, grace)
	if !pass.confirm(ctx, len(orphans) > 0) {
		return err
	}
	for _, o := range orphans {
		if key := o.writer.name.Key(); t.begin(key) {
			holds := func() bool { return t.o.Deleted(key.TopicID, o.seenAt) && t.grace() == grace }
			err = errors.Join(err, t.carryOut(ctx, o.writer, o.deletion, holds))
			t.end(key)
		}
	}
	return err
}

// chooseOrphans returns the partitions for sweep; after an error there may be more. It also has the
// whole remote metadata read from now on, which [Tier.Manages] relies on.
func (t *Tier) chooseOrphans(ctx context.Context, grace time.Duration) (orphans []orphan, err error) {
	m, leaders := t.o.RemoteMetadata, t.o.RemoteMetadataLeaders()
	var available []int32
	for n, leader := range leaders {
		if leader >= 0 {
			available = append(available, int32(n))
		}
	}
	err = m.follow(ctx, available...)
	if !slices.Contains(leaders, m.broker) {
		return nil, err
	}
	for n, leader := range leaders {
		if leader == m.broker {
			if err := m.awaitAll(ctx, int32(n)); err != nil {
				return nil, err
			}
		}
	}
	fencing := t.o.Fencing()
	for _, key := range m.keys() {
		seenAt := time.UnixMilli(query(m.Catalog, key, (*state.Partition).SeenAt))
		if !t.o.Deleted(key.TopicID, seenAt) || leaders[metadataPartition(key, int32(len(leaders)))] != m.broker {
			continue
		}
		m.view(key, func(p *state.Partition) {
			// Another broker may have deleted the last segment meanwhile, and the state with it.
			if d, epoch := p.Sweep(grace, time.Now().UnixMilli()); !d.IsEmpty() && p.Name().Key() == key {
				orphans = append(orphans, orphan{writer{m, p.Name(), epoch, fencing}, d, seenAt})
			}
		})
	}
	return orphans, err
}
