// Package holds makes retention by time and compaction wait for the readers within the cluster:
// tables, and share groups that are in use.
//
// Each reader has a [protocol.Hold] in the metadata for each of its partitions. So every replica
// knows the holds without asking a coordinator, and the barrier of a [storage.Confirmer] confirms
// them with the settings. [Readers] looks them up, and the [Keeper] writes them.
//
// What always holds:
//
//   - A hold follows its reader late, so an old one only keeps more. It is lowered before a share
//     group is moved back, if the controllers respond.
//   - A table without a hold for its present version holds the whole partition.
//   - Only its coordinator releases a share group. No replica does by its own clock.
package holds

import (
	"math"
	"sync/atomic"

	"ottla/internal/base/uuid"
	"ottla/internal/config"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/storage"
)

// Readers finds the readers that a partition waits for. Many goroutines may use it.
type Readers struct {
	view   *view.View
	tables atomic.Pointer[tableIndex]
}

// A tableIndex has the tables of an image by their topics.
type tableIndex struct {
	img     *metadata.Image
	byTopic map[uuid.UUID][]*protocol.Table
}

// NewReaders returns the readers in a node's metadata.
func NewReaders(v *view.View) *Readers { return &Readers{view: v} }

// A Position is the first offset that a reader may still need.
type Position struct {
	protocol.Reader
	Offset int64
}

// Needed implements [storage.Confirmer].Needed.
func (r *Readers) Needed(log *storage.Log) (from int64, ok bool) {
	from = math.MaxInt64
	for _, p := range r.Of(log.Topic(), log.Partition()) {
		from, ok = min(from, p.Offset), true
	}
	return from, ok
}

// Of returns the readers that retention and compaction wait for in a partition.
func (r *Readers) Of(topicName string, partition int32) (all []Position) {
	img := r.view.Image()
	topic := img.TopicByName(topicName)
	if topic == nil {
		return nil
	}
	for _, t := range r.tablesOf(img, topic.ID) {
		p := Position{Reader: protocol.Reader{Kind: protocol.TableReader, Name: t.Spec.Name}}
		if h := img.Hold(protocol.HoldKey{TopicID: topic.ID, Partition: partition, Reader: p.Reader}); h.TableVersion == t.Version {
			p.Offset = h.Offset
		}
		all = append(all, p)
	}
	for k, h := range img.HoldsOf(topic.ID, partition) {
		if k.Reader.Kind == protocol.QueueReader && !h.Released {
			all = append(all, Position{k.Reader, h.Offset})
		}
	}
	if len(all) == 0 || !Waits(img, r.view.Config(), topicName) {
		return nil
	}
	return all
}

// Waits reports whether a topic's retention and compaction wait for its readers.
func Waits(img *metadata.Image, c *config.Config, topic string) bool {
	return img.AtLatestLevel() && c.Topic(img.Config(metadata.TopicResource(topic))).Bool("ottla.retention.wait.for.readers")
}

func (r *Readers) tablesOf(img *metadata.Image, topicID uuid.UUID) []*protocol.Table {
	if img.TableCount() == 0 {
		return nil
	}
	index := r.tables.Load()
	if index == nil || index.img != img {
		index = &tableIndex{img: img, byTopic: map[uuid.UUID][]*protocol.Table{}}
		for t := range img.Tables() {
			if topic := img.TableTopic(t); topic != nil {
				index.byTopic[topic.ID] = append(index.byTopic[topic.ID], t)
			}
		}
		r.tables.Store(index)
	}
	return index.byTopic[topicID]
}
