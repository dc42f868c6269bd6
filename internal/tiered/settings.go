package tiered

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"ottla/internal/base/topicpartition"
	"ottla/internal/objstore"
	"ottla/internal/storage"
	"ottla/internal/tiered/state"
)

// TopicSettings are what a topic is made with. They are kept beside its segments, for when nothing
// but the store is left.
type TopicSettings struct {
	Partitions int `json:"partitions"`
	// Replicas is the replication factor; 0 if it was not kept, as by release 0.9.0.
	Replicas int               `json:"replicas,omitempty"`
	Config   map[string]string `json:"config"`
	// LeaderEpoch and LogStart are those of the partition in whose folder the settings are.
	LeaderEpoch int32 `json:"leaderEpoch"`
	LogStart    int64 `json:"logStartOffset,omitempty"`
}

// settingsObject is the name of the object with the TopicSettings, in the folder of each partition.
// It sorts behind the segments.
const settingsObject = "topic.json"

// keepSettings stores the settings of a partition's topic, if they, the leader epoch or the log
// start offset have changed since that was last done by this process.
func (t *Tier) keepSettings(ctx context.Context, log *storage.Log, epoch int32) error {
	p := partitionOf(log)
	settings := t.o.Settings(p.TopicID)
	settings.LeaderEpoch = epoch
	settings.LogStart = query(t.o.RemoteMetadata.Catalog, p, func(p *state.Partition) int64 { return p.BoundsIn(log.Epochs()).Start })
	b, err := json.Marshal(settings)
	if err != nil || settings.Partitions == 0 { // it is being deleted
		return err
	}
	t.mu.Lock()
	same := t.mu.settings[p] == string(b)
	t.mu.Unlock()
	if same {
		return nil
	}
	if err := t.claim.verify(ctx); err != nil {
		return err
	}
	sealed, of := seal(b), nameOf(log)
	if err := t.o.Store.Put(ctx, of.Folder()+settingsObject, bytes.NewReader(sealed), int64(len(sealed))); err != nil {
		return fmt.Errorf("store the settings of topic %s: %w", log.Topic(), err)
	}
	t.mu.Lock()
	t.mu.settings[p] = string(b)
	t.mu.Unlock()
	return nil
}

// forgetSettings notes that the settings are no longer stored.
func (t *Tier) forgetSettings(p topicpartition.ByID) {
	t.mu.Lock()
	delete(t.mu.settings, p)
	t.mu.Unlock()
}

func readSettings(ctx context.Context, store objstore.Store, name string) (settings TopicSettings, err error) {
	b, err := readAgain(ctx, func() ([]byte, error) { return readSealed(ctx, store, name) })
	if err == nil && json.Unmarshal(b, &settings) != nil {
		err = fmt.Errorf("%s is %w", name, errDamaged)
	}
	return settings, err
}

// Restorable returns with which settings a stored topic is to be made anew, and a leader epoch that
// is above all of its records'. Each partition has settings, of which the latest count. Where none
// were kept, as by Apache Kafka, the number of partitions is that of the last one that has a
// segment.
func (t *StoredTopic) Restorable(ctx context.Context, store objstore.Store) (settings TopicSettings, epoch int32, err error) {
	slices.SortFunc(t.settings, func(a, b objstore.Object) int { return a.Modified.Compare(b.Modified) })
	for _, o := range t.settings {
		if settings, err = readSettings(ctx, store, o.Name); err != nil {
			return settings, 0, fmt.Errorf("read the settings of topic %s: %w", t.Topic, err)
		}
		epoch = max(epoch, settings.LeaderEpoch)
	}
	for partition, last := range t.last {
		settings.Partitions = max(settings.Partitions, int(partition)+1)
		var s *Segment
		m, err := readAgain(ctx, func() (*manifest, error) { return readManifest(ctx, store, last) })
		if err == nil {
			s, err = m.segment(last)
		}
		if errors.Is(err, errDamaged) && len(t.settings) > 0 { // these have the leader epoch as well
			continue
		}
		if err != nil {
			return settings, 0, &StoreError{last, err}
		}
		epoch = max(epoch, s.NewestEpoch())
	}
	return settings, epoch + laterEpochs, nil
}

// laterEpochs is more than the number of leaders that a partition had since a segment was copied.
const laterEpochs = 1000
