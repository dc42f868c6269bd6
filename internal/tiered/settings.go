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
)

// TopicSettings are what a topic is made with. They are kept beside its segments, for when nothing
// but the store is left.
type TopicSettings struct {
	Partitions int               `json:"partitions"`
	Config     map[string]string `json:"config"`
	// LeaderEpoch is that of the partition in whose folder the settings are.
	LeaderEpoch int32 `json:"leaderEpoch"`
}

// settingsObject is the name of the object with the TopicSettings, in the folder of each partition.
// It sorts behind the segments.
const settingsObject = "topic.json"

// keepSettings stores the settings of a partition's topic, if they or the leader epoch have changed
// since that was last done by this process.
func (t *Tier) keepSettings(ctx context.Context, log *storage.Log, epoch int32) error {
	p := partitionOf(log)
	settings := t.o.Settings(p.TopicID)
	settings.LeaderEpoch = epoch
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
	sealed, of := seal(b), SegmentName{Topic: log.Topic(), TopicID: p.TopicID, Partition: p.Partition}
	if err := t.o.Store.Put(ctx, of.folder()+settingsObject, bytes.NewReader(sealed), int64(len(sealed))); err != nil {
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

// Restorable returns with which settings a stored topic is to be made anew, and a leader epoch that
// is above all of its records'. Each partition has settings, of which the latest count. Where none
// were kept, as by Apache Kafka, the number of partitions is that of the last one that has a
// segment.
func (t *StoredTopic) Restorable(ctx context.Context, store objstore.Store) (settings TopicSettings, epoch int32, err error) {
	slices.SortFunc(t.settings, func(a, b objstore.Object) int { return a.Modified.Compare(b.Modified) })
	for _, o := range t.settings {
		b, err := readAgain(ctx, func() ([]byte, error) { return readSealed(ctx, store, o.Name) })
		if err == nil {
			settings = TopicSettings{}
			err = json.Unmarshal(b, &settings)
		}
		if err != nil {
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
		epoch = max(epoch, s.newestEpoch())
	}
	return settings, epoch + laterEpochs, nil
}

// laterEpochs is more than the number of leaders that a partition had since a segment was copied.
const laterEpochs = 1000
